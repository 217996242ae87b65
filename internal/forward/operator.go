package forward

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"
	"weak"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// An operator can skip the first message of a queue, and discard rejected messages. Both queues move on while the
// operator decides, so each action can name the message that the operator has seen first, and fails if that has left.

// dropDiscarded counts the rejected messages that an operator has deleted.
const dropDiscarded = "discarded"

var (
	errNotFirst = fault.WithHint(fmt.Errorf("%w: that message is no longer the first in the queue", ErrRefused),
		"nothing was skipped; look at the forward again")
	errNotOldest = fault.WithHint(fmt.Errorf("%w: the dead-letter queue has changed", ErrRefused),
		"nothing was discarded; look at the dead letters again")
)

// QueuedID returns the text that identifies a queued message for Set.Skip.
func QueuedID(m *Message) string { return fmt.Sprintf("%d-%d", m.Mark.Millis, m.Mark.Position) }

// RejectedID returns the text that identifies a rejected message for Queue.Discard. A message that is rejected again
// gets a new one.
func RejectedID(r *Rejected) string {
	return strconv.FormatInt(r.At.UnixMicro(), 10) + "-" + strconv.FormatUint(r.position, 10)
}

// Discard deletes the oldest rejected messages, up to limit, and returns how many it has deleted. If oldestID is not
// empty, it must be the RejectedID of the oldest. Discard may be called on any node.
func (q *Queue) Discard(ctx context.Context, limit int, oldestID string) (n int, err error) {
	q.asideMu.Lock()
	defer q.asideMu.Unlock()
	q.listed = weak.Pointer[listing]{}
	err = q.readAside(ctx, limit, func(records []store.Replacement) (int, error) {
		if n == 0 && oldestID != "" {
			oldest, _ := decode(records[0].Payload) // a damaged record is listed with the same result
			if RejectedID(&oldest) != oldestID {
				return 0, errNotOldest
			}
		}
		n += len(records)
		return len(records), nil
	})
	if n > 0 {
		q.update(func(s *Status) { s.Drops[dropDiscarded] += uint64(n) })
		q.Log.Info("an operator has discarded dead letters", "messages", n)
	}
	return n, err
}

// skip sets the first message of the queue aside, and copies that message to *skipped. See Set.Skip for id. The worker
// must be stopped. skip reads the queue over an MQTT connection, because a bridge may have left the message's QoS
// handshake unfinished.
func (q *Queue) skip(ctx context.Context, id string, skipped *Rejected) error {
	if q.spec.Holds {
		return errHolds
	}
	status := q.Status()
	if status.Backlog == 0 {
		return errEmpty
	}
	reason := "an operator has skipped it; if an answer was lost, a retry may deliver it twice"
	if status.Error != "" && !status.ErrorAt.Before(status.Oldest) {
		reason += "; the last error was: " + status.Error
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	c, err := q.Connect(ctx, 1024) // messages that wait for a PUBCOMP take room
	if err != nil {
		return err
	}
	defer c.Close()
	for {
		all, err := c.Read()
		for _, x := range all {
			p, ok := x.Packet.(*packet.Publish)
			if !ok || p.QoS() == 0 {
				continue
			}
			m := x.Message()
			if id != "" && id != QueuedID(&m) {
				return errNotFirst
			}
			*skipped = rejected(&m, reason)
			if err := q.setAside(ctx, &m, *skipped); err != nil {
				return err
			}
			q.Log.Info("an operator has skipped a message", "topic", phrase.Shorten(m.Topic, 200), "client", m.Client)
			answer := packet.PUBACK
			if p.QoS() == 2 { // the worker passes the PUBREL on, because the destination may know the identifier
				answer = packet.PUBREC
			}
			_, err := c.Write(packet.AppendAck(nil, answer, packet.V5, p.ID, packet.Success))
			return err
		}
		if err != nil {
			return errors.Join(errEmpty, err)
		}
	}
}
