package sink

import (
	"bytes"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/budget"
	"github.com/myelin-mqtt/myelin/internal/base/sparkplug"
	"github.com/myelin-mqtt/myelin/internal/forward"
)

// A sink learns the aliases of Sparkplug from the births in its queue. After a restart it has the last birth, which the
// broker retains. But devices send a new one when they reconnect, so messages that have waited need an earlier one.
// For these the sink keeps memos, whose key is the topic of a birth and the place in the queue from which it holds.

const (
	// maxLearned limits births.learned. What it forgets is recalled again.
	maxLearned = 10_000
	// maxMemos limits the memos about one node or device.
	maxMemos = 16
)

// births is what a sink knows of aliases. Only broker is used outside its worker.
type births struct {
	table   *sparkplug.Table
	learned map[string]lesson // by the topic of a birth
	broker  atomic.Pointer[broker.Broker]
	queue   *forward.Queue
	work    context.Context // ends with the worker
	// wasFull says that the queue was nearly full when the worker began. Drops before a restart are not counted.
	wasFull bool
}

// lesson says that the table has the birth that held at a time, and at a place in the queue.
type lesson struct {
	at    time.Time
	place string

	compared time.Time // when the broker got the copy that the birth was last compared with
	changed  bool      // that copy has other aliases
}

// placeOf returns a mark as a text that sorts in the order of the queue.
func placeOf(m forward.Mark) string { return fmt.Sprintf("%015d-%020d", m.Millis, m.Position) }

func birthOf(m forward.Memo) string { return strings.TrimSuffix(m.Key, "/"+path.Base(m.Key)) }

// begin forgets the births, because the queue may repeat messages from before them. It also removes the memos about
// those whose copy an operator has cleared.
func (b *births) begin(ctx context.Context, q *forward.Queue) {
	b.table = &sparkplug.Table{MaxBytes: int(budget.OfProgram().Share(sparkplug.MaxTable))}
	b.learned = map[string]lesson{}
	b.queue = q
	b.work = ctx
	b.broker.Store(q.Broker)
	status := q.Status()
	b.wasFull = status.BacklogBytes > status.MaxQueued/10*9
	b.forget(slices.DeleteFunc(q.Memos("#"), func(m forward.Memo) bool { return b.hasCopy(birthOf(m)) }))
}

// follow teaches the table the birth that holds for the next message of the queue. That birth need not have reached
// this worker: a full queue may have dropped it, or an earlier worker has taken it. It returns false if the
// table may have the wrong one.
func (b *births) follow(t sparkplug.Topic, m *forward.Message) bool {
	birth := t.Birth()
	switch {
	case t.IsBirth():
		_, _ = b.table.Decode(m.Topic, m.Payload) // the write reports its error
	case !b.recall(b.table, m, b.learned[birth].at):
		b.recallMemo(birth, m.Mark)
		return !b.mayHaveMissed(birth)
	}
	b.learn(birth, lesson{at: m.Time, place: placeOf(m.Mark)})
	b.remember(birth, m.Mark)
	return true
}

// mayHaveMissed reports whether the aliases may have changed with a birth that the queue has dropped. That is so if it
// has dropped any message since the birth in the table, and the broker's copy has other aliases than that birth.
func (b *births) mayHaveMissed(birth string) bool {
	known := b.learned[birth]
	if !b.wasFull && !b.queue.DroppedAt().After(known.at) {
		return false
	}
	_ = b.queue.Broker.Retained(sparkplug.Certificates+birth, "", func(info broker.RetainedInfo) bool { // a name is a valid filter
		if !info.Since.Equal(known.compared) {
			var latest sparkplug.Table
			_, _ = latest.Decode(birth, info.Message().Payload) // an invalid birth has no aliases
			known.compared = info.Since
			known.changed = !bytes.Equal(latest.Export(birth), b.table.Export(birth))
			b.learn(birth, known)
		}
		return false
	})
	return known.changed
}

func (b *births) learn(birth string, l lesson) {
	if len(b.learned) == maxLearned {
		clear(b.learned)
	}
	b.learned[birth] = l
}

// recall teaches a table the birth that the broker retains, if it came after a time and before a message.
func (b *births) recall(table *sparkplug.Table, m *forward.Message, after time.Time) (found bool) {
	t, _ := sparkplug.ParseTopic(m.Topic)
	from := b.broker.Load()
	if from == nil || t.IsBirth() {
		return false
	}
	_ = from.Retained(sparkplug.Certificates+t.Birth(), "", func(info broker.RetainedInfo) bool { // a name is a valid filter
		if info.Since.After(after) {
			birth := sparkplug.Arrival{Payload: info.Message().Payload, At: info.Since}
			found = table.LearnCopy(t, birth, sparkplug.Arrival{Payload: m.Payload, At: m.Time})
		}
		return false
	})
	return found
}

// hasCopy reports whether the broker retains a birth. Otherwise nothing would show that the sink has missed one, so its
// memos could be outdated.
func (b *births) hasCopy(birth string) bool {
	return b.queue.Broker.RetainedLevel(sparkplug.Certificates+birth).Message != nil
}

// holding returns the index of the memo that holds at a place, or -1.
func holding(all []forward.Memo, place string) int {
	i := len(all) - 1
	for i >= 0 && path.Base(all[i].Key) > place {
		i--
	}
	return i
}

// recallMemo teaches the table the memo that holds at a mark, unless the table has that birth or a later one.
func (b *births) recallMemo(birth string, at forward.Mark) {
	all := b.queue.Memos(birth + "/+")
	i := holding(all, placeOf(at))
	if i < 0 {
		return
	}
	known := b.learned[birth]
	place := path.Base(all[i].Key)
	if (place > known.place || !b.table.Knows(birth)) && b.hasCopy(birth) {
		b.table.Import(birth, all[i].Value())
		b.learn(birth, lesson{at: known.at, place: place})
	}
}

// remember stores what the table knows of a birth from a mark on, if that has changed. It removes the memos that no
// waiting message needs. If it cannot store the new one, it removes all, because they would give wrong names.
func (b *births) remember(birth string, from forward.Mark) {
	q := b.queue
	place := placeOf(from)
	all := q.Memos(birth + "/+")
	outdated := len(all)
	if from.Millis != 0 && b.hasCopy(birth) {
		now := b.table.Export(birth)
		if i := holding(all, place); i >= 0 && bytes.Equal(all[i].Value(), now) {
			return
		}
		err := q.AddMemo(b.work, birth+"/"+place, now)
		if err == nil {
			oldest := placeOf(forward.Mark{Millis: max(q.Status().Oldest.Add(-time.Second).UnixMilli(), 0)})
			outdated = max(holding(all, oldest), len(all)+1-maxMemos, 0)
		}
	}
	b.forget(all[:outdated])
}

// forget removes memos, unless the worker has ended. Then the birth stays in the queue for the next one.
func (b *births) forget(some []forward.Memo) {
	if len(some) == 0 || b.work.Err() != nil {
		return
	}
	err := b.queue.RemoveMemos(b.work, some)
	if err != nil {
		b.queue.Trouble(fmt.Errorf("forget the earlier births of a Sparkplug node: %w", err))
	}
}
