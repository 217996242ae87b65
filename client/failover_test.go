package client_test

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
)

// TestReturnToEarlierServer subscribes on each of two servers, and returns to the first.
func TestReturnToEarlierServer(t *testing.T) {
	for _, x := range []struct {
		version packet.Version
		cluster bool
		renews  bool
	}{{packet.V5, false, true}, {packet.V5, true, true}, {packet.V311, false, true}, {packet.V311, true, false}} {
		synctest.Test(t, func(t *testing.T) {
			f := newFake(t)
			o := f.options(client.Options{Version: x.version, ClientID: "c", SessionExpiry: time.Hour})
			var working atomic.Value
			working.Store("127.0.0.1:1")
			dial := o.Dial
			o.Servers = []string{"tcp://127.0.0.1:1", "tcp://127.0.0.1:2"}
			o.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
				if address != working.Load() {
					return nil, errors.New("away")
				}
				return dial(ctx, network, address)
			}
			c, _ := dialInBackground(t, o)
			defer c.Close()
			p, _ := f.accept(packet.Connack{})
			grant := func(filter string, onlyNew bool) {
				s := expect[*packet.Subscribe](p)
				handling := s.Filters[0].Options >> packet.RetainHandlingShift
				if len(s.Filters) != 1 || s.Filters[0].Filter != filter || (handling == 1) != onlyNew {
					t.Errorf("%+v: got %v, want %s, with Retain Handling 1: %t", x, s, filter, onlyNew)
				}
				p.send(&packet.Suback{ID: s.ID, Codes: []packet.Reason{1}})
				synctest.Wait()
			}
			move := func(address string, present bool, lacking string) {
				working.Store(address)
				p.c.Close()
				p, _ = f.accept(packet.Connack{SessionPresent: present})
				if x.renews && lacking != "" {
					grant(lacking, present && x.version == packet.V5)
				}
				expect[*packet.Pingreq](p)
			}
			go c.Subscribe(t.Context(), func(*client.Received) {}, client.Filter("early", 1))
			grant("early", false)
			move("127.0.0.1:2", x.cluster, "early")
			go c.Subscribe(t.Context(), func(*client.Received) {}, client.Filter("late", 1))
			grant("late", false)
			move("127.0.0.1:1", true, "late")
			move("127.0.0.1:2", true, "")
		})
	}
}
