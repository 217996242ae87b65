package probe

import (
	"context"
	"math"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/dial/raw"
	"github.com/myelin-mqtt/myelin/packet"
)

// The kinds silence, online and value remember devices between their runs, and have packages of their own. This file
// has what they need from a probe.

// Stateful implements a kind that keeps state between its runs. Pass it to Compile in Options.
type Stateful interface {
	// Prepare checks the settings that only this kind has, and may set their defaults. Compile calls it before it has
	// completed p.
	Prepare(p *Probe) fault.Faults
	// CheckFilter validates Check.Subscribe.
	CheckFilter(filter string) error
	// Run does the work of one run. Runs may overlap.
	Run(context.Context, *Run) error
	// Close closes the connection that the kind keeps.
	Close()
}

// statefulKind refuses the settings that belong to another kind, and lets a Stateful check its own.
func (b *builder) statefulKind() {
	p := b.p
	if p.Offline != "" && p.Kind != "online" {
		b.fault("offline", "", "requires the kind online")
	}
	if p.IsRule() {
		b.refuse("does not apply to the kind value", "", keysInUse([]setting{
			{"publish", p.Publish != ""}, {"message", p.Message+p.MessageFile+p.MessageJSON != ""}, {"devices", len(p.Devices) > 0},
			{"listen", p.Listen != 0},
		}))
	} else {
		const hint = "`kind: value` with `field` and `silent` detects a value that is no longer updated"
		b.refuse("requires the kind value", hint, keysInUse([]setting{
			{"field", len(p.Field) > 0}, {"above", p.Above != nil}, {"below", p.Below != nil}, {"is", p.Is != ""}, {"for", p.For != 0},
			{"severity", p.Severity != ""},
		}))
		b.refuse("requires the kind value", "", append(p.UserKeys(), keysInUse([]setting{
			{"time", p.Time != ""}, {"time_zone", p.TimeZone != ""}, {"each", p.Each != ""}, {"item_name", p.ItemName != ""},
		})...))
	}
	if p.stateful != nil {
		p.kind.run = p.stateful.Run
		b.faults = append(b.faults, p.stateful.Prepare(p)...)
	} else if p.kind.run == nil && p.kind.about != "" {
		b.fault("kind", "", "the kind %s is not available here", p.Kind)
	}
}

// UserKeys returns the keys that are set and refer to stored users.
func (c *Check) UserKeys() []string {
	return keysInUse([]setting{
		{"role", len(c.Role) > 0}, {"attribute", len(c.Attribute) > 0},
		{"above_attribute", c.AboveAttribute != ""}, {"below_attribute", c.BelowAttribute != ""},
	})
}

// setting tells whether a key of a Check is set.
type setting struct {
	key   string
	isSet bool
}

func keysInUse(all []setting) (keys []string) {
	for _, s := range all {
		if s.isSet {
			keys = append(keys, s.key)
		}
	}
	return keys
}

// refuse adds a fault for each of the keys.
func (b *builder) refuse(why, hint string, keys []string) {
	for _, key := range keys {
		b.fault(key, hint, "%s", why)
	}
}

// Encrypts reports whether the probe has loaded keys for its payloads.
func (p *Probe) Encrypts() bool { return p.device != nil }

// HidesPayloads reports whether payloads must stay out of results and files.
func (p *Probe) HidesPayloads() bool { return p.discreet || p.Encrypts() }

// OpenListener connects and subscribes. With retainFlags, a server with MQTT 5.0 keeps the RETAIN flag of live messages
// [MQTT-3.3.1-13].
func (r *Run) OpenListener(ctx context.Context, filter string, retainFlags bool) (*raw.Conn, error) {
	r.wantsRetainFlags = retainFlags
	// A broker's default window would be too small for the messages of a whole fleet.
	return r.subscriber(ctx, packet.Connect{CleanStart: true, ReceiveMax: math.MaxUint16, ExplicitReceiveMax: true}, filter)
}

// AskForStates publishes the probe's message, which asks the devices to report their state. It uses QoS 0 to avoid
// reading an acknowledgement, because the connection is already being read for state messages.
func (r *Run) AskForStates(ctx context.Context, c *raw.Conn) error {
	m := r.message()
	m.QoS = packet.AtMostOnce
	ms, err := r.beginPublish(c, []*packet.Message{m})
	if err == nil {
		_, err = c.SendPublish(ctx, ms[0])
	}
	return err
}

// KeepConnection keeps the run's connection open after its end. The caller must call Cleanup on the returned client.
func (r *Run) KeepConnection() *raw.Client {
	r.kept = true
	return r.client
}
