package disk

import (
	"math"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/storetest"
)

// positionsOf returns the positions of the messages that wait for the client "pump".
func positionsOf(e *Engine) (all []uint64) {
	for w := range e.Waiting("pump", math.MaxInt) {
		all = append(all, w.Position)
	}
	return all
}

// withdrawAndCommit withdraws messages from the client "pump". Without positions, it only commits.
func withdrawAndCommit(t *testing.T, e *Engine, positions ...uint64) {
	t.Helper()
	if dropped, err := e.Withdraw(t.Context(), "pump", positions); err != nil || len(dropped) != len(positions) {
		t.Fatalf("%d messages are withdrawn, %v; want %d", len(dropped), err, len(positions))
	}
}

// recordsOf returns the number and the size of the records with a prefix.
func recordsOf(t *testing.T, e *Engine, prefix byte) (n, bytes int) {
	t.Helper()
	if err := e.scan(prefix, func(_, v []byte) error {
		n++
		bytes += len(v)
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	return n, bytes
}

// skipNumbers commits the open group, and lets other sessions use some message numbers.
func skipNumbers(t *testing.T, e *Engine, n int) {
	withdrawAndCommit(t, e)
	e.mu.Lock()
	defer e.mu.Unlock()
	e.lsn += uint64(n)
	e.open.first += uint64(n)
}

func TestExpiredMessagesDisplaceNoLiveOnes(t *testing.T) {
	const general, orders = 10, 600
	for name, c := range map[string]struct {
		limits session.Limits
		quota  session.Quota
	}{
		"quota":       {session.Limits{Messages: general, Growth: session.Growth{Messages: true}}, session.Quota{Messages: 1000}},
		"total limit": {session.Limits{Messages: general, Growth: session.Growth{Messages: true}, TotalMessages: 4000}, session.Quota{}},
	} {
		var now atomic.Uint32
		now.Store(1000)
		e, err := Open(Options{Dir: "data", FS: vfs.NewMem(), MemTableBytes: smallLogs, Now: now.Load, Limits: c.limits})
		if err != nil {
			t.Fatal(err)
		}
		s := claim(t, e, store.ClaimRequest{ClientID: "pump", Expiry: 100_000}).s
		s.SetQuota(c.quota)
		s.Detach(100_000, false, nil, 0)
		e.mu.Lock()
		s.(*queue).detached = now.Load()
		e.mu.Unlock()
		now.Store(2000) // the grace is over
		for range orders {
			e.send(t, message(t, "order", "x", 1, false), store.Target{To: s, QoS: 1})
		}
		want := positionsOf(e)
		for range 10 {
			fleeting, err := packet.NewPublish(&packet.Message{Topic: "position", QoS: 1, Expiry: 1, HasExpiry: true}, now.Load())
			if err != nil {
				t.Fatal(err)
			}
			for range 200 {
				e.send(t, fleeting, store.Target{To: s, QoS: 1})
			}
			now.Add(2)
		}
		e.DropExpired()
		if got := positionsOf(e); len(want) != orders || !slices.Equal(got, want) {
			t.Errorf("%s: %d messages wait, want the %d orders", name, len(got), orders)
		}
		shut(e)
	}
}

// The cursor is written whenever a message finishes, so it must not list the gaps. Format 6 had them there.
func TestGapsStayOutOfTheCursor(t *testing.T) {
	for _, inFormat6 := range []bool{false, true} {
		o := Options{Dir: "data", FS: vfs.NewMem(), MemTableBytes: smallLogs}
		e := open(t, o, storetest.Limits{})
		s := claim(t, e, store.ClaimRequest{ClientID: "pump", Expiry: 100}).s
		m := message(t, "t", "x", 1, false)
		for range 2*gapPage + 1 {
			e.send(t, m, store.Target{To: s, QoS: 1})
		}
		all := positionsOf(e)
		var gone, want []uint64
		cursor := []byte{0}
		for pair := range slices.Chunk(all[:2*gapPage], 2) {
			cursor = append(cursor, 2, 0)
			want = append(want, pair[0])
			gone = append(gone, pair[1])
		}
		want = append(want, all[2*gapPage])
		if inFormat6 {
			withdrawAndCommit(t, e)
			if err := e.db.Set(sidKey('a', s.(*queue).sid), cursor, pebble.Sync); err != nil {
				t.Fatal(err)
			}
		} else {
			withdrawAndCommit(t, e, gone...)
		}
		for range 2 {
			shut(e)
			e = open(t, o, storetest.Limits{})
			if got := positionsOf(e); !slices.Equal(got, want) {
				t.Fatalf("format 6: %v: %d messages wait, want %d", inFormat6, len(got), len(want))
			}
			withdrawAndCommit(t, e, want[0])
			want = want[1:]
			if _, size := recordsOf(t, e, 'a'); size > 2 {
				t.Errorf("format 6: %v: the cursor has %d bytes, want at most 2", inFormat6, size)
			}
		}
		withdrawAndCommit(t, e, want...)
		if n, _ := recordsOf(t, e, 'g'); n != 0 {
			t.Errorf("format 6: %v: an empty queue has %d records of gaps", inFormat6, n)
		}
		shut(e)
	}
}

func TestNeighboringGapsShareARecord(t *testing.T) {
	e := open(t, Options{Dir: "data", FS: vfs.NewMem(), MemTableBytes: smallLogs}, storetest.Limits{})
	defer shut(e)
	s := claim(t, e, store.ClaimRequest{ClientID: "pump", Expiry: 100}).s
	m := message(t, "t", "x", 1, false)
	e.send(t, m, store.Target{To: s, QoS: 1})
	for range 10 {
		skipNumbers(t, e, gapPage)
		e.send(t, m, store.Target{To: s, QoS: 1})
		withdrawAndCommit(t, e, positionsOf(e)[1])
	}
	if n, _ := recordsOf(t, e, 'g'); n != 1 {
		t.Errorf("one gap has %d records", n)
	}
	must(t, func(c store.Completer) (bool, error) {
		_, done := s.End(c, 0)
		return done, nil
	})
	if n, _ := recordsOf(t, e, 'g'); n != 0 {
		t.Errorf("an ended session has %d records of gaps", n)
	}
}

// TestGapsAfterRestarts publishes, delivers and withdraws at random, and compares what is unfinished with a model.
func TestGapsAfterRestarts(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	o := Options{Dir: "data", FS: vfs.NewMem(), MemTableBytes: smallLogs}
	m := message(t, "t", "x", 1, false)
	var want []uint64
	for round := range 15 {
		e := open(t, o, storetest.Limits{})
		if got := positionsOf(e); !slices.Equal(got, want) {
			t.Fatalf("round %d: %v wait, want %v", round, got, want)
		}
		s := claim(t, e, store.ClaimRequest{ClientID: "pump", Expiry: 100}).s
		finish := func(lsn uint64) { want = slices.DeleteFunc(want, func(x uint64) bool { return x == lsn }) }
		for range 60 {
			waiting := positionsOf(e)
			switch do := r.IntN(20); {
			case do < 9 || len(waiting) == 0:
				e.send(t, m, store.Target{To: s, QoS: 1})
				want = append(want, s.Tail()-1)
			case do < 12:
				skipNumbers(t, e, r.IntN(gapPage))
			case do < 17:
				lsn := waiting[r.IntN(len(waiting))]
				withdrawAndCommit(t, e, lsn)
				finish(lsn)
			default:
				var buf [1]store.Delivery
				if n, _ := next(s, buf[:], 0); n == 1 && do > 17 {
					s.Ack(buf[0].LSN)
					finish(buf[0].LSN)
				}
			}
		}
		shut(e)
		v, err := OpenView(o.Dir, o.FS)
		if err != nil {
			t.Fatal(err)
		}
		var viewed Holder
		if err := v.Holders(t.Context(), func(h Holder) { viewed = h }); err != nil || viewed.Messages != len(want) {
			t.Errorf("round %d: a view has %d messages, %v; want %d", round, viewed.Messages, err, len(want))
		}
		if err := v.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
