package broker

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/myelin-mqtt/myelin/internal/core/privileged"
)

// Reload applies new options to the running broker. It returns the names of the changed settings in two lists: the
// settings that were applied, and the settings that need a restart.
//
// Events, OnPublish and Logger never change. Authenticator and Authorizer are kept if o does not set them. A connection
// keeps the limits that its CONNACK announced. To open and close listeners, use SetListeners.
func (b *Broker) Reload(o Options) (applied, needRestart []string, err error) {
	if err := o.Validate(); err != nil {
		return nil, nil, fmt.Errorf("check options: %w", err)
	}
	old := b.options()
	if privileged.OptionsOf(&o).Outcomes.WithDefaults() != privileged.OptionsOf(old).Outcomes.WithDefaults() {
		needRestart = append(needRestart, "outcomes")
	}
	keepProgramOptions(old, &o)
	o.setDefaults()
	next := o.Listeners
	for f, v := range reflect.ValueOf(&o).Elem().Fields() {
		before := reflect.ValueOf(old).Elem().FieldByIndex(f.Index)
		switch tag := f.Tag.Get("reload"); {
		case !f.IsExported() || tag == "-":
		case tag == "restart" || (f.Name == "Shared" && b.shape.routesInStore()): // a node announces its strategy only when it starts
			if !sameOption(before, v) {
				needRestart = append(needRestart, optionName(f.Name))
			}
			v.Set(before)
		case !sameOption(before, v):
			applied = append(applied, optionName(f.Name))
		}
	}
	if queue := optionName("Queue"); o.defaultQueueLimits != old.defaultQueueLimits && !slices.Contains(needRestart, queue) {
		needRestart = append(needRestart, queue)
	}
	o.defaultQueueLimits = old.defaultQueueLimits
	o.storedTotal = old.storedTotal
	o.hooked = old.hooked
	o.messages = old.messages
	if o.messages.update(&o) {
		applied = append(applied, "messages")
	}
	if b.applyAccess(&o, next) {
		applied = append(applied, "access")
	}
	b.pacing.noteQuotas(o.Quotas)
	b.opts.Store(&o)
	if o.limitsQueues || old.limitsQueues {
		b.requestReview()
	}
	if o.lowestExpiryLimit() != 0 || old.lowestExpiryLimit() != 0 {
		b.expirer.rescan()
		b.requestReview()
	}
	return applied, needRestart, nil
}

func sameOption(a, b reflect.Value) bool {
	if listeners, ok := a.Interface().([]Listener); ok {
		others, _ := b.Interface().([]Listener)
		return slices.EqualFunc(listeners, others, Listener.same)
	}
	return reflect.DeepEqual(a.Interface(), b.Interface())
}

// keepProgramOptions copies the options that a program sets in code and a configuration file cannot contain. The
// Authenticator and the Authorizer can be replaced but not removed.
func keepProgramOptions(from, to *Options) {
	to.NoListeners = from.NoListeners
	to.Events = from.Events
	to.Logger = from.Logger
	to.LimitLog = from.LimitLog
	if to.Authenticator == nil {
		to.Authenticator = from.Authenticator
	}
	if to.Authorizer == nil {
		to.Authorizer = from.Authorizer
	}
	to.ReservedFiles = from.ReservedFiles
	to.ruleChanges = from.ruleChanges
	to.OnPublish = from.OnPublish
	to.wrapStore = from.wrapStore
	messages := privileged.OptionsOf(to).Messages // from the file
	to.hiddenOptions = from.hiddenOptions
	privileged.OptionsOf(to).Messages = messages
	to.dataFS = from.dataFS
	to.tuneDisk = from.tuneDisk
	to.memoryStoreBytes = from.memoryStoreBytes
}

// accessFinder returns a function that looks up a listener's Access in a new configuration, by URL. If the URL is not
// found, the function returns its second argument, the current Access. If several listeners have the same URL,
// successive calls return their Access in order.
func accessFinder(next []Listener) func(url string, now Access) Access {
	left := slices.Clone(next)
	return func(url string, now Access) Access {
		k := slices.IndexFunc(left, func(l Listener) bool { return l.URL == url })
		if k < 0 {
			return now
		}
		a := left[k].Access
		left = slices.Delete(left, k, k+1)
		return a
	}
}

// applyAccess copies the Access of each listener in next to the listener with the same URL, both in o and among the
// open listeners. It reports whether o has changed.
func (b *Broker) applyAccess(o *Options, next []Listener) (changed bool) {
	o.Listeners = slices.Clone(o.Listeners)
	find := accessFinder(next)
	for i := range o.Listeners {
		l := &o.Listeners[i]
		a := find(l.URL, l.Access)
		changed = changed || !reflect.DeepEqual(a, l.Access)
		l.Access = a
	}
	b.listeners.setAccess(next)
	return changed
}
