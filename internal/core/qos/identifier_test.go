package qos

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/myelin-mqtt/myelin/packet"
)

func TestAdvance(t *testing.T) {
	for _, c := range []struct {
		id   uint16
		n    uint64
		want uint16
	}{
		{0, 0, 0}, {0, 1, 1}, {7, 0, 7}, {7, 3, 10}, {65534, 1, 65535}, {65535, 1, 1}, {65535, 65535, 65535}, {0, 65536, 1},
		{5, 65535 << 30, 5},
	} {
		if got := Advance(c.id, c.n); got != c.want {
			t.Errorf("Advance(%d, %d) is %d, want %d", c.id, c.n, got, c.want)
		}
	}
}

// Messages bring identifiers in any order. Each is sent with its own, in the order of the calls, and waits while an
// older message has the same one. An acknowledgement finishes only the message that has its identifier.
func TestMessagesWithTheirOwnIdentifiers(t *testing.T) {
	m := message(t, "a", 1)
	rapid.Check(t, func(t *rapid.T) {
		s := Sender{Max: 6}
		var flying, waiting []Slot
		place := func(id uint16) int { return slices.IndexFunc(flying, func(x Slot) bool { return x.ID == id }) }
		sent := func(id uint16) {
			x := waiting[0]
			if (x.ID != 0 && id != x.ID) || place(id) >= 0 {
				t.Fatalf("a message with identifier %d is sent with %d, while %v are in flight", x.ID, id, flying)
			}
			x.ID = id
			flying = append(flying, x)
			waiting = waiting[1:]
		}
		anID := rapid.SampledFrom([]uint16{0, 1, 2, 3, 4, 5, 9, 30000, 65534, 65535})
		lsn := uint64(0)
		t.Repeat(map[string]func(*rapid.T){
			"send": func(t *rapid.T) {
				lsn++
				x := Slot{Msg: m, QoS: 1, LSN: lsn, ID: anID.Draw(t, "id")}
				waiting = append(waiting, x)
				if id := s.Send(x); id != 0 {
					sent(id)
				}
			},
			"acknowledge": func(t *rapid.T) {
				id := anID.Draw(t, "id")
				i := place(id)
				x, ok := s.Ack(packet.PUBACK, id)
				if ok != (i >= 0) || (ok && x.LSN != flying[i].LSN) {
					t.Fatalf("PUBACK %d finishes message %d (%v), while %v are in flight", id, x.LSN, ok, flying)
				}
				if ok {
					flying = slices.Delete(flying, i, i+1)
				}
				for id, _, ok := s.Next(); ok; id, _, ok = s.Next() {
					sent(id)
				}
				if len(waiting) > 0 && len(flying) < int(s.Max) && place(waiting[0].ID) < 0 {
					t.Fatalf("identifier %d waits, while %v are in flight", waiting[0].ID, flying)
				}
			},
			"reconnect": func(t *rapid.T) {
				s.Resume(s.Max, nil)
				for _, want := range flying {
					if id, x, _ := s.Next(); id != want.ID || x.LSN != want.LSN {
						t.Fatalf("message %d comes again with %d, want message %d with %d", x.LSN, id, want.LSN, want.ID)
					}
				}
			},
		})
	})
}
