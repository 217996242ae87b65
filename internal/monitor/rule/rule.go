package rule

import (
	"cmp"
	"context"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/dial/raw"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/track"
)

// Options contains the settings that are not part of a probe.Check. All are optional.
type Options struct {
	// OneDevice attributes every matching topic to the device of this name. DeviceID is its ID in the list of devices.
	OneDevice, DeviceID string
	// Identify returns the ID of the device of a match, and a label that tells its value from others of the same name.
	// Either may be empty.
	Identify func(context.Context, *probe.Match) (id, label string)
	// Values gives the rule the values that came before it listened.
	Values Values
	// Early gives the rule the messages between the broker's start and its first subscription.
	Early Early
	// Declarations lets the rule judge declared values.
	Declarations Declarations
	// Users lets the rule use the roles and attributes of stored users.
	Users Users
}

// Rule is the track.Tracker of a probe of the kind value. Set its Options, and pass it to probe.Compile.
type Rule struct {
	Options
	*settings
	track.Table[entry, *entry]

	probe  *probe.Probe
	scope  string // identifies the values that the rule covers
	reader payloadReader

	// The lock of the table guards the remaining fields.
	cleared       map[string]bool            // topics that were cleared since the last run
	unreadable    map[string]unreadableValue // by key, or by topic for a whole message; at most probe.MaxListed
	format        payloadFormat
	checked       checkedDevices
	past          past
	revision      uint64 // of the declarations at the last run
	hasStayedGood bool   // at the last run, all matches awaited their end, and no value has been bad since
	unread        int    // messages since the last run that were too large to read whole

	waiting          map[string][]valueSample // by key, in the order of arrival
	waitingCount     int
	latest           map[string]*lastSample // by key
	hasTooManyLatest bool
	unjudged         map[string][]string // the names of devices by their problem, see followUsers
}

// Prepare implements probe.Stateful.
func (r *Rule) Prepare(p *probe.Probe) fault.Faults {
	r.probe = p
	r.settings = (*settings)(&p.Check)
	r.unreadable = map[string]unreadableValue{}
	r.checked = checkedDevices{}
	r.latest = map[string]*lastSample{}
	r.Init(p, func(_ string, d *entry) probe.Match { return r.matchOf(d) })
	if r.Each != "" { // current values have no lists
		r.Values = nil
	}
	if r.Each != "" || (!r.hasAnyField() && !r.isDeclared()) {
		r.Declarations = nil
	}
	b := builder{Rule: r}
	b.checkSettings()
	return b.faults
}

// run is one run of a rule.
type run struct {
	*Rule
	result    *probe.Result
	subscribe string // with its placeholders replaced
}

// filter returns the filter for subscribing. A rule on a declared value listens where that is declared now.
func (r *run) filter() string {
	if r.Declarations != nil && r.isDeclared() {
		return cmp.Or(r.Declarations.TopicOf(r.Field[0]), r.Subscribe)
	}
	return r.subscribe
}

// Run implements probe.Stateful. Each message is judged when it arrives. A run that finds matches succeeds, and reports
// them in Result.Finding. It fails only if the rule cannot do its work.
func (r *Rule) Run(ctx context.Context, of *probe.Run) error {
	x := &run{r, of.Result, of.Filter()}
	broken := r.TakeConnectionError() // connect again at once, because a missed message may be the only one
	filter := x.filter()
	if r.isDeclared() { // the value may have moved to another topic
		r.CloseUnlessOn(filter)
	}
	fresh, err := r.KeepListening(ctx, of, track.Subscription{
		Filter: filter, OneDevice: r.OneDevice, RetainFlags: r.wantsRetainFlags(), Begin: x.beginConnection, Hear: r.hearValues,
	})
	if err != nil {
		return err
	}
	if fresh {
		x.adopt(time.Now())
		if err := clock.Sleep(ctx, min(track.RetainedQuiet, r.Timeout/2)); err != nil {
			return err
		}
	}
	x.catchUp(time.Now())
	undeclared := x.followDeclarations(time.Now())
	now := time.Now()
	r.awaitSenders()
	err = x.checkValues(now)
	x.identifyDevices(ctx)
	return cmp.Or(broken, r.TakeDecryptError(), undeclared, err, x.checkDetectors())
}

func (r *run) beginConnection(c *raw.Conn) {
	r.Begin(time.Now(), tableFilter, nil)
	r.beginPast(c)
	r.hearEarly()
}
