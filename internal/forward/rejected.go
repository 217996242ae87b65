package forward

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
	"weak"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/core/event"
	"github.com/myelin-mqtt/myelin/internal/core/privileged"
	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// A forward keeps its rejected messages in a second session. Each message is wrapped in a record with the reason, and
// published to that session's topic. To retry the message, the record is published to a topic of the main session,
// whose worker unwraps it. In both directions the store replaces the message in one step, so a crash cannot leave a
// copy in each session.

const (
	// maxStreak is how many messages a forward rejects in a row before it waits.
	maxStreak   = 1000
	asideSuffix = "/rejected"
	// dropRejected counts the rejected messages for which there was no room.
	dropRejected = "rejected"
)

// Rejected is a message that is set aside. Its JSON is stored; see encode.
type Rejected struct {
	Message packet.Message `json:"message"`
	Time    time.Time      `json:"time"`
	Client  string         `json:"client,omitempty"`
	Reason  string         `json:"reason"`
	At      time.Time      `json:"at"` // of the rejection

	position uint64 // see FirstPosition
}

// storedRejected is the JSON form in which a Rejected is stored. It includes the unexported position.
type storedRejected struct {
	Rejected
	Position uint64 `json:"position,omitempty"`
}

// ErrUnmatched is the reason for setting aside a queued message that no longer matches the filters after an edit.
var ErrUnmatched = fault.WithHint(errors.New("the filters of the forward no longer match the topic of this message"),
	"to deliver such messages, add a filter for them, and use `myelin ctl forward retry`")

// errGone means that the message to set aside is not in the queue.
var errGone = fmt.Errorf("%w: the message is no longer in the queue", ErrRefused)

func (q *Queue) base() string {
	if q.spec.SessionID != "" {
		return broker.ForwardPrefix + q.spec.SessionID
	}
	return q.id
}

// asideID returns the client identifier of the session for rejected messages. It is also that session's topic.
func (q *Queue) asideID() string    { return q.base() + asideSuffix }
func (q *Queue) retryTopic() string { return q.base() + "/retry" }

// Reject sets m aside among the forward's rejected messages. If Reject succeeds, the worker should acknowledge m. If
// Reject fails, the worker must treat that as a failure of the destination, and send m again later. This way no message
// is lost, even if a wrong setting causes every message to be rejected.
func (q *Queue) Reject(ctx context.Context, m *Message, why error) error {
	if errors.Is(why, ErrUnmatched) { // however many these are, the messages behind them must get their turn
		q.EndStreak()
	}
	var streak int
	q.update(func(*Status) { streak = q.streak })
	if streak >= maxStreak {
		return fault.WithHint(fmt.Errorf("%d messages in a row were rejected; the next one: %w", maxStreak, why),
			"correct the cause, and use "+q.command("retry"))
	}
	err := q.setAside(ctx, m, rejected(m, q.Trouble(why).What))
	if err == errGone { // an earlier attempt has set m aside, or a full queue has dropped and counted it
		return nil
	}
	if err != nil {
		return fmt.Errorf("move a rejected message to the dead-letter queue: %w", err)
	}
	q.update(func(s *Status) {
		q.streak++
		s.RejectedAt = time.Now()
	})
	if q.due("rejection", time.Minute) {
		q.Log.Warn("forward sets a message aside that its destination rejects", "topic", phrase.Shorten(m.Topic, 200),
			"client", m.Client, "err", phrase.Shorten(why.Error(), maxReason),
			"hint", q.command("rejected")+" lists them")
	}
	return nil
}

// command returns the `myelin ctl` command for verb, or the Go method if the forward is embedded. It is used in hints.
func (q *Queue) command(verb string) string {
	if q.spec.Embedded {
		return "the method " + strings.ToUpper(verb[:1]) + verb[1:]
	}
	return "`myelin ctl forward " + verb + " " + q.Name() + "`"
}

func rejected(m *Message, reason string) Rejected {
	return Rejected{m.Message, m.Time, m.Client, reason, time.Now(), FirstPosition(m)}
}

// encode returns the stored form of a rejected message: a line of JSON, followed by the raw payload.
//
// Before version 6 of the data directory and version 7 of the cluster, the payload was inside the JSON. The same
// versions began to store notes in the session's record. So encode writes the old form until it finds notes there,
// which show that the new form is supported.
func (q *Queue) encode(r Rejected) ([]byte, error) {
	if privileged.Of(q.Broker).ForwardNotes(q.id) == "" {
		return json.Marshal(storedRejected{r, r.position})
	}
	payload := r.Message.Payload
	r.Message.Payload = nil
	line, err := json.Marshal(storedRejected{r, r.position})
	return slices.Concat(line, []byte("\n"), payload), err
}

// decode parses the record of a rejected message, in the old or the new form. The payload may share memory with record.
func decode(record []byte) (r Rejected, _ error) {
	line, payload, follows := bytes.Cut(record, []byte("\n"))
	var stored storedRejected
	err := json.Unmarshal(line, &stored)
	r = stored.Rejected
	r.position = stored.Position
	if follows {
		r.Message.Payload = payload
	}
	return r, err
}

// setAside moves m to the rejected messages, as r.
func (q *Queue) setAside(ctx context.Context, m *Message, r Rejected) error {
	record, err := q.encode(r)
	if err != nil {
		return err
	}
	q.asideMu.Lock()
	defer q.asideMu.Unlock()
	q.listed = weak.Pointer[listing]{}
	s, exists := q.Broker.Session(q.asideID())
	size := int64(len(q.asideID()) + len(record))
	if s.Bytes > 0 && s.Bytes > q.spec.MaxQueued-size && privileged.Of(q.Broker).QueuePolicy() == sess.Refuse {
		return fault.WithHint(errors.New("the dead-letter queue has reached max_queued"), "correct the cause, and use "+q.command("retry"))
	}
	if !exists || s.Subscriptions == 0 || !q.asideLimited { // a cluster learns the limit with an edit
		err = q.aside.Subscribe(ctx, Patient([]string{q.asideID()}))
		q.aside.Leave()
		q.asideLimited = err == nil
	}
	if err != nil {
		return err
	}
	if err := q.moveAside(ctx, m, record); err != nil {
		return err
	}
	q.session.Tap(event.SetAside, m.Topic, m.Payload, r.Reason)
	return nil
}

// moveAside stores the record of m among the rejected messages, in place of m if m is stored.
func (q *Queue) moveAside(ctx context.Context, m *Message, record []byte) error {
	if !m.stored {
		return privileged.Of(q.Broker).Requeue(ctx, q.asideID(), record)
	}
	moved, err := privileged.Of(q.Broker).Replace(ctx, q.id, q.asideID(), store.Replacement{LSN: m.lsn, Payload: record})
	if err == nil && moved == 0 {
		return errGone
	}
	return err
}

// readAside passes the records of up to limit rejected messages to f, oldest first and in groups. f returns how many
// records to remove from the front of each group. Reading stops early once the records that f has kept reach maxListed
// or maxListedBytes. The caller holds asideMu.
func (q *Queue) readAside(ctx context.Context, limit int, f func(records []store.Replacement) (remove int, _ error)) error {
	return q.withAside(ctx, func(r store.ForwardReader) error { return q.fetchAside(ctx, r, limit, f) })
}

// withAside calls f with a reader of the rejected messages, unless there are none. The caller holds asideMu.
func (q *Queue) withAside(ctx context.Context, f func(store.ForwardReader) error) error {
	if q.countAside() == 0 {
		return nil
	}
	r, err := privileged.Of(q.Broker).ReadForward(ctx, q.asideID(), maxListed, maxListedBytes)
	if err != nil {
		return err
	}
	defer r.Close()
	return f(r)
}

// fetchAside does the work of readAside with an open reader.
func (q *Queue) fetchAside(ctx context.Context, r store.ForwardReader, limit int, f func([]store.Replacement) (int, error)) error {
	left := min(limit, q.countAside())
	kept := 0
	keptBytes := 0
	for left > 0 && kept < maxListed && keptBytes < maxListedBytes {
		limited, cancel := context.WithTimeout(ctx, editTime)
		all, err := r.Fetch(limited)
		cancel()
		if err != nil {
			return err
		}
		all = all[:min(len(all), left)]
		records := make([]store.Replacement, len(all))
		ids := make([]uint16, len(all))
		for i, x := range all {
			records[i] = store.Replacement{LSN: x.LSN, Payload: x.Msg.Payload()}
			ids[i] = x.ID
		}
		remove, err := f(records)
		acked := r.Ack(ids[:remove]...)
		if err != nil || acked != nil {
			return cmp.Or(err, acked)
		}
		for _, x := range all[remove:] {
			kept++
			keptBytes += int(store.MessageSize(x.Msg))
		}
		left = min(left-len(all), q.countAside()-kept) // the store may have dropped some meanwhile
	}
	return nil
}

func (q *Queue) countAside() int {
	s, _ := q.Broker.Session(q.asideID())
	return s.Queued + s.Inflight
}

// listing caches the last result of Queue.Rejected. The web page asks for it every second, and each read of the session
// would write to the disk.
type listing struct {
	all []Rejected
	of  listingKey
}

type listingKey struct {
	offset, limit int
	messages      int
	bytes         int64
}

// These constants limit how much Rejected returns, and how much Retry moves at a time.
const (
	maxListed      = 1000
	maxListedBytes = 2 << 20
)

// Rejected returns the oldest messages that are set aside, up to a few megabytes. Any node can answer.
func (q *Queue) Rejected(ctx context.Context) ([]Rejected, error) {
	return q.RejectedFrom(ctx, 0, maxListed)
}

// RejectedFrom is like Rejected, but skips the oldest offset messages and returns at most limit.
func (q *Queue) RejectedFrom(ctx context.Context, offset, limit int) (all []Rejected, err error) {
	q.asideMu.Lock()
	defer q.asideMu.Unlock()
	s, _ := q.Broker.Session(q.asideID())
	key := listingKey{offset, limit, s.Queued + s.Inflight, s.Bytes}
	if k := q.listed.Value(); k != nil && k.of == key {
		return slices.Clone(k.all), nil
	}
	size := 0
	hasRoom := func() bool { return len(all) < limit && size < maxListedBytes }
	add := func(record []byte) {
		r, err := decode(bytes.Clone(record)) // the caller may change it
		if err != nil {
			r.Reason = "the record is damaged"
		}
		all = append(all, r)
		size += len(record)
	}
	err = q.withAside(ctx, func(r store.ForwardReader) error {
		fetched := 0
		err := q.fetchAside(ctx, r, math.MaxInt, func(records []store.Replacement) (int, error) {
			for _, record := range records {
				if fetched >= offset && hasRoom() {
					add(record.Payload)
				}
				fetched++
			}
			return 0, nil
		})
		// The reader's window is full now, so the messages beyond it keep their places.
		for index := max(offset-fetched, 0); err == nil && hasRoom(); index++ {
			m, ok := r.Peek(index)
			if !ok {
				break
			}
			add(m.Msg.Payload())
		}
		return err
	})
	if err == nil {
		q.listed = weak.Make(&listing{slices.Clone(all), key})
	}
	return all, err
}

// Retry puts the rejected messages at the end of the queue, and returns how many it has moved. It may be called on any
// node. If the worker is pausing between attempts on this node, Retry wakes it.
func (q *Queue) Retry(ctx context.Context) (n int, err error) {
	if q.spec.Work == nil {
		return 0, errRemoved
	}
	q.asideMu.Lock()
	defer q.asideMu.Unlock()
	defer q.nudge()
	q.EndStreak()
	err = q.readAside(ctx, math.MaxInt, func(records []store.Replacement) (int, error) {
		fit := q.fitting(records)
		moved, err := q.putBack(ctx, records[:fit])
		n += moved
		if err != nil {
			return 0, err
		}
		if fit < len(records) {
			full := fmt.Errorf("%w: the queue is full after %s", ErrRefused, phrase.Count(n, "message"))
			return fit, fault.WithHint(full, "the rest stay in the dead-letter queue; try again when the backlog is smaller")
		}
		return fit, nil
	})
	return n, err
}

// putBack moves the records of rejected messages to the queue, and returns how many it has moved.
func (q *Queue) putBack(ctx context.Context, records []store.Replacement) (int, error) {
	moved, err := privileged.Of(q.Broker).Replace(ctx, q.asideID(), q.retryTopic(), records...)
	if err == store.ErrUnmatched {
		err = fmt.Errorf("%w: the queue has been deleted; try again when the forward has created a new one", ErrRefused)
	}
	return moved, err
}

// fitting returns how many of the records fit into the queue. The first record always fits into an empty queue.
func (q *Queue) fitting(records []store.Replacement) int {
	s, _ := q.Broker.Session(q.id)
	for i, record := range records {
		size := int64(len(q.retryTopic()) + len(record.Payload))
		if s.Bytes > 0 && s.Bytes > q.spec.MaxQueued-size {
			return i
		}
		s.Bytes += size
	}
	return len(records)
}

// restore decodes a record that Retry has published. The message keeps its time and its publisher, and does not expire.
func restore(record []byte) (r Rejected, ok bool) {
	r, err := decode(record)
	m := &r.Message
	millis := r.Time.UnixMilli()
	m.User = slices.DeleteFunc(m.User, func(u packet.UserProperty) bool { return u.Key == TimeProperty })
	m.User = append(m.User, packet.UserProperty{Key: TimeProperty, Value: strconv.FormatInt(millis, 10)})
	m.HasExpiry = false
	m.Expiry = 0
	r.Time = time.UnixMilli(millis)
	return r, err == nil
}
