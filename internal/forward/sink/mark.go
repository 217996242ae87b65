package sink

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/forward"
)

// The mark in PostgreSQL names the last message that was written. A copy of the data directory uses the same mark for
// other messages, so the sink skips messages only if the mark names a message of its own queue. That holds after a
// crash, a failover or a lost answer, because messages leave the queue in order.
//
// Any other mark that lies ahead is foreign: a clone has written it, or this broker after the backup from which it was
// restored. The sink sets aside the messages that the table may have, and then takes a new mark.

// standing says how the stored mark relates to the messages that wait.
type standing int

const (
	unchecked standing = iota
	passed             // all of them are later
	ahead              // the table has those up to the mark
	foreign
)

// bookmark is what a sink knows about its mark. It outlasts the writers, of which only one writes at a time.
type bookmark struct {
	stored   forward.Mark
	standing standing
	sent     forward.Mark // of the last transaction, whose answer may be lost
	isOwn    bool         // stored is from such a transaction, so the messages that it covers count as forwarded
	// unsentAfter is a time in milliseconds. This process has sent no message that the broker accepted later.
	unsentAfter int64
	// confirmed is the last mark that the server has shown or committed for the given incarnation of the queue.
	confirmed   forward.Mark
	incarnation string
}

var (
	// errForeignMark makes the worker start again with a mark of its own.
	errForeignMark = errors.New("the mark in PostgreSQL is from another copy of this broker's data, or from after a restored backup")

	errMayBeWritten = forward.Rejection(fault.New(
		errForeignMark.Error()+", so the table may have this message, and a retry may double rows",
		"compare the rejected messages with the table; if it lacks them, use `myelin ctl forward retry`"))
)

// rewind prepares for the next worker, which may get messages again that are already written.
func (b *bookmark) rewind() {
	*b = bookmark{unsentAfter: b.unsentAfter, confirmed: b.confirmed, incarnation: b.incarnation}
}

// confirm takes the mark that a new connection has found. It returns an error if the database has lost commits.
func (b *bookmark) confirm(stored forward.Mark, incarnation string) error {
	before := b.confirmed
	wentBack := incarnation == b.incarnation && stored.Position < before.Position
	b.confirmed = stored
	b.incarnation = incarnation
	if !wentBack {
		return nil
	}
	timeOf := func(m forward.Mark) string { return time.UnixMilli(m.Millis).UTC().Format(time.RFC3339) }
	period := "until " + timeOf(before)
	if stored.Millis != 0 {
		period = "from " + timeOf(stored) + " " + period
	}
	return fault.New("the mark in PostgreSQL has gone back, as after a restore or a failover, so the table may lack the messages "+period,
		"if the history has these messages, replay them; see docs/tasks/sinks.md")
}

// read takes the mark that a new connection has found.
func (b *bookmark) read(stored forward.Mark) {
	switch stored {
	case b.stored:
	case b.sent:
		b.standing = ahead
		b.isOwn = true
	default:
		b.standing = unchecked
		b.isOwn = false
	}
	b.stored = stored
}

// writeOnce calls write with the records that the table lacks, and with the mark to store along with them.
func (b *bookmark) writeOnce(ctx context.Context, q *forward.Queue, all []*record, write func([]*record, forward.Mark) error) error {
	first := slices.IndexFunc(all, func(r *record) bool { return r.Mark.Millis != 0 })
	if first < 0 { // the store does not have these messages, so they cannot come again
		return write(all, b.stored)
	}
	if err := b.check(ctx, q, all[first].Mark); err != nil {
		return err
	}
	var missing []*record
	next := b.stored
	reached := b.standing == passed
	skipped := map[forward.Mark]bool{} // a message can have several records
	for _, r := range all {
		if r.Mark.Millis == 0 {
			missing = append(missing, r)
			continue
		}
		named := b.standing == ahead && r.Mark.Position == b.stored.Position
		reached = reached || r.Mark.Position >= b.stored.Position
		if reached && !named {
			missing = append(missing, r)
			next = r.Mark
			b.unsentAfter = max(b.unsentAfter, next.Millis)
		} else if !b.isOwn {
			skipped[r.Mark] = true
		}
	}
	b.sent = next
	err := write(missing, next)
	if err == nil && reached {
		b.stored = next
		b.confirmed = next
		b.standing = passed
	}
	if err == nil && len(skipped) > 0 {
		q.AlreadyWritten(len(skipped))
	}
	return err
}

// check settles the standing, given the first message that waits. It returns an error if the mark is foreign.
func (b *bookmark) check(ctx context.Context, q *forward.Queue, first forward.Mark) error {
	switch {
	case b.standing != unchecked:
	case first.Position > b.stored.Position:
		b.standing = passed
	default:
		own, err := q.IsQueued(ctx, b.stored)
		if err != nil {
			return err
		}
		b.standing = foreign
		if own {
			b.standing = ahead
		}
	}
	if b.standing != foreign {
		return nil
	}
	later := first.Position > b.stored.Position || first.Millis > b.stored.Millis+clockSlack.Milliseconds()
	// In a cluster, another node may have sent the message.
	unsent := q.Node == "" && first.Millis > b.unsentAfter && first.Millis <= time.Now().UnixMilli()
	if later || unsent {
		return errForeignMark
	}
	q.EndStreak() // however many these are, the messages behind them must get their turn
	return errMayBeWritten
}
