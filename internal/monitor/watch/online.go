package watch

import (
	"context"
	"fmt"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/track"
	"github.com/myelin-mqtt/myelin/internal/payload/reading"
	"github.com/myelin-mqtt/myelin/packet"
)

// runOnline checks that each device's retained state message says that the device is online. A device usually has a
// will that replaces this message when its connection is lost.
func (w *Watcher) runOnline(ctx context.Context, r *probe.Run) error {
	fresh, err := w.listen(ctx, r, func(name string, at time.Time, m *packet.Publish) {
		w.hearState(name, string(m.Payload()), at, m.Retain())
		if d := w.All[name]; d != nil && d.Away != 0 {
			d.stateTopic = string(m.Topic())
			d.hasNewState = true
		}
	})
	if err != nil {
		return err
	}
	if fresh {
		if err := w.retainedStates(ctx, r.Limit(probe.Response)); err != nil {
			return err
		}
	}
	if err := w.TakeDecryptError(); err != nil {
		return err
	}
	w.ignoreOldWills(ctx)
	return w.checkStates(r.Result, r.Filter(), time.Now())
}

// ignoreOldWills takes a device for online if only a late will says otherwise.
func (w *Watcher) ignoreOldWills(ctx context.Context) {
	if w.OldWills == nil {
		return
	}
	names := map[string]string{} // by topic
	topics := map[string]bool{}
	w.Lock()
	for name, d := range w.All {
		if d.Away != 0 && d.stateTopic != "" {
			names[d.stateTopic] = name
			topics[d.stateTopic] = true
			d.hasNewState = false
		}
	}
	w.Unlock()
	if len(topics) == 0 {
		return
	}
	old := w.OldWills(ctx, topics) // it may list the devices of this probe
	now := time.Now()
	w.Lock()
	defer w.Unlock()
	for _, topic := range old {
		if d := w.All[names[topic]]; d != nil && d.Away != 0 && !d.hasNewState {
			w.noteReturn(names[topic], d, now.Sub(time.UnixMilli(d.Away)), now)
			d.Away = 0
		}
	}
}

// retainedStates waits for the retained messages of a new subscription, for at most bound unless Listen is set.
func (w *Watcher) retainedStates(ctx context.Context, bound time.Duration) error {
	if w.Listen > 0 {
		return clock.Sleep(ctx, w.Listen)
	}
	if end, ok := ctx.Deadline(); ok { // leave time for the evaluation
		bound = min(bound, time.Until(end)/2)
	}
	end := time.After(bound)
	var quiet <-chan time.Time
	for {
		select {
		case <-w.Arrivals():
			quiet = time.After(track.RetainedQuiet)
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
func (w *Watcher) hearState(name, says string, at time.Time, retained bool) {
	offline, err := w.saysOffline(says)
	if err == nil && !offline && says == "" { // the retained message was removed
		if d := w.All[name]; d != nil && d.Named { // it must be there
			d.unclear = false
			if d.Away == 0 {
				d.Away = at.UnixMilli()
				d.Longer = false
			}
		} else if d != nil {
			w.EndReport(name, d, probe.TopicCleared, "", at)
			delete(w.All, name)
			w.Changes.Removed = append(w.Changes.Removed, name)
		}
		return
	}
	d, _ := w.Hear(name, at, retained)
	if d == nil {
		return
	}
	if !offline {
		w.revive(name, d)
	}
	d.unclear = err != nil
	switch {
	case err != nil:
		w.unclear = err.Error()
		if w.probe.Encrypts() {
			w.unclear = "that of an encrypted message"
		}
	case !offline:
		if d.Away != 0 {
			w.noteReturn(name, d, time.Duration(at.UnixMilli()-d.Away)*time.Millisecond, at)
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
func (w *Watcher) saysOffline(text string) (bool, error) {
	if w.offline != nil {
		v := probe.DecodePayload(text)
		offline, err := w.offline.Holds(state{v, text})
		if err != nil {
			err = fmt.Errorf("%.40q (%s)", text, w.offline.Explain(err, state{v, text}))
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
func (w *Watcher) checkStates(result *probe.Result, filter string, now time.Time) error {
	w.Lock()
	defer w.Unlock()
	connected := w.ConnectedFor(now)
	there := 0
	var offline, unclear []string
	for name, d := range w.All {
		stateExpected := d.Retained || w.asks
		stateOverdue := stateExpected && connected > max(track.BackWithin, w.Silent)
		if !d.Seen && d.Away == 0 && (d.Unheard || stateOverdue) {
			d.Away = now.Add(-connected).UnixMilli()
			d.Longer = true
		}
		away := w.timeAway(d, now)
		if !w.StillMonitored(name, d, now, away) {
			continue
		}
		there++
		switch {
		case d.unclear:
			unclear = append(unclear, name)
			w.EndReport(name, d, probe.Unknown, "", now)
		case d.Away != 0 && away >= w.Silent:
			offline = append(offline, name)
			d.Reported = true
		default: // a message would have ended the report already
			w.EndReport(name, d, probe.WithinNewLimit, "", now)
		}
		w.NoteAbsence(&d.Entry, away, w.Silent, now)
	}
	result.Values["devices_offline"] = float64(len(offline))
	back, err := w.reportChanges(result, there, "online again")
	w.reportMissing(result, offline, func(d *device) int64 { return d.Away })
	switch {
	case err != nil:
		return err
	case there == 0:
		return probe.Fail(
			probe.FailTimeout,
			"no device publishes its state under "+filter,
			"is the topic correct, and are the messages retained? `myelin sub --retained-only` lists retained messages",
		)
	case len(offline) == 1 && there == 1:
		return probe.Fail(probe.FailAssertion, w.All[offline[0]].absenceSentence(offline[0], "offline", now)+back, "")
	case len(offline) > 0:
		names := probe.List(offline, track.MaxNamed, func(name string) string { return w.All[name].absence(name, now) })
		return probe.Fail(probe.FailAssertion, fmt.Sprintf("%d of %d devices offline: %s%s", len(offline), there, names, back), "")
	case len(unclear) > 0:
		return probe.Fail(
			probe.FailResponse,
			fmt.Sprintf("unknown device state, such as %s: %s", w.unclear, track.ListNames(unclear)),
			"define what means offline, for example `offline: text == \"away\"`",
		)
	}
	return nil
}

// timeAway returns how long a device has been offline, not counting maintenance. As a shortcut, maintenance is not
// deducted if the device is already reported and is not yet due to be forgotten. The deduction would change nothing
// then, and adding up months of maintenance windows is slow. The table is locked.
func (w *Watcher) timeAway(d *device, now time.Time) time.Duration {
	if d.Away == 0 || d.Gone {
		return 0
	}
	since := time.UnixMilli(d.Away)
	away := now.Sub(since)
	mayBeForgotten := w.ForgetAfter > 0 && away > w.ForgetAfter
	if d.Reported && !mayBeForgotten {
		return away
	}
	return away - w.Maintained(since, now)
}
