package alert

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"
)

// tracker is a Notifier for a receiver that tracks incidents. Each message that it gets is about one incident.
type tracker interface {
	Notifier
	limits() trackerLimits
}

// trackerLimits describes how much a tracker accepts.
type trackerLimits struct {
	perAlert   int // devices with an incident of their own, hazards aside
	perRequest int // messages
	perMinute  int // requests; 0 means no limit
}

const (
	// hazardReserve is the part of trackerLimits.perMinute that only hazards may use.
	hazardReserve = 10
	// longestTurn is how long an attempt starts new requests. The next attempt puts new hazards first.
	longestTurn = 5 * time.Second
)

// postponed is the result of an attempt that has stopped without a failure, and continues later.
type postponed struct {
	until   time.Time
	refused error // why some messages were permanently rejected, or nil
}

func (p postponed) Error() string {
	if p.refused != nil {
		return p.refused.Error()
	}
	return "the receiver's rate limit is reached"
}

// outcome is the state of an alert's messages in an attempt. Its values are in the order that partly needs.
type outcome int

const (
	finished outcome = iota
	refused
	unfinished
)

// sendIncidents sends the events that follow from the messages. It reorders the messages, and the
// queued ones with them, so that those which need no further attempt come first.
func (s *senders) sendIncidents(ctx context.Context, x *sender, way tracker, stamp string, news []Message) error {
	limits := way.limits()
	steps := s.stepsFor(x, news, stamp, limits.perAlert)
	outcomes := map[Key]outcome{}
	var stopped, refusal error
	for end := time.Now().Add(longestTurn); len(steps) > 0 && stopped == nil; {
		batch := steps[:min(len(steps), limits.perRequest)]
		next := x.nextRequest(limits.perMinute, batch[0].order() == 0)
		if now := time.Now(); next.After(now) || now.After(end) {
			stopped = postponed{next, refusal}
			break
		}
		err := s.sendSteps(x, batch, stamp, func(ms []Message) error { return way.Send(ctx, ms) })
		if limits.perMinute > 0 {
			x.requests = append(x.requests[max(0, len(x.requests)+1-limits.perMinute):], time.Now())
		}
		if _, never := errors.AsType[permanent](err); err != nil && !never {
			stopped = err
			break
		}
		steps = steps[len(batch):]
		if err != nil {
			refusal = cmp.Or(refusal, err)
			for _, st := range batch {
				outcomes[st.of.Key] = refused
			}
			steps = slices.DeleteFunc(steps, func(st step) bool { // it stays open in place of the rejected incident
				return st.resolves && st.id.Device == "" && !st.of.over() && outcomes[st.of.Key] == refused
			})
		}
	}
	for _, st := range steps {
		outcomes[st.of.Key] = cmp.Or(outcomes[st.of.Key], unfinished)
	}
	return s.conclude(x, news, outcomes, cmp.Or(stopped, refusal))
}

// stepsFor returns the steps for all alerts in the messages, the most urgent first.
func (s *senders) stepsFor(x *sender, news []Message, stamp string, limit int) (all []step) {
	var keys []Key
	queued := map[Key][]*Message{}
	for i := range news {
		m := &news[i]
		if queued[m.Key] == nil {
			keys = append(keys, m.Key)
		}
		queued[m.Key] = append(queued[m.Key], m)
	}
	for _, k := range keys {
		s.mu.Lock()
		all = append(all, x.ledgers[k].steps(queued[k], stamp, limit)...)
		s.mu.Unlock()
	}
	slices.SortStableFunc(all, func(a, b step) int { return cmp.Compare(a.order(), b.order()) })
	return all
}

// sendSteps passes the messages for some steps to the callback, and records the result in the ledgers.
func (s *senders) sendSteps(x *sender, steps []step, stamp string, send func([]Message) error) error {
	s.mu.Lock()
	ms := make([]Message, len(steps))
	for i, st := range steps {
		ms[i] = x.ledgers[st.of.Key].message(st)
	}
	s.mu.Unlock()
	err := send(ms)
	if _, never := errors.AsType[permanent](err); never {
		return err
	}
	if err != nil {
		stamp = ""
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hasUnsavedSpells = true
	for _, st := range steps {
		x.ledger(st.of.Key).record(st, stamp)
	}
	return err
}

// nextRequest returns when the rate limit allows another request. Only the sender's goroutine may call it.
func (x *sender) nextRequest(perMinute int, isHazard bool) time.Time {
	allowed := perMinute
	if !isHazard {
		allowed -= hazardReserve
	}
	if perMinute == 0 || len(x.requests) < allowed {
		return time.Time{}
	}
	return x.requests[len(x.requests)-allowed].Add(time.Minute + time.Second)
}

// conclude sorts the messages by their outcomes, and returns the error of the attempt.
func (s *senders) conclude(x *sender, news []Message, outcomes map[Key]outcome, err error) error {
	byOutcome := func(a, b Message) int { return cmp.Compare(outcomes[a.Key], outcomes[b.Key]) }
	slices.SortStableFunc(news, byOutcome)
	result := partly{error: err}
	done := map[Key]bool{}
	for i := range news {
		switch k := news[i].Key; outcomes[k] {
		case refused:
			result.rejected = append(result.rejected, i)
			fallthrough
		case finished:
			result.delivered++
			done[k] = true
		case unfinished:
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	slices.SortStableFunc(x.groups[news[0].Group].news[:len(news)], byOutcome)
	for k := range done {
		maps.DeleteFunc(x.ledgers[k], func(_ incident, e entry) bool { return e.Closed })
		if len(x.ledgers[k]) == 0 {
			delete(x.ledgers, k)
		}
	}
	if err == nil {
		return nil
	}
	return result
}

// repeat sends the firing incidents to a Repeater.
func (s *senders) repeat(ctx context.Context, x *sender, way Repeater) {
	var steps []step
	for _, m := range s.engine.firing(x.name) {
		isMuted := s.engine.Quiet(m.Key)
		s.mu.Lock()
		if r := x.receipts[m.episode()]; r != nil {
			m.tellMarked(&r.marks)
		}
		steps = append(steps, x.ledgers[m.Key].repeats(&m, isMuted)...)
		s.mu.Unlock()
	}
	s.mu.Lock()
	stamp := x.stamp
	s.mu.Unlock()
	one, cancel := beginAttempt(ctx, sendTime)
	var err error
	for batch := range slices.Chunk(steps, way.limits().perRequest) {
		if err = s.repeatSteps(one, x, way, stamp, batch); err != nil {
			break
		}
	}
	if err == nil {
		err = way.RepeatEnds(one)
	}
	cancel()
	s.mu.Lock()
	defer s.mu.Unlock()
	x.repeat = time.Now().Add(repeatEvery)
	x.pauseAfter(err)
	if err != nil && !x.failed {
		s.log.Error("cannot repeat firing alerts; the receiver may treat them as resolved", "way", x.name, "err", err)
	} else if err == nil && x.failed {
		s.log.Info("firing alerts are repeated again", "way", x.name)
	}
	x.failed = err != nil
	if err != nil || len(steps) > 0 {
		x.noteResult(stamp, err)
	}
}

// repeatSteps repeats some incidents, and records those that the receiver did not know yet.
func (s *senders) repeatSteps(ctx context.Context, x *sender, way Repeater, stamp string, steps []step) error {
	s.mu.Lock()
	ms := make([]Message, len(steps))
	for i, st := range steps {
		l := x.ledgers[st.of.Key]
		ms[i] = l.message(st)
		ms[i].Severity = cmp.Or(l[st.id].Severity, ms[i].Severity) // the queued message changes it
	}
	s.mu.Unlock()
	if err := way.Send(ctx, ms); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, st := range steps {
		if l := x.ledger(st.of.Key); l[st.id].Stamp == "" {
			l[st.id] = entry{
				Opened: st.of.At, Severity: ms[i].Severity, Stamp: stamp,
				HasSeverities: ms[i].HasSeverities, AlertName: ms[i].alertName, HazardSince: ms[i].hazardSince,
			}
		}
	}
	return nil
}
