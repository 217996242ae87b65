package check

import (
	"bytes"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/faulty"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// TestBroken checks that each check finds and describes its fault.
func TestBroken(t *testing.T) {
	t.Parallel()
	_, address := startBroker(t, broker.Options{MaxPacketSize: 300 << 10, MaxConnectSize: 128 << 10})
	// They wait more than they compute.
	var wg sync.WaitGroup
	defer wg.Wait()
	room := make(chan struct{}, 16)
	for _, x := range []struct {
		check, says string
		fault       faulty.Fault
	}{
		{"version-unknown", "accepted", faulty.On(false, packet.CONNECT, func(_ *faulty.Wire, b []byte) [][]byte {
			b[8] = 5
			return [][]byte{b}
		})},
		{"ping", "PINGRESP did not arrive", faulty.Lose(true, packet.PINGRESP)},
		{"keep-alive", "is still open", faulty.OnConnect(func(k *packet.Connect) { k.KeepAlive = 600 })},
		{"client-id-empty", "no Assigned Client Identifier", faulty.OnConnack(func(k *packet.Connack) { k.AssignedClientID = "" })},
		{"takeover", "not DISCONNECT Session taken over", faulty.Lose(true, packet.DISCONNECT)},

		{"qos-1", "PUBACK did not arrive", faulty.Lose(true, packet.PUBACK)},
		{"qos-2", "PUBCOMP did not arrive", faulty.Lose(true, packet.PUBCOMP)},
		{"qos-0", `payload "round 0!"`, faulty.OnMessage(func(m *packet.Message) { m.Payload = append(m.Payload, '!') })},
		{
			"qos-granted", "QoS 2 arrives",
			faulty.OnSubscribe(func(_ *packet.Subscribe, f *packet.Subscription) { f.Options = f.Options&^3 | 2 }),
		},
		{"exactly-once", "arrived twice", faulty.On(true, packet.PUBLISH, func(_ *faulty.Wire, b []byte) [][]byte {
			var p packet.Publish
			if p.Parse(b, 2, packet.V5) != nil {
				return [][]byte{b}
			}
			again := packet.AppendPublish(nil, &p, packet.V5, packet.PublishOpts{QoS: 2, ID: p.ID + 1000})
			return [][]byte{b, again}
		})},
		{"order", "arrived instead of", faulty.On(true, packet.PUBLISH, func(w *faulty.Wire, b []byte) [][]byte {
			w.Count++
			if w.Count == 5 {
				w.Held = b
				return nil
			}
			out := [][]byte{b}
			if w.Held != nil {
				out = [][]byte{b, w.Held}
				w.Held = nil
			}
			return out
		})},
		{"utf-8", "where", faulty.OnMessage(func(m *packet.Message) {
			m.Topic = strings.ReplaceAll(m.Topic, "e\u0301", "\u00e9")
		})},
		{"properties", "user properties", faulty.OnMessage(func(m *packet.Message) {
			slices.SortStableFunc(m.User, func(a, b packet.UserProperty) int { return strings.Compare(a.Key, b.Key) })
		})},
		{"request-response", "Correlation Data", faulty.OnMessage(func(m *packet.Message) { m.Correlation = []byte("8") })},
		{"message-expiry", "is 100 s after a wait", faulty.OnMessage(func(m *packet.Message) { m.Expiry = 100 })},
		{"topic-alias-server", "the client allows 0", faulty.OnConnect(func(k *packet.Connect) { k.AliasMax = 5 })},

		{"retained", "RETAIN is not set", faulty.Flip(true, packet.PUBLISH, func(b byte) byte { return b &^ 1 })},
		{
			"retain-handling", "subscription there",
			faulty.OnSubscribe(func(_ *packet.Subscribe, f *packet.Subscription) { f.Options &= 0xF }),
		},
		{
			"retain-as-published", "RETAIN false arrives",
			faulty.OnSubscribe(func(_ *packet.Subscribe, f *packet.Subscription) { f.Options &^= packet.RetainAsPublished }),
		},

		{"wildcard-plus", "received a message on", faulty.OnSubscribe(func(_ *packet.Subscribe, f *packet.Subscription) {
			f.Filter = strings.ReplaceAll(f.Filter, "+/b", "#")
		})},
		{"wildcard-hash", "did not arrive", faulty.OnSubscribe(func(_ *packet.Subscribe, f *packet.Subscription) {
			f.Filter = strings.ReplaceAll(f.Filter, "a/#", "a/+")
		})},
		{"dollar-topics", "on \"$myelin-check/", faulty.OnSubscribe(func(_ *packet.Subscribe, f *packet.Subscription) {
			f.Filter = strings.ReplaceAll(f.Filter, "+/", "$myelin-check/")
		})},
		{
			"overlap", "where a subscription has 2",
			faulty.OnSubscribe(func(_ *packet.Subscribe, f *packet.Subscription) { f.Options &^= 3 }),
		},
		{"unsubscribe", "UNSUBACK", faulty.Edit(false, func(_ *faulty.Wire, p packet.Packet) packet.Packet {
			if u, ok := p.(*packet.Unsubscribe); ok {
				u.Filters[0] = "other"
			}
			return p
		})},
		{"no-local", `"own"`, faulty.OnSubscribe(func(_ *packet.Subscribe, f *packet.Subscription) { f.Options &^= packet.NoLocal })},
		{"identifiers", "identifiers [] in 1", faulty.OnSubscribe(func(s *packet.Subscribe, _ *packet.Subscription) { s.SubID = 0 })},
		{"shared", "should receive 40", faulty.OnSubscribe(func(_ *packet.Subscribe, f *packet.Subscription) {
			if name, ok := strings.CutPrefix(f.Filter, "$share/"); ok {
				_, f.Filter, _ = strings.Cut(name, "/")
			}
		})},

		{"session-resume", "no session present", faulty.OnConnack(func(k *packet.Connack) { k.SessionPresent = false })},
		{"session-resend", "without DUP", faulty.Flip(true, packet.PUBLISH, func(b byte) byte { return b &^ 8 })},
		{"session-release", "PUBREL did not arrive", func(w *faulty.Wire, fromServer bool, b []byte) [][]byte {
			present := fromServer && packet.FrameType(b) == packet.CONNACK && b[2]&1 == 1
			if w.Back = w.Back || present; w.Back && fromServer && packet.FrameType(b) == packet.PUBREL {
				return nil
			}
			return [][]byte{b}
		}},
		{"session-receive", "arrived twice", func(w *faulty.Wire, fromServer bool, b []byte) [][]byte {
			// The message is different after the reconnect.
			present := fromServer && packet.FrameType(b) == packet.CONNACK && b[2]&1 == 1
			if w.Back = w.Back || present; w.Back && !fromServer && packet.FrameType(b) == packet.PUBLISH {
				var p packet.Publish
				if p.Parse(b, 2, packet.V5) != nil {
					return [][]byte{b}
				}
				return [][]byte{packet.AppendAck(nil, packet.PUBREL, packet.V5, p.ID, 0), b}
			}
			return [][]byte{b}
		}},
		{"session-end", "session present", faulty.OnConnect(func(k *packet.Connect) { k.SessionExpiry = 300 })},
		{"clean-start", "session present", faulty.OnConnect(func(k *packet.Connect) { k.CleanStart = false })},

		{"will", "did not arrive", faulty.OnConnect(func(k *packet.Connect) { k.Will = nil })},
		{"will-discarded", "arrived after a DISCONNECT", faulty.Lose(false, packet.DISCONNECT)},
		{"will-retained", "did not arrive", faulty.OnConnect(func(k *packet.Connect) {
			if k.Will != nil {
				k.Will.Retain = false
			}
		})},
		{"will-delay", "the will arrived", faulty.OnConnect(func(k *packet.Connect) {
			if k.Will != nil {
				k.Will.Delay = 0
			}
		})},

		{"payload", "CONNACK has no Maximum Packet Size", faulty.OnConnack(func(k *packet.Connack) { k.MaxPacket = nil })},
		{"packet-size-server", "is still open", faulty.OnConnack(func(k *packet.Connack) { k.MaxPacket = new(uint32(100 << 10)) })},
		{"packet-size", `"long`, faulty.OnConnect(func(k *packet.Connect) { k.MaxPacket = 0 })},
		{"receive-maximum", "more than Receive Maximum 3", faulty.OnConnect(func(k *packet.Connect) { k.ReceiveMax = 0 })},
		{
			"receive-maximum-server", "after the PUBREC of 1024 in flight of 1025",
			faulty.OnConnack(func(k *packet.Connack) { k.ReceiveMax = new(uint16(1025)) }),
		},
		{"alias-maximum", "closed the connection", faulty.OnConnack(func(k *packet.Connack) { k.AliasMax = new(uint16(65)) })},
		{"maximum-qos", "is still open", faulty.OnConnack(func(k *packet.Connack) { k.MaxQoS = new(packet.QoS(1)) })},
		{"retain-unavailable", "is still open", faulty.OnConnack(func(k *packet.Connack) { k.RetainAvailable = new(false) })},

		{"second-connect", "is still open", faulty.On(false, packet.CONNECT, func(w *faulty.Wire, b []byte) [][]byte {
			w.Count++
			if w.Count > 1 {
				return nil
			}
			return [][]byte{b}
		})},
		{"unknown-alias", "is still open", faulty.On(false, packet.PUBLISH, func(_ *faulty.Wire, b []byte) [][]byte {
			if bytes.Contains(b, []byte("payload")) {
				return nil
			}
			return [][]byte{b}
		})},
		{"connack", "violated the protocol", faulty.On(true, packet.CONNACK, func(_ *faulty.Wire, b []byte) [][]byte {
			b[2] |= 2
			return [][]byte{b}
		})},
	} {
		wg.Go(func() {
			room <- struct{}{}
			defer func() { <-room }()
			o := options(t, faulty.Server(t, address, x.fault), x.check)
			o.Patience = time.Second
			if x.check == "connack" {
				// The fault is in every CONNACK, and ends the run.
				o.Patience = wait.Patience
				if _, err := Run(t.Context(), o, nil); err == nil || !strings.Contains(err.Error(), x.says) {
					t.Errorf("%s: got %v, want %q", x.check, err, x.says)
				}
				return
			}
			found := func() (f Finding, ok bool) {
				began := time.Now()
				r, err := Run(t.Context(), o, nil)
				if err != nil {
					return Finding{Detail: err.Error(), Took: time.Since(began)}, false
				}
				f = r.Findings[slices.IndexFunc(r.Findings, func(f Finding) bool { return f.Name == x.check })]
				return f, f.Status == Broken && strings.Contains(f.Detail, x.says) && len(f.Packets) > 0
			}
			f, ok := found()
			for !ok && mayBeLate(f, o) && o.Patience < 15*time.Second {
				o.Patience *= 4
				o.Quiet *= 6 // a message that must not come may be late, too
				f, ok = found()
			}
			if !ok {
				t.Errorf("%s: got %s: %s; want broken: %s", x.check, f.Status, f.Detail, x.says)
			}
		})
	}
}

// mayBeLate reports whether a check has used up a time limit, so that a late packet can explain a wrong finding.
// A check overlooks a forbidden packet that comes after Quiet, and misses an answer that comes after Patience.
func mayBeLate(f Finding, o Options) bool {
	if f.Status == Kept {
		return f.Took >= o.Quiet
	}
	return f.Took >= o.Patience
}
