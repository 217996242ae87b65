package storetest

import "github.com/myelin-mqtt/myelin/internal/core/store"

// testIdentifiers checks that packet identifiers keep counting up, even after the session was disconnected with an
// empty queue.
func testIdentifiers(k *kit) {
	var last uint16
	for range 3 {
		a := k.claim(store.ClaimRequest{ClientID: "a", Expiry: 100})
		k.must(k.message("t", 0), a.target())
		got := a.drain(0)
		if len(got) != 1 || got[0].ID != last+1 || got[0].Flags&store.Resend != 0 {
			k.Fatalf("got %+v, want a new message with identifier %d", got, last+1)
		}
		last = got[0].ID
		a.s.Ack(got[0].LSN)
		a.s.Detach(100, false, nil, 0)
	}
}
