package alert

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/base/retry"
	"github.com/myelin-mqtt/myelin/internal/monitor/series"
)

// Notifier delivers alerts.
type Notifier interface {
	// Send delivers messages that occurred at about the same time, or all messages of a group. If it fails, the
	// messages are sent again later, unless the error is marked with Permanent.
	Send(ctx context.Context, ms []Message) error
}

// Repeater is a tracker that forgets incidents unless they are repeated. Every minute, Send gets the firing ones as
// Standing messages.
type Repeater interface {
	tracker
	// RepeatEnds sends the incidents that ended recently once more.
	RepeatEnds(ctx context.Context) error
}

// permanent is an error that a retry cannot solve.
type permanent struct{ error }

func (p permanent) Unwrap() error { return p.error }

// Permanent marks an error that a retry cannot solve.
func Permanent(err error) error { return permanent{err} }

// partly is an error that occurred after some messages had been delivered.
type partly struct {
	error
	delivered int
	rejected  []int // indexes, below delivered, of the messages that were permanently rejected
}

func (p partly) Unwrap() error { return p.error }

// Partly marks err as a partial failure. The parameter delivered is the number of messages at the start of the batch
// that were sent successfully. Only the remaining messages are retried.
func Partly(err error, delivered int) error { return partly{error: err, delivered: delivered} }

// sendEach sends messages one by one. It is meant for receivers that track each alert themselves. Such receivers need
// no repetition of known alerts, so Standing messages are skipped. A permanently rejected message does not block later
// messages.
func sendEach(ms []Message, send func(Message) error) error {
	var refused error
	var rejected []int
	for i, m := range ms {
		if m.State == Standing {
			continue
		}
		err := send(m)
		if err == nil {
			continue
		}
		if _, never := errors.AsType[permanent](err); !never {
			if refused != nil {
				err = fmt.Errorf("%w; permanently rejected: %v", err, refused)
			}
			return partly{err, i, rejected}
		}
		refused = cmp.Or(refused, err)
		rejected = append(rejected, i)
	}
	if refused == nil {
		return nil
	}
	return partly{refused, len(ms), rejected}
}

// deliveredOf returns the number of messages delivered before an error.
func deliveredOf(err error) int {
	p, _ := errors.AsType[partly](err)
	return p.delivered
}

const (
	maxWaiting    = 1000             // messages for one receiver; further ones are dropped and logged
	maxDeliveries = 200              // remembered deliveries
	sendTime      = 30 * time.Second // timeout of an attempt
	giveUpAfter   = 6 * time.Hour    // age at which a message is dropped, unless it is the last about its alert
	shutdownTime  = 5 * time.Second  // for delivering pending messages when the program ends
	repeatEvery   = time.Minute      // interval for repeating incidents to a Repeater
)

// pauses are the delays between attempts; the last one is repeated.
var pauses = [...]time.Duration{time.Second, 5 * time.Second, 30 * time.Second, 2 * time.Minute, 10 * time.Minute}

// senders delivers notifications. It runs a goroutine for each receiver, so that a slow receiver delays only its own
// messages.
type senders struct {
	log    *slog.Logger
	engine *Engine // its methods must not be called while mu is held

	mu   sync.Mutex // guards the fields below and all senders
	ways map[string]*sender
	ctx  context.Context // context of run, nil before it starts
	over sync.WaitGroup
	done []Delivery
	sent map[string]Sent // by receiver

	hasUnsavedSpells bool // see Engine.takeSpellChanges
}

// sender is a receiver with its pending messages.
type sender struct {
	name       string
	route      Route
	stamp      string // fingerprint of the route's settings; see stampOf
	groups     map[string]*group
	receipts   map[episode]*receipt
	ledgers    map[Key]ledger // only for a tracker
	requests   []time.Time    // the latest ones to a tracker, oldest first; only the sender's goroutine uses it
	failure    Failure
	lastHazard time.Time     // start of the newest hazard that was queued
	resume     time.Time     // the receiver accepts nothing before this time
	limited    int           // attempts in a row that have met its rate limit
	repeat     time.Time     // time of the next repetition to a Repeater
	failed     bool          // the last repetition failed
	gone       bool          // removed from the configuration
	wake       chan struct{} // signals new work
}

// group contains the alerts that are sent together.
type group struct {
	news     []Message // not delivered yet, oldest first
	sending  int       // how many of them are in the current attempt
	due      time.Time // time of the next attempt
	notified time.Time // time of the last notification, zero if no alert is firing
	failed   int       // failed attempts since the last success
}

// set replaces the routes. Failed messages are tried again at once, because the new configuration may have solved
// the problem. A removed receiver gets one last attempt for its pending messages.
func (s *senders) set(routes map[string]Route) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, r := range routes {
		r.Grouping = r.withDefaults()
		x := s.ways[name]
		if x == nil {
			x = &sender{
				name:     name,
				groups:   map[string]*group{},
				receipts: map[episode]*receipt{},
				ledgers:  map[Key]ledger{},
				wake:     make(chan struct{}, 1),
			}
			s.ways[name] = x
			if s.ctx != nil {
				s.start(x)
			}
		}
		x.route = r
		x.stamp = stampOf(r.Way)
		if _, tracks := r.Way.(tracker); !tracks {
			clear(x.ledgers)
		}
		x.resume = time.Time{}
		x.scheduleResends(time.Now())
		for _, g := range x.groups {
			if g.failed > 0 {
				g.due = time.Time{}
			}
		}
		background.Wake(x.wake)
	}
	for name, x := range s.ways {
		if _, there := routes[name]; !there {
			x.gone = true
			delete(s.ways, name)
			if s.ctx == nil { // it has no goroutine yet
				s.dropGroups(x, slices.Sorted(maps.Keys(x.groups)))
			}
			background.Wake(x.wake)
		}
	}
}

// start starts the goroutine of a sender; mu is held.
func (s *senders) start(x *sender) {
	ctx := s.ctx
	s.over.Go(func() { s.serve(ctx, x) })
}

// run starts a goroutine for each receiver. The goroutines exit soon after ctx ends.
func (s *senders) run(ctx context.Context) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ctx = ctx
	for _, x := range s.ways {
		s.start(x)
	}
}

// enqueue passes a message to its receivers without waiting for them.
func (s *senders) enqueue(m Message) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, name := range m.to {
		x := s.ways[name]
		if x == nil {
			s.drop(name, "the receiver no longer exists", m)
			continue // the configuration has just changed
		}
		s.queue(x, m)
	}
}

// queue adds a message to a receiver's queue; mu is held.
func (s *senders) queue(x *sender, m Message) {
	x.expect(&m)
	hazards := m.hazards()
	m.Group = x.route.of(&m)
	g := cmp.Or(x.groups[m.Group], &group{})
	hadNews := len(g.news) > 0
	g.news = g.news[:g.sending+len(x.withoutOutdated(g.news[g.sending:], &m))]
	if !x.hasRoom(len(hazards) > 0) {
		s.drop(x.name, "too many messages are queued", m)
		x.lost(m, time.Now()) // it follows when there is room
		return
	}
	for _, h := range hazards {
		x.lastHazard = clock.Later(x.lastHazard, h.Since)
	}
	x.groups[m.Group] = g
	if !hadNews {
		g.due = time.Now().Add(x.route.Wait)
		if !g.notified.IsZero() {
			g.due = clock.Later(g.due, g.notified.Add(x.route.Interval))
		}
	}
	x.expedite(g, m)
	g.news = append(g.news, m)
	background.Wake(x.wake)
}

// expedite brings a group's next attempt forward if a new message is urgent; mu is held.
func (x *sender) expedite(g *group, added ...Message) {
	cannotWait := func(m Message) bool { return m.isUrgent() && (g.failed == 0 || len(m.hazards()) > 0) }
	if soon := time.Now().Add(min(x.route.Wait, usualWait)); soon.Before(g.due) && slices.ContainsFunc(added, cannotWait) {
		g.due = soon
	}
}

// hasRoom reports whether another message may wait. Hazards have a reserve that others cannot fill. mu is held.
func (x *sender) hasRoom(isHazard bool) bool {
	n := 0
	for _, g := range x.groups {
		n += len(g.news)
	}
	return n < maxWaiting || (isHazard && n < 2*maxWaiting)
}

// drop discards the messages of one notification without trying to deliver them; mu is held.
func (s *senders) drop(name, why string, ms ...Message) {
	if len(ms) == 0 {
		return
	}
	for i := range ms {
		m := &ms[i]
		s.log.Error("alert notification dropped: "+why, "way", name, "alert", m.Rule, "probe", m.Probe, "state", m.State)
		s.engine.o.noteDelivery(name, m, series.GivenUp, why)
	}
	s.count(&Delivery{Way: name, Error: why})
}

// dropGroups drops the undelivered messages in the given groups of a removed receiver; mu is held.
func (s *senders) dropGroups(x *sender, keys []string) {
	for _, key := range keys {
		s.drop(x.name, "the receiver was removed before delivery", x.groups[key].news...)
	}
}

// waiting returns the undelivered messages by receiver.
func (s *senders) waiting() map[string][]Message {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := map[string][]Message{}
	for name, x := range s.ways {
		for _, key := range slices.Sorted(maps.Keys(x.groups)) {
			if g := x.groups[key]; len(g.news) > 0 {
				all[name] = append(all[name], g.news...)
			}
		}
	}
	return all
}

// serve delivers messages until ctx ends or the receiver is removed. It then tries once more to deliver what is
// left.
func (s *senders) serve(ctx context.Context, x *sender) {
	for {
		next, due, gone := s.next(x)
		if gone || ctx.Err() != nil {
			break
		}
		var timer <-chan time.Time
		if wait := time.Until(due); next != nil && wait <= 0 {
			next(ctx)
			continue
		} else if next != nil {
			timer = time.After(wait)
		}
		select {
		case <-timer:
		case <-x.wake:
		case <-ctx.Done():
		}
	}
	s.mu.Lock()
	left := slices.Sorted(maps.Keys(x.groups))
	if !x.gone && time.Now().Before(x.resume) {
		left = nil // left to the next start of the program
	}
	s.mu.Unlock()
	for end := time.Now().Add(shutdownTime); len(left) > 0 && time.Now().Before(end); {
		next, isPostponed := s.deliver(ctx, x, left[0], time.Until(end))
		if !isPostponed {
			left = left[1:]
			continue
		}
		// A removed tracker may need minutes to resolve its incidents.
		if clock.Sleep(ctx, time.Until(next)) != nil || s.hasSuccessor(x) {
			break
		}
		end = time.Now().Add(shutdownTime)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if x.gone {
		s.dropGroups(x, left)
	}
}

// hasSuccessor reports whether a configured receiver has the settings of a removed one, as after a rename. It takes
// over the incidents, so the removed one must not resolve them any more.
func (s *senders) hasSuccessor(removed *sender) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, x := range s.ways {
		if x.stamp == removed.stamp {
			return true
		}
	}
	return false
}

// next returns a sender's next task and the time at which it is due. The task is nil if there is nothing to do. The
// last result reports whether the receiver has been removed.
func (s *senders) next(x *sender) (do func(context.Context), due time.Time, gone bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if way, ok := x.route.Way.(Repeater); ok {
		route := x.route
		do = func(ctx context.Context) { s.repeat(route.sending(ctx), x, way) }
		due = x.repeat
	}
	for k, g := range x.groups {
		if len(g.news) > 0 && (do == nil || g.due.Before(due)) {
			do = func(ctx context.Context) { s.deliver(ctx, x, k, sendTime) }
			due = g.due
		}
	}
	due = clock.Later(due, x.resume)
	return do, due, x.gone
}

// pauseAfter makes all groups wait if the result of an attempt asks for that; mu is held.
func (x *sender) pauseAfter(err error) {
	if !isRateLimit(err) || deliveredOf(err) > 0 {
		x.limited = 0
	}
	wait := retry.Requested(err)
	if wait == 0 && isRateLimit(err) {
		wait = retry.Pause(time.Second, time.Minute, x.limited)
		x.limited++
	}
	if wait > 0 {
		x.resume = time.Now().Add(wait)
	}
}
