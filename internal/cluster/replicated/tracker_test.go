package replicated

import (
	"errors"
	"fmt"
	"math"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// track publishes a tracked message to the topic t.
func (n *testNode) track(number uint64, m packet.Message) error {
	m.Topic = "t"
	r := tracked(number, m)
	result := make(chan error, 1)
	if _, err := n.Publish(r.msg, nil, store.Inbound{Tracking: r.tracking}, completion(func(err error) { result <- err }), 0); err != nil {
		return err
	}
	return n.wait(result)
}

func expectFates(number uint64, want string, nodes ...*testNode) {
	nodes[0].t.Helper()
	time.Sleep(2 * tick) // acknowledgements are not urgent
	for _, n := range nodes {
		n.must(n.SyncLedger(n.t.Context()))
		if got := fatesOf(n.Ledger(), number); got != want {
			n.t.Errorf("node %s, message %d:\n got %s\nwant %s", n.name, number, got, want)
		}
	}
}

// take returns the next queued message without acknowledging it.
func (c *testClient) take() store.Delivery {
	c.n.t.Helper()
	buf := make([]store.Delivery, 1)
	for range 3 {
		synctest.Wait() // for the readers
		if n, _ := c.Next(buf, uint32(c.e.now()/1000)); n == 1 {
			return buf[0]
		}
	}
	c.n.t.Fatal("no message is queued")
	return store.Delivery{}
}

func TestOutcomesOutlastTheFailureOfANode(t *testing.T) {
	withNodes(t, func(t *testing.T, a, b, c *testNode) {
		var signals atomic.Int32
		b.crash()
		b.tune = func(o *Options) { o.Outcomes = func() { signals.Add(1) } }
		b.must(b.start())
		done := a.subscriber("done")
		a.subscriber("open")
		b.must(b.track(1, text("command")))
		done.expect("command")
		b.must(b.track(2, packet.Message{}))
		synctest.Wait() // a node delivers only what it has applied
		a.SettleDirect(idOf(2), "done", outcome.Fate{State: outcome.Sent})
		expectFates(1, "done: acknowledged, open: waiting", a, b, c)
		if !a.PublishesOutcomes() || b.PublishesOutcomes() || signals.Load() > 0 {
			t.Errorf("b has got %d signals, but only a should publish outcomes", signals.Load())
		}

		a.crash()
		time.Sleep(2 * forwardLease * time.Millisecond)
		if !b.PublishesOutcomes() || signals.Load() != 1 {
			t.Errorf("b has got %d signals, want one for taking over", signals.Load())
		}
		time.Sleep(lease * time.Millisecond)
		expectFates(2, "done: sent, open: dropped broker failed uncertain", b, c)
		open := c.subscriber("open")
		d := open.take()
		if store.TrackedID(d.Msg) != idOf(1) {
			t.Errorf("the stored message has the note %x", d.Msg.Note())
		}
		open.Settle(d.LSN, outcome.Answer(packet.NotAuthorized))
		a.must(a.start())
		expectFates(1, "done: acknowledged, open: rejected", a, b, c)

		keys, _ := b.Ledger().Unpublished()
		b.must(b.MarkPublished(t.Context(), keys))
		for range 2 { // the rows, and then the heads
			c.must(c.SyncLedger(t.Context()))
			c.must(c.Prune(t.Context(), c.Ledger().Garbage(math.MaxInt64, math.MaxInt64)))
		}
		a.must(a.SyncLedger(t.Context()))
		if u := a.Ledger().Usage(); len(keys) != 4 || u != (outcome.Usage{}) {
			t.Errorf("%d outcomes were published, want 4, and %+v is left", len(keys), u)
		}
	})
}

func TestAMessageThatExpiresBeforeItsTurnIsNotAcknowledged(t *testing.T) {
	withNodes(t, func(t *testing.T, a, b, c *testNode) {
		s := a.subscriber("s")
		b.must(b.track(1, packet.Message{QoS: 1, Expiry: 1, HasExpiry: true}))
		time.Sleep(3 * time.Second)
		s.expect()
		expectFates(1, "s: dropped expired", a, b, c)
	})
}

func TestWithdrawingTrackedMessagesFromAllNodes(t *testing.T) {
	withNodes(t, func(t *testing.T, a, b, c *testNode) {
		a.subscriber("away").Detach(3600, false, nil, 0)
		here := a.subscriber("here")
		there := b.subscriber("there")
		busy := b.subscriber("busy")
		c.subscriber("lost")
		a.must(a.track(1, text("withdrawn")))
		a.must(a.track(2, text("stays")))
		busy.take()
		expect := func(dryRun bool, want outcome.Withdrawal) {
			t.Helper()
			if got, err := a.WithdrawTracked(t.Context(), []outcome.ID{idOf(1)}, dryRun); got != want || err != nil {
				t.Errorf("got %+v, %v; want %+v", got, err, want)
			}
		}
		expect(true, outcome.Withdrawal{Count: 4, Underway: 1})
		expectFates(1, "away: waiting, busy: waiting, here: waiting, lost: waiting, there: waiting", a)
		c.crash()
		expect(false, outcome.Withdrawal{Count: 4, Uncertain: 1, Underway: 1})
		c.must(c.start())
		expectFates(1, "away: dropped withdrawn, busy: waiting, here: dropped withdrawn, lost: dropped withdrawn uncertain, "+
			"there: dropped withdrawn", a, b, c)
		for _, s := range []*testClient{here, there, c.subscriber("away"), c.subscriber("lost")} {
			s.expect("stays")
		}
	})
}

func TestUnretainSparesANewerMessage(t *testing.T) {
	withNodes(t, func(t *testing.T, a, b, c *testNode) {
		retain := func(number uint64) *packet.Publish {
			a.must(a.track(number, packet.Message{QoS: 1, Retain: true, Payload: []byte("x")}))
			return a.RetainedMessage("t")
		}
		older := retain(1)
		newer := retain(2)
		for want, m := range []*packet.Publish{older, newer} {
			got, err := a.Unretain(t.Context(), []*packet.Publish{m})
			synctest.Wait()
			if kept := b.RetainedMessage("t") != nil; got != want || err != nil || kept != (want == 0) {
				t.Errorf("%d are deleted, want %d; error %v, still retained: %t", got, want, err, kept)
			}
		}
	})
}

func TestAFullDiskRefusesTrackedMessagesAndStillAnswers(t *testing.T) {
	withNodes(t, func(t *testing.T, a, b, c *testNode) {
		s := a.subscriber("s")
		a.must(a.track(1, text("command")))
		a.leave(200)
		if err := a.track(2, packet.Message{}); !errors.Is(err, store.ErrFull) {
			t.Errorf("got %v, want %v", err, store.ErrFull)
		}
		s.expect("command")
		expectFates(1, "s: acknowledged", a)
		expectFates(2, "", a)
	})
}

func TestAnOvertakenMessageIsDropped(t *testing.T) {
	withNodes(t, func(t *testing.T, a, b, c *testNode) {
		b.subscriber("late")
		c.subscriber("prompt")
		b.delivered.turn.Lock()
		put(&b.delivered.early, a.name, early{math.MaxInt64, map[string]bool{"t": true}})
		b.delivered.turn.Unlock()
		a.must(a.track(1, packet.Message{}))
		expectFates(1, "late: dropped overload, prompt: waiting", a)
	})
}

// appendLog is a network that keeps the blocks of its node.
type appendLog struct {
	Network
	blocks chan []byte
}

func (n appendLog) Append(block []byte) {
	n.blocks <- block
	n.Network.Append(block)
}

// expectFormat14 fails unless the records that a node has written are as format 14 has them.
func (n appendLog) expectFormat14(t *testing.T) {
	t.Helper()
	for len(n.blocks) > 0 {
		_, records, _ := decodeBlock(<-n.blocks)
		for all := reader(records); len(all.b) > 0; {
			var r record
			reader(all.bytes(nil)).record(&r)
			if r.kind > kindWithdraw || r.tracking != nil || r.isOutcome || r.fate != (outcome.Fate{}) {
				t.Errorf("a record needs format 15: %+v", r)
			}
		}
	}
}

func TestNothingIsTrackedUntilTheFormatRises(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, c := nodesInFormat(t, format14)
		log := appendLog{blocks: make(chan []byte, 1000)}
		a.wrap = func(n Network) Network { return appendLog{n, log.blocks} }
		c.wrap = func(n Network) Network { return lastRelease{n} }
		for _, n := range []*testNode{a, b, c} {
			n.must(n.start())
		}
		s := a.subscriber("s")
		rejectOne := func(from store.Inbound) {
			a.must(a.wait(a.begin(text("untracked"), from)))
			s.Settle(s.take().LSN, outcome.Answer(packet.NotAuthorized))
			time.Sleep(3 * askPeriod)
		}
		rejectOne(store.Inbound{Outcome: true})
		a.SettleDirect(idOf(1), "s", outcome.Answer(0))
		a.must(a.SyncLedger(t.Context()))
		if err := a.track(1, text("command")); err != store.ErrCannotTrack || a.CanTrack() || a.PublishesOutcomes() {
			t.Errorf("got %v, want %v", err, store.ErrCannotTrack)
		}
		log.expectFormat14(t)

		c.crash()
		c.wrap = nil
		c.must(c.start())
		a.expectFormat("after the upgrade", format)
		b.must(b.track(1, text("command")))
		s.expect("command")
		expectFates(1, "s: acknowledged", b, c)
		rejectOne(store.Inbound{})
		log.expectFormat14(t) // neither an acknowledgement nor an untracked message needs more
	})
}

func TestHistoriesAreNoSubscribers(t *testing.T) {
	withNodes(t, func(t *testing.T, a, b, c *testNode) {
		history := a.subscriber(store.HistoryOf(a.name))
		if err := b.try(text("recorded")); err != store.ErrUnmatched {
			t.Errorf("got %v, want %v", err, store.ErrUnmatched)
		}
		c.subscriber("s")
		b.publish(text("delivered"))
		history.expect("recorded", "delivered")
	})
}

func TestAQueryAndAWithdrawalIncludePendingBroadcasts(t *testing.T) {
	const devices = 50
	withNodes(t, func(t *testing.T, a, b, c *testNode) {
		for i := range devices {
			a.subscriber(fmt.Sprint(i)).Detach(3600, false, nil, 0)
		}
		synctest.Wait()
		for _, n := range []*testNode{a, b, c} {
			n.mu.Lock()
			n.state.Load().bounds = bounds{stepWork: 16, smallStep: 1, broadcastFrom: 2}
			n.mu.Unlock()
		}
		a.must(a.track(1, text("counted")))
		b.must(b.SyncLedger(t.Context()))
		if got := b.Ledger().Query(outcome.Query{}).Counts.Waiting; got != devices {
			t.Errorf("%d rows wait, want %d", got, devices)
		}
		a.must(a.track(2, text("withdrawn")))
		if got, err := c.WithdrawTracked(t.Context(), []outcome.ID{idOf(1), idOf(2)}, false); got.Count != 2*devices || err != nil {
			t.Errorf("got %+v, %v; want %d rows", got, err, 2*devices)
		}
	})
}
