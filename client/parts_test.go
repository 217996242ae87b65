package client_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
)

// TestMaxFilters checks that ten filters are sent in three packets with one identifier, also after the server has lost
// the session, and that the caller gets one result.
func TestMaxFilters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, c, p := connectToFake(t, client.Options{MaxFilters: 4, MinBackoff: time.Millisecond}, packet.Connack{})
		var subs []client.Subscription
		for i := range 10 {
			subs = append(subs, client.Filter(fmt.Sprint("f", i), 1))
		}
		calls := 0
		done := make(chan error, 1)
		go func() {
			codes, err := c.Subscribe(context.Background(), func(*client.Received) { calls++ }, subs...)
			var s *client.SubscribeError
			if !errors.As(err, &s) || len(codes) != 10 || len(s.Filters) != 10 || !s.Codes[5].Failed() ||
				codes[4].Failed() || codes[9].Failed() {
				t.Errorf("%v, %v", codes, err)
			}
			done <- err
		}()
		answer := func(p *peer, refuse string) (all []string, id uint32) {
			for _, n := range []int{4, 4, 2} {
				if refuse == "" && n == 2 {
					n = 1 // f5 was refused
				}
				s := expect[*packet.Subscribe](p)
				codes := make([]packet.Reason, len(s.Filters))
				for i, x := range s.Filters {
					all = append(all, x.Filter)
					codes[i] = 1
					if x.Filter == refuse {
						codes[i] = packet.NotAuthorized
					}
				}
				if len(s.Filters) != n || (id != 0 && s.SubID != id) {
					t.Errorf("%d filters with identifier %d, want %d with %d", len(s.Filters), s.SubID, n, id)
				}
				id = s.SubID
				p.send(&packet.Suback{ID: s.ID, Codes: codes})
			}
			slices.Sort(all)
			return all, id
		}
		all, id := answer(p, "f5")
		<-done
		if len(slices.Compact(all)) != 10 {
			t.Errorf("it asked for %v", all)
		}
		p.sendMessage(client.Message{Topic: "f9"}, packet.PublishOpts{SubIDs: []uint32{id}})
		synctest.Wait()
		if calls != 1 {
			t.Errorf("the handler was called %d times", calls)
		}
		_ = p.c.Close()
		p, _ = f.accept(packet.Connack{})
		if all, _ = answer(p, ""); len(slices.Compact(all)) != 9 || slices.Contains(all, "f5") {
			t.Errorf("after a reconnect it asked for %v", all)
		}
		_ = c.Close()
	})
}
