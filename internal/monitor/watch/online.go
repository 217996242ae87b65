package probe

import (
	"context"
	"fmt"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/dial/raw"
	"github.com/myelin-mqtt/myelin/internal/payload/reading"
	"github.com/myelin-mqtt/myelin/packet"
)

const (
	// retainedQuiet is how long no message must arrive before the probe assumes that it has all retained messages.
	retainedQuiet = 500 * time.Millisecond
	// backWithin is how long devices may take to reconnect after the monitor has connected, because a restarted
	// broker may have lost retained messages.
	backWithin = 5 * time.Minute
)

// online runs a probe of the kind "online". It checks that each device's retained state message says that the device is
// online. A device usually has a will that replaces this message when its connection is lost. The probe's connection
// stays open between runs.
func online(ctx context.Context, r *Run) error {
	p := r.Probe // kept beyond the run
	fresh, err := r.keepListening(ctx, func(t *deviceTable, name string, at time.Time, m *packet.Publish) {
		p.hearState(t, name, string(m.Payload()), at, m.Retain())
	})
	if err != nil {
		return err
	}
	if fresh {
		if err := r.retainedStates(ctx); err != nil {
			return err
		}
	}
	if err := r.takeDecryptError(); err != nil {
		return err
	}
	return r.checkStates(&p.listener.table, time.Now())
}

// askForStates publishes the probe's message, which asks the devices to report their state. It uses QoS 0 to avoid
// reading an acknowledgement, because the connection is already being read for state messages.
func (r *Run) askForStates(ctx context.Context, c *raw.Conn) error {
	m := r.message()
	m.QoS = packet.AtMostOnce
	ms, err := r.beginPublish(c, []*packet.Message{m})
	if err == nil {
		_, err = c.SendPublish(ctx, ms[0])
	}
	return err
}

// retainedStates waits for the retained messages of a new subscription.
func (r *Run) retainedStates(ctx context.Context) error {
	if r.Listen > 0 {
		return clock.Sleep(ctx, r.Listen)
	}
	bound := r.limit(Response)
	if end, ok := ctx.Deadline(); ok { // leave time for the evaluation
		bound = min(bound, time.Until(end)/2)
	}
	end := time.After(bound)
	var quiet <-chan time.Time
	for {
		select {
		case <-r.Probe.listener.came:
			quiet = time.After(retainedQuiet)
		case <-quiet:
			return nil
		case <-end:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// hearState processes a state message. The table is locked.
func (p *Probe) hearState(t *deviceTable, name, says string, at time.Time, retained bool) {
	offline, err := p.saysOffline(says)
	if err == nil && !offline && says == "" { // the retained message was removed
		if d := t.all[name]; d != nil && d.named { // it must be there
			d.unclear = false
			if d.Away == 0 {
				d.Away = at.UnixMilli()
				d.Longer = false
			}
		} else if d != nil {
			t.endAbsence(name, d, TopicCleared, at)
			delete(t.all, name)
			t.removed = append(t.removed, name)
		}
		return
	}
	d, _ := t.hear(name, at, retained)
	if d == nil {
		return
	}
	if !offline {
		t.revive(name, d)
	}
	d.unclear = err != nil
	switch {
	case err != nil:
		t.unclear = err.Error()
		if p.device != nil {
			t.unclear = "that of an encrypted message"
		}
	case !offline:
		if d.Away != 0 {
			t.noteReturn(name, d, time.Duration(at.UnixMilli()-d.Away)*time.Millisecond, at)
		}
		d.Away = 0
	case d.Away == 0:
		d.Away = max(at.UnixMilli(), 1)
		d.Longer = retained
	}
}

// state contains the variables for the condition Offline.
type state struct {
	Payload any    `expr:"payload"`
	Text    string `expr:"text"`
}

// saysOffline interprets a state message.
func (p *Probe) saysOffline(text string) (bool, error) {
	if p.offline != nil {
		v := decodePayload(text)
		offline, err := p.offline.Holds(state{v, text})
		if err != nil {
			err = fmt.Errorf("%.40q (%s)", text, p.offline.Explain(err, state{v, text}))
		}
		return offline, err
	}
	if text == "" {
		return false, nil
	}
	if online, known := reading.SaysOnline([]byte(text)); known {
		return !online, nil
	}
	return false, fmt.Errorf("%.40q", text)
}

// checkStates evaluates the state of all devices.
func (r *Run) checkStates(t *deviceTable, now time.Time) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	connected := t.connected(now)
	there := 0
	var offline, unclear []string
	for name, d := range t.all {
		stateExpected := d.Retained || r.asks
		stateOverdue := stateExpected && connected > max(backWithin, r.Silent)
		if !d.seen && d.Away == 0 && (d.Unheard || stateOverdue) {
			d.Away = now.Add(-connected).UnixMilli()
			d.Longer = true
		}
		away := r.timeAway(t, d, now)
		if !r.stillMonitored(t, name, d, now, away) {
			continue
		}
		there++
		switch {
		case d.unclear:
			unclear = append(unclear, name)
			t.endAbsence(name, d, Unknown, now)
		case d.Away != 0 && away >= r.Silent:
			offline = append(offline, name)
			d.Reported = true
		default: // a message would have ended the report already
			t.endAbsence(name, d, WithinNewLimit, now)
		}
		t.noteAbsence(d, away, r.Silent, now)
	}
	r.Result.Values["devices_offline"] = float64(len(offline))
	back, err := t.reportChanges(r, there, "online again")
	r.reportMissing(t, offline, func(d *device) int64 { return d.Away })
	switch {
	case err != nil:
		return err
	case there == 0:
		return &failure{
			FailTimeout,
			"no device publishes its state under " + r.filter(),
			"is the topic correct, and are the messages retained? `myelin sub --retained-only` lists retained messages",
		}
	case len(offline) == 1 && there == 1:
		return r.fail(FailAssertion, "%s%s", t.all[offline[0]].absenceSentence(offline[0], "offline", now), back)
	case len(offline) > 0:
		names := List(offline, maxNamed, func(name string) string { return t.all[name].absence(name, now) })
		return r.fail(FailAssertion, "%d of %d devices offline: %s%s", len(offline), there, names, back)
	case len(unclear) > 0:
		return &failure{
			FailResponse,
			fmt.Sprintf("unknown device state, such as %s: %s", t.unclear, listNames(unclear)),
			"define what means offline, for example `offline: text == \"away\"`",
		}
	}
	return nil
}

// timeAway returns how long a device has been offline, not counting maintenance. As a shortcut, maintenance is not
// deducted if the device is already reported and is not yet due to be forgotten. The deduction would change nothing
// then, and adding up months of maintenance windows is slow. The table is locked.
func (p *Probe) timeAway(t *deviceTable, d *device, now time.Time) time.Duration {
	if d.Away == 0 || d.Gone {
		return 0
	}
	since := time.UnixMilli(d.Away)
	away := now.Sub(since)
	mayBeForgotten := p.ForgetAfter > 0 && away > p.ForgetAfter
	if d.Reported && !mayBeForgotten {
		return away
	}
	return away - t.maintained(since, now)
}
