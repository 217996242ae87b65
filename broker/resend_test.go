package broker

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/myelin-mqtt/myelin/packet"
)

// secrets is a ReadFilter that denies reading the topics below "secret" once it is closed.
type secrets struct {
	filters bool
	closed  atomic.Uint32
}

func (a *secrets) Epoch() uint32 { return a.closed.Load() }
func (a *secrets) Filters() bool { return a.filters }
func (a *secrets) Access(q *AccessRequest, _ func()) Decision {
	checked := q.Action == Receive || (q.Action == Subscribe && !a.filters)
	if checked && a.closed.Load() != 0 && strings.HasPrefix(q.Topic, "secret") {
		return Deny
	}
	return Allow
}

// TestResendObeysTheAccessRules checks that an unacknowledged message is not sent again to a client that may no longer
// read it. A QoS 2 handshake still ends, and an UNSUBSCRIBE takes no right away [MQTT-3.10.4-3].
func TestResendObeysTheAccessRules(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name             string
		filters, restart bool
	}{{"refuse", false, false}, {"filter", true, false}, {"refuse, restart", false, true}, {"filter, restart", true, true}} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			a := &secrets{filters: tt.filters}
			o := Options{SysInterval: -1, Authorizer: a, DataDir: t.TempDir()}
			r := start(t, o)
			s, _ := r.connect(durable("s"))
			p := r.client("p")
			var sent []*packet.Publish
			for i, m := range []packet.Message{{Topic: "secret/1", QoS: 1}, {Topic: "secret/2", QoS: 2}, {Topic: "left", QoS: 2}} {
				s.subscribe(m.Topic, 2)
				p.send(pub(m, uint16(i+1)))
				expect[*packet.Ack](p)
				sent = append(sent, expect[*packet.Publish](s))
			}
			s.send(&packet.Unsubscribe{ID: 1, Filters: []string{"left"}})
			expect[*packet.Unsuback](s)
			s.leave(r)
			a.closed.Store(1)
			if tt.restart {
				r.Close()
				r = start(t, o)
			}

			s, _ = r.connect(durable("s"))
			for range 2 {
				switch got := s.next().(type) {
				case *packet.Publish:
					if string(got.Topic()) != "left" {
						t.Fatalf("got %v, want only the topic left", got)
					}
				case *packet.Ack:
					if got.Kind != packet.PUBREL || got.ID != sent[1].ID {
						t.Fatalf("got %v, want the PUBREL for %d", got, sent[1].ID)
					}
					s.send(&packet.Ack{Kind: packet.PUBCOMP, ID: got.ID})
				}
			}
			s.quiet()
			if n := r.Stats().Dropped[DropDenied.String()]; n != 2 {
				t.Errorf("%d messages count as denied, want 2", n)
			}
			s.leave(r)
			s, _ = r.connect(durable("s"))
			if m := expect[*packet.Publish](s); string(m.Topic()) != "left" {
				t.Errorf("got %v, want the topic left", m)
			}
			s.quiet()
		})
	}
}

// TestResendWithPlainAuthorizer checks that a delivery is completed after an UNSUBSCRIBE [MQTT-3.10.4-3], unless the
// client has lost the right.
func TestResendWithPlainAuthorizer(t *testing.T) {
	t.Parallel()
	eachSite(t, []int{0, 1, 3}, func(t *testing.T, x *site) {
		a := new(rules)
		x.o.Authorizer = a
		x.start()
		s := x.connect(0, durable("s"))
		p := x.connect(1, durable("p"))
		for i, filter := range []string{"revoked/#", "left and denied", "left/#"} {
			s.subscribe(filter, 1)
			name := strings.TrimSuffix(filter, "/#")
			p.publishAcked(message(name, name, 1, uint16(i+1)))
			expect[*packet.Publish](s)
		}
		s.send(&packet.Unsubscribe{ID: 1, Filters: []string{"left and denied", "left/#"}})
		expect[*packet.Unsuback](s)
		x.drop(s)
		a.denyOnly("revoked/#", "left and denied")
		x.restart()
		x.connect(2, durable("s")).expectPayloads("left")
	})
}
