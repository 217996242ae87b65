package forward

import (
	"log/slog"
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/neterror"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/base/retry"
	"github.com/myelin-mqtt/myelin/internal/core/event"
)

// State is the condition of a forward.
type State string

// The states.
const (
	Starting  State = "starting"
	Idle      State = "idle" // no message has tried its destination yet
	Up        State = "up"
	Waiting   State = "waiting" // its destination is away, or refuses it
	Paused    State = "paused"
	Elsewhere State = "elsewhere" // another node runs it
	Removed   State = "removed"   // the configuration no longer has it
)

// Status describes a forward. Its counters cover only this node, since the start of the process.
type Status struct {
	Name, Kind, Destination string
	SessionID               string
	State                   State
	Since                   time.Time
	Node                    string // that has the session; "" without a cluster
	Error, Hint             string // the last trouble; it stays when the forward is up again
	ErrorAt                 time.Time
	Backlog                 int // messages that the destination has not acknowledged
	BacklogBytes, MaxQueued int64
	Oldest                  time.Time     // when the oldest of them arrived; zero: none waits
	First                   *FirstMessage // the first of them, while the destination of a sink does not accept it
	Holds                   bool          // see Spec.Holds
	Rejected                int           // messages that are set aside
	Forwarded, Received     uint64        // to the destination, and from it
	Retries                 uint64
	UnsetClocks             uint64            // readings that were written with the time of their arrival
	Drops                   map[string]uint64 // by reason
	DroppedAt               time.Time         // of the last drop that was not on purpose
	RejectedAt              time.Time         // when it last set a message aside by itself
	Warning                 fault.Fault       // what does not work although it is up
	Remark                  string            // what may be intended, but may also be a mistake
}

// FirstMessage is the message at which a sink waits.
type FirstMessage struct {
	Message
	IsStuck bool // a later message has got through, so the fault is not the destination's
}

// report collects the status and the counters that a worker reports. mu guards the fields below it.
type report struct {
	log *slog.Logger

	mu        sync.Mutex
	status    Status
	streak    int               // rejections since the destination has last taken a message
	moved     time.Time         // when the destination last took a message
	skipped   int               // see AlreadyWritten
	lost      map[string]uint64 // messages that the broker had dropped at the last Status, by reason
	losses    map[string]Loss   // by reason
	edited    time.Time         // see Losses.Edited
	unwritten unwritten
	suspicion fault.Fault // see Suspect
	suspected time.Time
	logged    map[string]time.Time // by what a line of the log is about
}

func (r *report) update(change func(*Status)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change(&r.status)
}

func (r *report) state() (state State, since time.Time) {
	r.update(func(s *Status) {
		state = s.State
		since = s.Since
	})
	return state, since
}

// enter switches to the given state, and returns the previous state.
func (r *report) enter(state State) (was State) {
	r.update(func(s *Status) {
		if was = s.State; was != state {
			s.State = state
			s.Since = time.Now()
		}
	})
	return was
}

// due limits the rate of log lines. It returns true at most once per period for each subject.
func (r *report) due(about string, period time.Duration) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if last, ok := r.logged[about]; ok && time.Since(last) < period {
		return false
	}
	r.logged[about] = time.Now()
	return true
}

// Up reports that the destination works.
func (r *report) Up() {
	if r.enter(Up) == Waiting {
		r.log.Info("forward works again")
	}
}

// unblock reports that the queue moves on, although its first messages may have been dropped or set aside.
func (r *report) unblock() {
	if r.enter(Up) == Waiting {
		r.log.Info("forward no longer waits, because it has set aside or dropped its first message")
	}
}

// down records err, switches to the state Waiting, and logs a warning at a limited rate.
func (r *report) down(err error) {
	f := r.Trouble(err)
	justWentDown := r.enter(Waiting) != Waiting
	if (justWentDown && r.due("down", 10*time.Second)) || r.due("still down", 10*time.Minute) {
		r.due("still down", 0)
		r.log.Warn("forward waits, and keeps its messages", "err", f.What, "hint", f.Hint)
	}
}

// Trouble records an error that leaves the state as it is.
func (r *report) Trouble(err error) fault.Fault {
	f := fault.Fault{What: phrase.Shorten(neterror.DescribeTimeout(err).Error(), maxReason), Hint: fault.Of(err)[0].Hint}
	r.update(func(s *Status) {
		s.Error = f.What
		s.Hint = f.Hint
		s.ErrorAt = time.Now()
	})
	return f
}

// maxReason limits the text of an error, which may quote a destination.
const maxReason = 1000

// Forwarded counts n messages that the destination has accepted. It also resets the count of consecutive rejections.
func (r *report) Forwarded(n int) {
	r.update(func(s *Status) {
		s.Forwarded += uint64(max(n-r.skipped, 0))
		r.skipped = 0
		r.streak = 0
		r.moved = time.Now()
	})
}

// Reasons in Status.Drops for messages that the destination does not need.
const (
	AlreadyWritten = "already_written"
	NeedlessCopy   = "needless_copy"
	Duplicate      = "duplicate"
)

// AlreadyWritten counts n messages of a successful write that were skipped, because the destination's mark covers them.
// The next call of Forwarded leaves them out.
func (r *report) AlreadyWritten(n int) {
	r.update(func(s *Status) {
		s.Drops[AlreadyWritten] += uint64(n)
		r.skipped += n
	})
	if r.due("already written", time.Minute) {
		r.log.Warn("forward skips messages that the mark of its destination covers, and counts further ones", "messages", n,
			"hint", "after a crash the destination has them; after a restore it lacks those that were set aside since the backup")
	}
}

// IgnoredDuplicates counts n rows that the destination has ignored, because it has rows with their keys.
func (r *report) IgnoredDuplicates(n int) {
	r.update(func(s *Status) { s.Drops[Duplicate] += uint64(n) })
}

// EndStreak resets the count of consecutive rejections, so that more messages may be set aside. It is called when the
// rejections do not seem to come from a wrong setting.
func (r *report) EndStreak() { r.update(func(*Status) { r.streak = 0 }) }

// Received counts messages from the destination.
func (r *report) Received(n int) { r.update(func(s *Status) { s.Received += uint64(n) }) }

// Retried counts a refusal after which messages are sent again.
func (r *report) Retried() { r.update(func(s *Status) { s.Retries++ }) }

// Dropped counts a message that is lost. reason is one of a few words, such as too_old.
func (r *report) Dropped(reason, topic string) {
	r.update(func(s *Status) {
		s.Drops[reason]++
		r.noteDrop(reason)
	})
	if r.due(reason, time.Minute) {
		r.log.Warn("forward drops a message, and counts further ones", "why", reason, "topic", phrase.Shorten(topic, 200))
	}
}

// Discarded counts a message that is dropped on purpose. It writes no log line.
func (r *report) Discarded(reason string) { r.update(func(s *Status) { s.Drops[reason]++ }) }

// ReplacedTime counts a reading that is written with its arrival time, because the device's clock is not set.
func (r *report) ReplacedTime(topic string) {
	r.update(func(s *Status) { s.UnsetClocks++ })
	if r.due("unset clock", time.Hour) {
		r.log.Warn("forward writes a reading with the time of its arrival, because the clock of the device seems not to be set",
			"topic", phrase.Shorten(topic, 200),
			"hint", "give the device a time server; if its clock is right, check that `time` gives a Unix time or RFC 3339")
	}
}

// SetWarning sets Status.Warning.
func (r *report) SetWarning(f fault.Fault) { r.update(func(s *Status) { s.Warning = f }) }

// suspectFor is how long the status shows a suspicion after its last sign.
const suspectFor = 10 * time.Minute

// Suspect reports a sign of a fault whose end the worker cannot see. The sign is logged, becomes Status.Warning for a
// while, and remains as the last trouble.
func (r *report) Suspect(sign error) {
	f := r.Trouble(sign)
	r.update(func(*Status) {
		r.suspicion = f
		r.suspected = time.Now()
	})
	if r.due("suspicion", time.Minute) {
		r.log.Warn(f.What, "hint", f.Hint)
	}
}

// Status returns the present state of the forward.
func (q *Queue) Status() (s Status) {
	main, _ := q.Broker.Session(q.id)
	aside, _ := q.Broker.Session(q.asideID())
	drops := q.noticeDrops()
	var moved time.Time
	q.update(func(now *Status) {
		s = *now
		moved = q.moved
		s.Drops = maps.Clone(now.Drops)
		q.unwritten.describe(&s)
		if s.Warning.What == "" && time.Since(q.suspected) < suspectFor {
			s.Warning = q.suspicion
		}
	})
	if s.Backlog = main.Queued + main.Inflight; s.Backlog > 0 {
		s.Oldest = q.session.Oldest()
	}
	s.First = q.first.Load()
	s.Node = main.Node
	s.BacklogBytes = main.Bytes
	s.Rejected = aside.Queued + aside.Inflight
	for why, n := range drops {
		s.Drops[why] += n
	}
	if s.stalls(moved) {
		s.Warning = fault.Fault{
			What: "messages are queued, but none has been delivered for over a minute",
			Hint: "the log of the destination may say why; " + q.command("rejected") + " lists what it has refused",
		}
		if s.ErrorAt.After(moved) {
			s.Warning.What += ": " + s.Error
		}
	}
	return s
}

// DroppedAt returns Status.DroppedAt, without reading the queue.
func (q *Queue) DroppedAt() (at time.Time) {
	q.noticeDrops()
	q.update(func(s *Status) { at = s.DroppedAt })
	return at
}

// noticeDrops returns the broker's drops by reason, and sets Status.DroppedAt if there are new ones.
func (q *Queue) noticeDrops() map[string]uint64 {
	drops := q.brokerDrops()
	q.update(func(*Status) {
		for why, n := range drops {
			if n > q.lost[why] {
				q.lost[why] = n
				q.noteDrop(why)
			}
		}
	})
	return drops
}

// stallAfter is how long a forward may have a backlog without progress before its status shows a warning.
const stallAfter = time.Minute

// stalls reports whether an apparently healthy forward has had a backlog without progress for longer than stallAfter.
// moved is when the destination last accepted a message.
func (s *Status) stalls(moved time.Time) bool {
	working := s.State == Up || s.State == Idle || s.State == Starting
	return working && !s.Holds && !s.Oldest.IsZero() && min(time.Since(moved), time.Since(s.Oldest), time.Since(s.Since)) > stallAfter
}

// brokerDrops returns how many queued or rejected messages the broker has dropped, by reason.
func (q *Queue) brokerDrops() map[string]uint64 {
	drops := q.session.Drops()
	for _, n := range q.aside.Drops() {
		drops[dropRejected] += n
	}
	return drops
}

// TraceDrop reports to any running message trace that the worker is dropping a queued message. The worker acknowledges
// the message after this call.
func (q *Queue) TraceDrop(topic string, payload []byte, reason string) {
	q.session.Tap(event.Abandoned, topic, payload, strings.ReplaceAll(reason, "_", " "))
}

// Pauses between attempts.
const (
	FirstPause   = 250 * time.Millisecond
	longestPause = 30 * time.Second
	// stableAfter is how long a worker has to work before the pause is short again.
	stableAfter = time.Minute
)

// backoff makes the pauses between failures longer and longer. The zero value begins with FirstPause.
type backoff struct{ failures int }

// next returns the pause after a failure. It honours the destination's Retry-After up to longestPause.
func (b *backoff) next(failure error) time.Duration {
	pause := retry.Spread(retry.Pause(FirstPause, longestPause, b.failures))
	b.failures++
	return max(pause, min(retry.Requested(failure), longestPause))
}
