package daemon

import (
	"context"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/myelin-mqtt/myelin/internal/base/budget"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/internal/server/config"
)

// forwardKinds has a function for each section with forwards. It checks the section and opens nothing. d is nil during
// a check.
func forwardKinds() []func(d *daemon, c config.Config) ([]forward.Spec, error) {
	return []func(*daemon, config.Config) ([]forward.Spec, error){
		leafSpecs,
		bridgeSpecs,
		sinkSpecs,
		historySpecs,
	}
}

// forwardSpecs returns the forwards of a configuration. d is nil during a check.
func forwardSpecs(d *daemon, c config.Config) (all []forward.Spec, _ error) {
	var faults []error
	for _, kind := range forwardKinds() {
		specs, err := kind(d, c)
		all, faults = append(all, specs...), append(faults, err)
	}
	kinds := map[string]string{}
	for _, s := range all {
		if first, twice := kinds[s.Name]; twice {
			faults = append(faults, nameTwice(c, s.Name, first, s.Kind))
		}
		kinds[s.Name] = s.Kind
	}
	return all, errors.Join(faults...)
}

// nameTwice returns the fault of two forwards with one name, at the last place in the file that has it. The leaf and
// the history have their names without one.
func nameTwice(c config.Config, name, kind, otherKind string) error {
	var at fault.Faults
	for _, b := range c.Bridges {
		if b.Name == name {
			at = append(at, b.At)
		}
	}
	for _, s := range c.Sinks {
		if s.Name == name {
			at = append(at, s.At())
		}
	}
	at.Sort()
	hint := "each has a queue by its name, so rename one"
	if len(at) > 1 {
		hint += fmt.Sprintf("; the first is in line %d", at[0].Line)
	}
	return fault.Faults{at[len(at)-1].With(fmt.Sprintf("two forwards (%s and %s) have the name %q", kind, otherKind, name), hint)}
}

// maxQueuedInMemory is the usual limit of a forward's queue with `durability: memory`.
const maxQueuedInMemory = 256 << 20

// openForwards runs before the listeners open, so that the forwards keep the very first message. They end as soon as
// the shutdown begins.
func (d *daemon) openForwards(ctx context.Context) (stop func(), err error) {
	c := d.started
	d.keepIdentity()
	d.warnOfForwards(c)
	specs, err := forwardSpecs(d, c)
	if err != nil {
		return nil, err
	}
	o := forward.Options{Broker: d.broker, Logger: d.log, MaxQueued: forward.DefaultMaxQueued}
	if d.node != nil {
		o.Node = d.node.Name()
	} else if c.Durability == "memory" {
		o.MaxQueued = budget.OfProgram().Share(maxQueuedInMemory)
	}
	if disk, err := vfs.Default.GetDiskUsage(c.Data); err == nil && disk.TotalBytes > 0 {
		o.MaxQueued = min(o.MaxQueued, int64(disk.TotalBytes/4))
	}
	d.forwards = forward.NewSet(ctx, o)
	if err := d.forwards.Apply(specs); err != nil {
		d.forwards.Close()
		return nil, err
	}
	return d.forwards.Close, nil
}

// reloadForwards puts the forwards of a checked configuration into effect.
func (d *daemon) reloadForwards(c config.Config) {
	d.warnOfForwards(c)
	specs, err := forwardSpecs(d, c)
	if err == nil {
		err = d.forwards.Apply(specs)
	}
	for _, f := range fault.Of(err) {
		d.log.Error("a forward was not reloaded", "err", f.String(), "hint", f.Hint)
	}
	d.monitoring.refresh()
}
