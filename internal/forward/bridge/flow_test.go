package bridge

import (
	"context"
	"io"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/packet"
)

// newFlows returns flows without connections.
func newFlows(t *testing.T, cluster packet.Connack) (out, in *flow) {
	l := newSite(t, broker.Options{}).idleLeaf(Leaf{In: []string{"#"}})
	local := &peer{version: packet.V5}
	remote := &peer{version: packet.V5}
	check(t, local.accept(&packet.Connack{}))
	check(t, remote.accept(&cluster))
	return l.newFlow(t.Context(), Out, local, remote), l.newFlow(t.Context(), In, remote, local)
}

// idleLeaf returns a leaf with its queue, whose worker does nothing.
func (s site) idleLeaf(o Leaf) *Link {
	l := o.Link(s.environment())
	spec := l.Spec()
	spec.Work = func(ctx context.Context, _ *forward.Queue) error { <-ctx.Done(); return nil }
	set, err := s.apply(spec)
	check(s.t, err)
	l.q, err = set.Queue(leafName)
	check(s.t, err)
	return l
}

func feed(b string, sends, receives *flow) error {
	packets, _, err := parse([]byte(b), packet.V5, 0)
	defer receives.advance()
	return dispatch(batch{packets, err}, sends, receives)
}

func TestABrokerWithoutQoS2AndRetainedMessages(t *testing.T) {
	out, in := newFlows(t, packet.Connack{MaxQoS: new(packet.QoS(1)), RetainAvailable: new(false)})
	check(t, feed("\x35\x06\x00\x01t\x00\x07\x00", out, in)) // PUBLISH with QoS 2 and RETAIN
	if len(out.from.unsent) > 0 {
		t.Error("the message is acknowledged too early")
	}
	check(t, feed("\x40\x02\x00\x07", in, out)) // PUBACK
	check(t, feed("\x62\x02\x00\x07", out, in)) // PUBREL
	if string(out.to.unsent) != "\x32\x06\x00\x01t\x00\x07\x00" || string(out.from.unsent) != "\x50\x02\x00\x07\x70\x02\x00\x07" {
		t.Errorf("the cluster gets % x, the leaf % x", out.to.unsent, out.from.unsent)
	}
}

func TestMochiPubackIsASuccess(t *testing.T) {
	out, in := newFlows(t, packet.Connack{})
	check(t, feed("\x32\x06\x00\x01t\x00\x07\x00", out, in))
	check(t, feed("\x40\x0b\x00\x07\x01\x07\x26\x00\x01k\x00\x01v", in, out))
	if got, want := string(out.from.unsent), "\x40\x02\x00\x07"; got != want {
		t.Errorf("the local broker gets % x, want % x", got, want)
	}
}

// FlashMQ and mochi-mqtt answer a resent QoS 2 message with "Packet identifier in use", and wait for the PUBREL.
func TestIdentifierInUseAcceptsAResend(t *testing.T) {
	out, in := newFlows(t, packet.Connack{})
	check(t, feed("\x3c\x06\x00\x01t\x00\x07\x00", out, in)) // PUBLISH with QoS 2 and DUP
	expectUnsent(t, out.to, "\x3c\x06\x00\x01t\x00\x07\x00")
	check(t, feed("\x50\x03\x00\x07\x91", in, out)) // PUBREC with Packet identifier in use
	expectUnsent(t, out.from, "\x50\x02\x00\x07")
	expectUnsent(t, out.to, "")
	check(t, feed("\x62\x02\x00\x07", out, in)) // PUBREL
	expectUnsent(t, out.to, "\x62\x02\x00\x07")
	check(t, feed("\x70\x02\x00\x07", in, out)) // PUBCOMP
	expectUnsent(t, out.from, "\x70\x02\x00\x07")
	if got := out.link.status.Flows[Out]; got != (FlowStatus{Forwarded: 1}) {
		t.Errorf("got %+v, want only one forwarded message", got)
	}
}

// Unless it is in the PUBREC for a QoS 2 resend, "Packet identifier in use" is about an older message.
func TestIdentifierInUseRefusesOtherMessages(t *testing.T) {
	const (
		puback = "\x40\x03\x00\x07\x91"
		pubrec = "\x50\x03\x00\x07\x91"
		pubrel = "\x62\x02\x00\x07"
	)
	for name, x := range map[string]struct{ header, answer, release string }{
		"first send with QoS 2":     {"\x34", pubrec, pubrel},
		"PUBREC for a QoS 1 resend": {"\x3a", pubrec, pubrel}, // mochi-mqtt
		"PUBACK for a QoS 1 resend": {"\x3a", puback, ""},
	} {
		t.Run(name, func(t *testing.T) {
			out, in := newFlows(t, packet.Connack{})
			publish := x.header + "\x06\x00\x01t\x00\x07\x00"
			check(t, feed(publish, out, in))
			expectUnsent(t, out.to, publish)
			check(t, feed(x.answer, in, out))
			expectUnsent(t, out.to, x.release)
			expectUnsent(t, out.from, "")
			check(t, out.retry())
			out.advance()
			expectUnsent(t, out.to, publish)
			if got := out.link.status.Flows[Out]; got.Forwarded != 0 || got.Retries != 1 {
				t.Errorf("got %+v, want one retry and no forwarded message", got)
			}
		})
	}
}

// expectUnsent checks the bytes that wait to be written to p, and removes them.
func expectUnsent(t *testing.T, p *peer, want string) {
	t.Helper()
	if string(p.unsent) != want {
		t.Fatalf("got the bytes [% x], want [% x]", p.unsent, want)
	}
	p.unsent = nil
}

func TestATopicInLatin1GetsAHint(t *testing.T) {
	out, in := newFlows(t, packet.Connack{})
	ended := lost{feed("\x32\x08\x00\x03t\xfcr\x00\x07\x00", in, out), out.to}
	hint := fault.Of(out.link.explainTakeover(&line{peer: out.to}, ended))[0].Hint
	if !strings.Contains(hint, "Latin-1") || !strings.Contains(hint, "clean_session") {
		t.Errorf("got the hint %q, want one about Latin-1 and clean_session", hint)
	}
	if blamesMessage(ended, out.to) {
		t.Error("an outgoing message gets the blame")
	}
}

func TestDrops(t *testing.T) {
	out, in := newFlows(t, packet.Connack{})
	check(t, feed("\x3a\x0b\x00\x01t\x00\x06\x05\x02\x00\x00\x00\x00", out, in)) // no time is left
	check(t, feed("\x32\x06\x00\x01t\x00\x07\x00", out, in))
	check(t, feed("\x40\x03\x00\x07\x95", in, out))
	out.to.unsent = make([]byte, maxUnsent+1)
	check(t, feed("\x30\x04\x00\x01t\x00", out, in))
	if got := out.link.status.Flows[Out]; got != (FlowStatus{Dropped: [reasons]uint64{Expired: 1, Slow: 1}}) {
		t.Errorf("got %+v, want only one drop each for expired and slow", got)
	}
}

// Whatever the cluster sends, the leaf's broker gets valid packets.
func FuzzCluster(f *testing.F) {
	f.Add("\x34\x06\x00\x01t\x00\x07\x00\x62\x02\x00\x07\x50\x03\x00\x07\x95\x70\x02\x00\x07")
	f.Fuzz(func(t *testing.T, b string) {
		out, in := newFlows(t, packet.Connack{})
		check(t, feed("\x34\x06\x00\x01t\x00\x07\x00", out, in))
		_ = feed(b, in, out)
		if _, rest, err := parse(in.to.unsent, packet.V5, 0); err != nil || len(rest) > 0 {
			t.Errorf("% x: %v", rest, err)
		}
	})
}

// Mosquitto closes the connection when it has refused a large message.
func TestTheLastAnswerBeforeTheEndCounts(t *testing.T) {
	t.Parallel()
	edge := newSite(t, broker.Options{})
	l := edge.idleLeaf(Leaf{Out: []string{"up"}})
	check(t, l.save(t.Context(), []string{joinedNote + "oslo"}))
	edge.publish("up", 1, "too large")
	local, err := l.connectLocal(t.Context(), "oslo")
	check(t, err)
	defer local.close()
	remote := &peer{version: packet.V5, received: make(chan batch), writes: make(chan []byte)}
	check(t, remote.accept(&packet.Connack{}))
	go func() {
		<-remote.writes
		remote.received <- batch{[]forward.Packet{{Packet: &packet.Ack{Kind: packet.PUBACK, ID: 1, Code: packet.PacketTooLarge}}}, io.EOF}
	}()
	out := l.newFlow(t.Context(), Out, local, remote)
	in := l.newFlow(t.Context(), In, remote, local)
	if err := exchange(t.Context(), out, in); err != io.EOF || l.Status().Queued != 0 {
		t.Errorf("got %v, and %d messages wait", err, l.Status().Queued)
	}
}

// One node of a cluster may have a full disk while the others have room.
func TestLastingRefusalsLeadToTheNextAddress(t *testing.T) {
	for _, addresses := range []int{1, 2} {
		out, in := newFlows(t, packet.Connack{})
		out.link.servers = make([]dial.Target, addresses)
		check(t, feed("\x32\x06\x00\x01t\x00\x07\x00", out, in))
		var err error
		for range staleAfter + 1 {
			check(t, err)
			check(t, feed("\x40\x03\x00\x07\x97", in, out)) // PUBACK with Quota exceeded
			err = out.retry()
			out.advance()
		}
		if reconnects := err != nil; reconnects != (addresses > 1) {
			t.Errorf("with %d addresses, the last retry returns %v", addresses, err)
		}
	}
}
