package alert

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/neterror"
	"github.com/myelin-mqtt/myelin/internal/monitor/series"
)

// deliver makes one attempt to send the new messages of a group, and schedules the next. It returns the time of
// that attempt if this one was postponed.
func (s *senders) deliver(ctx context.Context, x *sender, key string, limit time.Duration) (next time.Time, isPostponed bool) {
	silences := s.engine.Silences()
	s.mu.Lock()
	s.withhold(x, key, silences)
	route := x.route
	stamp := x.stamp
	lastHazard := x.lastHazard
	var news []Message
	if g := x.groups[key]; g != nil {
		news = x.compose(g.news)
		g.sending = len(news)
	}
	s.mu.Unlock()
	if len(news) == 0 {
		return time.Time{}, false
	}
	var standing []Message
	if route.By != nil {
		standing = slices.DeleteFunc(s.engine.standing(x.name, route.Grouping, key), func(m Message) bool {
			return slices.ContainsFunc(news, func(n Message) bool { return n.Key == m.Key })
		})
	}
	s.engine.trySave() // so that the end of a reported alert is reported even if the program is killed
	one, cancel := beginAttempt(ctx, limit)
	one = context.WithValue(one, attemptKey{}, &attempt{s, x, lastHazard})
	var err error
	if way, tracks := route.Way.(tracker); tracks {
		err = s.sendIncidents(route.sending(one), x, way, stamp, news)
	} else {
		err = route.Way.Send(route.sending(one), slices.Concat(news, standing))
	}
	cancel()
	err = neterror.DescribeTimeout(err)
	defer s.engine.trySave() // so that neither the next start nor another node sends it again
	lead := leadOf(news)

	s.mu.Lock()
	defer s.mu.Unlock()
	s.noteAttempt(x, stamp, news, lead, err)
	x.pauseAfter(err)
	s.reschedule(x, key, stamp, news, standing, err)
	pause, isPostponed := errors.AsType[postponed](err)
	return pause.until, isPostponed
}

// attempt lets a Notifier that sends parts look at its sender. It is the value of attemptKey in the context.
type attempt struct {
	*senders
	of         *sender
	lastHazard time.Time // when the attempt began
}

type attemptKey struct{}

// hazardWaits reports whether a new hazard has been queued during the attempt.
func hazardWaits(ctx context.Context) bool {
	a, inAttempt := ctx.Value(attemptKey{}).(*attempt)
	if !inAttempt {
		return false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.of.lastHazard.After(a.lastHazard)
}

// confirm records that the spells in a part have arrived, so that a later message does not repeat their ends.
func confirm(ctx context.Context, part ...Message) {
	a, inAttempt := ctx.Value(attemptKey{}).(*attempt)
	if !inAttempt {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.hasUnsavedSpells = true
	for i := range part {
		a.of.confirm(&part[i])
	}
}

// withhold takes the messages about silenced alerts out of a group. An alert that outlasts the silence is sent then.
// The end of an alert is still sent if the receiver may know the alert. mu is held.
func (s *senders) withhold(x *sender, key string, silences []Silence) {
	g := x.groups[key]
	g.news = slices.DeleteFunc(g.news, func(m Message) bool {
		if !slices.ContainsFunc(silences, func(by Silence) bool { return by.covers(m.Rule, m.Probe, m.Labels) }) {
			return false
		}
		r := x.receipt(&m.Alert)
		if !r.MayKnow {
			r.marks.Withdraw()
		}
		switch {
		case !m.over():
			x.lost(m, time.Now())
		case r.Arrived.IsZero() && !r.MayKnow && len(x.ledgers[m.Key]) == 0:
			delete(x.receipts, m.episode())
		default:
			return false
		}
		s.log.Info("alert notification silenced", "way", x.name, "alert", m.Rule, "probe", m.Probe, "state", m.State)
		return true
	})
	if len(g.news) > 0 {
		return
	}
	g.failed = 0
	if i := s.retried(x.name, key); i >= 0 {
		s.done[i].Again = false
	}
	if g.notified.IsZero() {
		delete(x.groups, key)
	}
}

// reschedule removes the messages that need no further attempt from a group, and records the delivery. mu is held.
func (s *senders) reschedule(x *sender, key, stamp string, news, standing []Message, err error) {
	g := x.groups[key]
	now := time.Now()
	added := slices.Clone(g.news[len(news):]) // during the attempt
	done := len(news)
	if _, never := errors.AsType[permanent](err); err != nil && !never {
		done = min(deliveredOf(err), done)
	}
	// Messages left when the program ends are stored for the next start.
	var left []Message
	for i := done; i < len(news); i++ {
		if !isTooOld(news, i, now) {
			g.news[i].tried = news[i].tried
			left = append(left, g.news[i])
		}
	}
	hasLeft := len(left) > 0
	for _, m := range added {
		left = x.withoutOutdated(left, &m)
		left = append(left, m)
	}
	g.news = left
	g.sending = 0
	g.failed++
	d := Delivery{Way: x.name, Group: key, At: now, Messages: len(news) + len(standing), Attempts: g.failed}
	pause, isPostponed := errors.AsType[postponed](err)
	switch {
	case isPostponed:
		err = pause.refused
		d.Messages = done
		g.failed = 0
		g.due = pause.until
	case done < len(news):
		if done > 0 { // there is progress, so start with the shortest delay
			g.failed = 1
		}
		d.Again = hasLeft && !x.gone
		g.due = now.Add(pauses[min(g.failed, len(pauses))-1])
	default:
		g.failed = 0
		g.notified = time.Time{}
		if len(standing) > 0 || slices.ContainsFunc(news, func(m Message) bool { return !m.over() }) {
			g.notified = now
		}
		g.due = now.Add(max(x.route.Wait, x.route.Interval))
		if len(g.news) == 0 && g.notified.IsZero() {
			delete(x.groups, key)
		}
	}
	x.expedite(g, added...)
	if d.Messages == 0 {
		return
	}
	x.noteResult(stamp, err)
	if err == nil {
		d.AcceptedBy = AcceptedBy(x.route.Way)
	} else {
		d.Error = err.Error()
		s.log.Error("cannot deliver alert notification", "way", x.name, "messages", d.Messages, "attempt", d.Attempts,
			"again", d.Again, "err", err)
	}
	s.note(d)
}

// isTooOld reports whether to give up one of the messages. The last one about an alert is never too old.
func isTooOld(news []Message, i int, now time.Time) bool {
	isLater := func(m Message) bool { return m.Key == news[i].Key }
	return now.Sub(news[i].At) >= giveUpAfter && slices.ContainsFunc(news[i+1:], isLater)
}

// noteAttempt records the outcome of a delivery attempt in the receipts. It also records an event for each message that
// was delivered, was abandoned, or failed for the first time. The event of the message with the index lead comes last,
// because the web UI names a notification after its newest event.
//
// The parameter stamp is the fingerprint of the receiver settings used for the attempt. mu is held.
func (s *senders) noteAttempt(x *sender, stamp string, news []Message, lead int, err error) {
	p, _ := errors.AsType[partly](err)
	_, never := errors.AsType[permanent](err)
	_, isPostponed := errors.AsType[postponed](err)
	now := time.Now()
	again := func(m *Message) time.Time {
		switch {
		case stamp != x.stamp: // the settings changed during the attempt, which may have fixed the problem
			return now
		case m.over() && now.Sub(m.At) >= giveUpAfter: // the pauses double from here on
			return now.Add(now.Sub(m.At))
		}
		return now.Add(resendAfter)
	}
	accepted := ""
	if by := AcceptedBy(x.route.Way); by != "" {
		accepted = "accepted by " + by
	}
	note := func(i int) {
		m := &news[i]
		rejected := slices.Contains(p.rejected, i)
		switch {
		case err == nil || (i < p.delivered && !rejected):
			x.arrived(m, stamp, now)
			s.engine.o.noteDelivery(x.name, m, series.Delivered, accepted)
		case rejected || never || (x.gone && !isPostponed) || isTooOld(news, i, now):
			x.lost(*m, again(m))
			s.engine.o.noteDelivery(x.name, m, series.GivenUp, err.Error())
		case !m.tried && !isPostponed:
			m.tried = true
			s.engine.o.noteDelivery(x.name, m, series.DeliveryFailed, err.Error())
		}
	}
	for i := range news {
		if i != lead {
			note(i)
		}
	}
	note(lead)
}
