package zigbee

import (
	"context"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/core/snapshot"
	recorder "github.com/myelin-mqtt/myelin/internal/forward/history"
)

// zigbee2mqtt repeats the cached state of a device, dead or alive, on three occasions: when zigbee2mqtt starts, when
// Home Assistant starts, and when the device is renamed. The payload does not tell a repeat from a report, because a
// healthy device may report the same values. But zigbee2mqtt publishes its own state before the first two kinds of
// repeat, and its list of devices before the third.
const (
	// repeatWithin is how long after the gateway's state the first message of a device counts as a repeat.
	repeatWithin = time.Minute
	// renameWithin is how long after the list with its new name the messages of a device count as repeats.
	renameWithin = 5 * time.Second
)

const (
	// searchedPast is how far back the history is searched for the last message of a Zigbee device.
	searchedPast = 31 * 24 * time.Hour
	// searchTime limits the duration of one search.
	searchTime = 2 * time.Second
	// maxSignals limits the messages that one search of the history collects.
	maxSignals = 100_000
)

// signsOfLife knows when each device of a gateway last sent a message that was not a repeat.
type signsOfLife struct {
	devices map[string]*lastSign // by topic
	stateAt time.Time            // when the gateway last published its state
	states  int                  // how often it has done so
	after   uint64               // the history has been read up to this number
}

type lastSign struct {
	address string // IEEE
	heard   time.Time
	renamed time.Time
	offline time.Time // since when its gateway has called it offline, or zero
	saved   time.Time // an earlier run has judged the messages up to this time
	states  int       // signsOfLife.states at its last message; 0 before the first state
	hasSent bool
}

// signal is a message of a device, or with a nil device the state of its gateway.
type signal struct {
	device *lastSign
	at     time.Time
}

// follow applies a new list of devices, which was published at the given time. A renamed device keeps its last sign.
func (s *signsOfLife) follow(base string, list []listedDevice, at time.Time) {
	before := s.devices
	byAddress := map[string]*lastSign{}
	for _, x := range before {
		byAddress[x.address] = x
	}
	s.devices = map[string]*lastSign{}
	for _, d := range list {
		name := base + d.Name
		if x := before[name]; x != nil && x.address == d.Address {
			s.devices[name] = x
			continue
		}
		s.devices[name] = &lastSign{address: d.Address}
		if x := byAddress[d.Address]; x != nil && d.Address != "" {
			s.devices[name].heard = x.heard
			s.devices[name].offline = x.offline
			s.devices[name].renamed = at
		}
		s.after = 0 // the history has not been searched for this topic
	}
}

// rewind prepares s for signals that it may have noted before.
func (s *signsOfLife) rewind() {
	s.stateAt = time.Time{}
	s.states = 0
	for _, x := range s.devices {
		x.states = 0
	}
}

// note records a signal. The signals must come in the order of their arrival.
func (s *signsOfLife) note(x signal) {
	if x.device == nil {
		s.stateAt = x.at
		s.states++
		return
	}
	isFirst := x.device.states != s.states
	x.device.states = s.states
	x.device.hasSent = true
	if !isFirst || x.at.Sub(s.stateAt) > repeatWithin {
		x.device.hear(x.at)
	}
}

func (x *lastSign) hear(at time.Time) {
	if at.After(x.heard) && at.After(x.saved) && at.Sub(x.renamed).Abs() > renameWithin {
		x.heard = at
	}
}

// update brings the signs of life of a gateway's devices up to date.
func (s *signsOfLife) update(ctx context.Context, from Source, base string) {
	if from.History != nil && from.Keeps(base+"device") && from.Keeps(base+StateTopic) {
		s.readHistory(ctx, from.History, base)
	} else {
		s.readActivity(from.Broker, base)
	}
	// A retained message may be older than all that was read. Its place among the other messages is unknown, so it
	// counts only if the gateway's state is not near.
	state := from.retained(base + StateTopic)
	for name, x := range s.devices {
		m := from.retained(name)
		if m != nil && !snapshot.IsImported(m) && !x.hasSent && (state == nil || m.Since.Sub(state.Since).Abs() > repeatWithin) {
			x.hear(m.Since)
		}
	}
}

// applyAvailability takes the retained availability, which is nil during a rename, and moves its time back to the first
// "offline". The gateway repeats that message too, so a later "offline" counts only after a sign of life. Its time is
// rounded down to a second.
func (x *lastSign) applyAvailability(a *Availability) {
	switch {
	case a == nil || a.IsImported:
	case a.Online:
		x.offline = time.Time{}
	case x.offline.IsZero() || x.heard.Sub(x.offline) > time.Second || a.Since.Before(x.offline):
		x.offline = a.Since
	default:
		a.Since = x.offline
	}
}

// readHistory notes the messages that the history has got since the last call. It reads back until it has two messages
// in a row of each device, because the later one is then no repeat.
func (s *signsOfLife) readHistory(ctx context.Context, h *recorder.Store, base string) {
	if s.after == 0 {
		s.rewind()
	}
	of := recorder.Senders{Topics: map[string]bool{base + StateTopic: true}}
	for name := range s.devices {
		of.Topics[name] = true
	}
	ctx, cancel := context.WithTimeout(ctx, searchTime)
	defer cancel()
	now := time.Now()
	period := recorder.Period{From: now.Add(-searchedPast), After: s.after}
	var signals []signal
	inThisRow := map[string]bool{}                                   // the topics with a message since the last state that was read
	_ = h.ReadBack(ctx, period, &of, func(m *recorder.Record) bool { // what it could not read stays unknown
		s.after = max(s.after, m.Number)
		switch {
		case len(m.Payload) == 0: // it clears a retained message
			return true
		case m.Topic == base+StateTopic:
			clear(inThisRow)
		case inThisRow[m.Topic]:
			delete(of.Topics, m.Topic)
		default:
			inThisRow[m.Topic] = true
		}
		// A sign of life that lay in the future would hide the silence of a device until then.
		signals = append(signals, signal{s.devices[m.Topic], clock.Earlier(m.Time(), now)})
		return len(of.Topics) > 1 && len(signals) < maxSignals
	})
	for _, x := range slices.Backward(signals) {
		s.note(x)
	}
}

// readActivity notes the few messages of each topic that a broker without a history remembers. It skips those before
// the oldest state, because they may have followed a state that the broker has forgotten.
func (s *signsOfLife) readActivity(b *broker.Broker, base string) {
	s.rewind()
	all := b.RecentActivity().Activities
	isState := func(x broker.Activity) bool {
		return x.Kind == broker.MessagePublished && x.Topic == base+StateTopic
	}
	var oldest time.Time
	if i := slices.IndexFunc(all, isState); i >= 0 {
		oldest = all[i].At
	}
	var signals []signal
	for _, x := range all {
		device := s.devices[x.Topic]
		isMessage := x.Kind == broker.MessagePublished && device != nil && !x.Empty
		if isState(x) || (isMessage && !x.At.Before(oldest)) {
			signals = append(signals, signal{device, x.At})
		}
	}
	slices.SortStableFunc(signals, signal.compare)
	for _, x := range signals {
		s.note(x)
	}
}

// compare orders signals by time. A state comes before the messages that the broker has read together with it.
func (x signal) compare(y signal) int {
	switch {
	case !x.at.Equal(y.at) || (x.device == nil) == (y.device == nil):
		return x.at.Compare(y.at)
	case x.device == nil:
		return -1
	}
	return 1
}
