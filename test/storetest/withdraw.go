package storetest

import (
	"context"
	"fmt"
	"iter"
	"math"
	"slices"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// Waiting implements store.Withdrawer.
func (e *Engine) Waiting(clientID string, limit int) iter.Seq2[store.Waiting, store.ReadMessage] {
	return e.inner.Waiting(clientID, limit)
}

// Withdraw implements store.Withdrawer.
func (e *Engine) Withdraw(ctx context.Context, clientID string, positions []uint64) ([]store.Waiting, error) {
	return e.inner.Withdraw(ctx, clientID, positions)
}

// Unretain implements store.Withdrawer.
func (e *Engine) Unretain(ctx context.Context, messages []*packet.Publish) (int, error) {
	return e.inner.Unretain(ctx, messages)
}

// waiting returns the topics and the positions of the messages that wait for a client.
func (k *kit) waiting(id string) (names []string, positions []uint64) {
	for w, read := range k.e.Waiting(id, math.MaxInt) {
		m := read()
		if int64(w.Size) != store.MessageSize(m) {
			k.Errorf("%s has size %d, want %d", m.Topic(), w.Size, store.MessageSize(m))
		}
		names = append(names, string(m.Topic()))
		positions = append(positions, w.Position)
	}
	return names, positions
}

// withdraw withdraws messages, and checks that exactly those at the positions want are dropped.
func (k *kit) withdraw(id string, positions, want []uint64) {
	k.Helper()
	dropped, err := k.e.Withdraw(k.Context(), id, positions)
	var got []uint64
	for _, w := range dropped {
		got = append(got, w.Position)
	}
	slices.Sort(got)
	if err != nil || !slices.Equal(got, want) {
		k.Errorf("%s: Withdraw drops %v, %v, want %v", id, got, err, want)
	}
}

func testWithdraw(k *kit) {
	a := k.session("a")
	b := k.session("b")
	for i := range 5 {
		k.must(k.message(fmt.Sprint("t/", i), 0), a.target(), b.target())
	}
	_, at := k.waiting("a")
	var buf [1]store.Delivery
	for n, _ := a.s.Next(buf[:], 0); n == 0; n, _ = a.s.Next(buf[:], 0) {
		await(k, "Ready after the read", a.ready)
	}
	k.withdraw("a", []uint64{at[0], at[1], at[3]}, []uint64{at[1], at[3]}) // the first is on its way
	k.withdraw("a", at[3:4], nil)
	k.withdraw("nobody", at, nil)
	if names, left := k.waiting("a"); !slices.Equal(names, []string{"t/2", "t/4"}) || !slices.Equal(left, []uint64{at[2], at[4]}) {
		k.Errorf("%q wait at %v, want t/2 and t/4 at their places in %v", names, left, at)
	}
	a.s.Ack(buf[0].LSN)
	a.expect("the rest", 0, "t/2", "t/4")
	b.expect("another session", 0, "t/0", "t/1", "t/2", "t/3", "t/4")
	k.stats("delivered", store.Stats{Sessions: 2})
}

// testWithdrawMany leaves so many gaps that an engine repacks the queue. The positions must outlast that.
func testWithdrawMany(k *kit) {
	a := k.session("a")
	a.s.Detach(100, false, nil, 0)
	var last *call
	for range 300 {
		last = k.start(k.message("t", 0), store.Inbound{}, []store.Target{a.target()})
	}
	if err := await(k, "the completion of a Publish", last.c); err != nil {
		k.Fatal(err)
	}
	_, all := k.waiting("a")
	var gone, kept []uint64
	for i, position := range all {
		if i%10 == 0 {
			kept = append(kept, position)
		} else {
			gone = append(gone, position)
		}
	}
	k.withdraw("a", gone, gone)
	if _, left := k.waiting("a"); len(left) != 30 || !slices.Equal(left, kept) {
		k.Errorf("messages wait at %v, want 30 at %v", left, kept)
	}
	k.must(k.message("later", 0), a.target())
	k.withdraw("a", all, kept)
	k.session("a").expect("after all others were withdrawn", 0, "later")
}

// withdraw compares the waiting messages of a session with the model, and withdraws some of them.
func (m *model) withdraw(p *peer) {
	names, positions := m.k.waiting(p.id)
	if !slices.EqualFunc(names, p.queue, func(name string, w waiting) bool { return name == w.name }) {
		m.k.Errorf("%s: %q wait, want %v", p.id, names, p.queue)
		return
	}
	var gone []uint64
	var kept []waiting
	for i, w := range p.queue {
		if m.r.IntN(2) == 0 {
			gone = append(gone, positions[i])
		} else {
			kept = append(kept, w)
		}
	}
	m.k.withdraw(p.id, gone, gone)
	p.queue = kept
}
