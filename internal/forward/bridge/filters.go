package bridge

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/packet"
)

// If the far end refuses a subscription, the rest of the bridge keeps working. The bridge logs a warning, and retries
// the subscription on the same connection.

const (
	// maxFilters is the number of filters in a SUBSCRIBE that AWS accepts.
	maxFilters = 8
	// firstAsk and rarestAsk are the shortest and the longest interval between retries of a refused subscription, in
	// ticks. They equal 4 seconds and 10 minutes.
	firstAsk, rarestAsk = 16, 2400
)

// refusal is a subscription that the far end has refused.
type refusal struct {
	packet.Subscription
	code packet.Reason
}

// refusals tracks the refused subscriptions of one connection, which are retried in rounds.
type refusals struct {
	all    []refusal
	next   int // the first one that this round has not asked for
	pauses int // since the last round
	gap    int // the pauses before the last round

	asked     []packet.Subscription // nil unless a SUBACK is due
	answer    awaited
	catchesUp bool // asked belongs to a catch-up, and not to a round
}

func filtersOf(all []refusal) (filters []string) {
	for _, r := range all {
		filters = append(filters, r.Filter)
	}
	return filters
}

// subscribe sends a SUBSCRIBE. It requests retained messages for new filters and for the filters listed in again.
func (p *peer) subscribe(id uint16, some []packet.Subscription, again []string) {
	const retainedIfNew = 1 << packet.RetainHandlingShift
	request := &packet.Subscribe{ID: id, SubID: cmp.Or(p.subID, p.signedID)}
	for _, s := range some {
		handling := s.Options & neverRetained
		s.Options = packet.SubOptions(min(s.Options.QoS(), p.maxQoS))
		if p.version == packet.V5 {
			s.Options |= packet.NoLocal | packet.RetainAsPublished | handling
			if handling == 0 && !slices.Contains(again, s.Filter) {
				s.Options |= retainedIfNew
			}
		}
		request.Filters = append(request.Filters, s)
	}
	p.send(request)
}

// readSuback splits the requested subscriptions into granted and refused, according to the SUBACK.
func readSuback(a *packet.Suback, asked []packet.Subscription) (granted []string, refused []refusal, _ error) {
	if len(a.Codes) != len(asked) {
		return nil, nil, fmt.Errorf("the SUBACK has %d reason codes for %d filters", len(a.Codes), len(asked))
	}
	for i, code := range a.Codes {
		if code.Failed() {
			s := packet.Subscription{Filter: asked[i].Filter, Options: asked[i].Options &^ neverRetained}
			refused = append(refused, refusal{s, code})
		} else {
			granted = append(granted, asked[i].Filter)
		}
	}
	return granted, refused, nil
}

// reportRefusals records the refused filters in the status. It sets the forward's warning, and returns that warning.
func (l *Link) reportRefusals(all []refusal) (warning fault.Fault) {
	var codes []string
	for _, r := range all {
		if !slices.Contains(codes, r.code.String()) {
			codes = append(codes, r.code.String())
		}
	}
	if len(all) > 0 {
		warning.What = fmt.Sprintf("%s refuses the subscriptions %q (%s), so nothing comes in for them",
			l.farEnd, filtersOf(all), strings.Join(codes, ", "))
		warning.Hint = "check its access rules, and its limit for the number of subscriptions; the bridge asks again now and then"
	}
	l.update(func(s *Status) { s.DeniedFilters = filtersOf(all) })
	l.q.SetWarning(warning)
	return warning
}

// warnOfRefusals is like reportRefusals, and also logs the warning.
func (l *Link) warnOfRefusals(all []refusal) {
	warning := l.reportRefusals(all)
	if warning.What != "" {
		l.q.Log.Warn(warning.What, "hint", warning.Hint)
	}
}

// askAgain runs on each tick of the incoming flow. When a retry is due, it subscribes again to some refused filters.
func (f *flow) askAgain(out *flow) error {
	r := &f.refused
	if r.asked != nil && f.from.withholds(&r.answer) {
		return fmt.Errorf("%s %w for a SUBSCRIBE", f.from.name, errWithheld)
	}
	if r.asked != nil || len(r.all) == 0 {
		return nil
	}
	r.pauses++
	gap := min(max(2*r.gap, firstAsk), rarestAsk)
	if r.next == 0 && r.pauses < gap {
		return nil
	}
	if r.next == 0 {
		r.gap = gap
	}
	var some []packet.Subscription
	for _, x := range r.all[r.next:min(r.next+maxFilters, len(r.all))] {
		some = append(some, x.Subscription)
	}
	f.ask(out, some, nil)
	return nil
}

// ask sends a SUBSCRIBE while messages flow. again is as for peer.subscribe.
func (f *flow) ask(out *flow, some []packet.Subscription, again []string) {
	f.refused.asked = some
	f.refused.answer = awaited{pings: f.from.pings}
	out.lent = out.unusedID()
	f.from.subscribe(out.lent, some, again)
}

// unusedID returns a packet identifier that is not in use on the connection to the receiver.
func (f *flow) unusedID() uint16 {
	id := uint16(1)
	for id < math.MaxUint16 && (f.unanswered[id] != nil || f.incomplete[id] || f.released[id] != nil) {
		id++
	}
	return id
}

// onSuback handles the answer to ask.
func (f *flow) onSuback(a *packet.Suback, out *flow) error {
	l := f.link
	r := &f.refused
	if r.asked == nil || a.ID != out.lent {
		return f.from.unexpected(packet.SUBACK)
	}
	granted, refused, err := readSuback(a, r.asked)
	if err != nil {
		return err
	}
	for _, s := range r.asked {
		if f.from.version < packet.V5 && slices.Contains(granted, s.Filter) {
			l.granted = append(l.granted, grantedNote(s))
		}
	}
	asked := len(r.asked)
	r.asked = nil
	out.lent = 0
	if r.catchesUp {
		r.catchesUp = false
		if len(refused) > 0 {
			r.all = append(r.all, refused...)
			l.warnOfRefusals(r.all)
		}
		return nil
	}
	r.all = slices.Replace(r.all, r.next, r.next+asked, refused...)
	r.next += len(refused)
	r.pauses = 0
	if r.next == len(r.all) {
		r.next = 0
	}
	if len(granted) > 0 {
		l.q.Log.Info(l.farEnd+" grants subscriptions that it had refused", "filters", granted)
		l.conflicts = l.trackConflicts(granted, 0)
	}
	l.reportRefusals(r.all)
	return nil
}
