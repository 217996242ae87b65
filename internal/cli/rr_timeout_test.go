package cli

import (
	"net"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/inprocess"
	"github.com/myelin-mqtt/myelin/test/wait"
)

func TestRequestThatWasNotSent(t *testing.T) {
	t.Parallel()
	address := fakeBroker(t, func(p packet.Packet, c net.Conn) { // it sends no SUBACK
		if p.Type() == packet.PUBLISH {
			t.Error("the request was sent")
		}
	})
	code, _, stderr := ran(t.Context(), nil, "rr", "-L", "mqtt://"+address, "-t", "pump", "-m", "start", "-W", "0.05")
	if code != exitNoConnection || !strings.Contains(stderr, "was not sent") {
		t.Errorf("got the exit code %d and %q, want that the request was not sent", code, stderr)
	}
}

func TestRequestExpiresAndUnsubscribes(t *testing.T) {
	t.Parallel()
	for _, more := range [][]string{nil, {"-e", "answers"}} {
		expiries := make(chan uint32, 1)
		unsubscribed := make(chan bool, 1)
		address := fakeBroker(t, func(p packet.Packet, c net.Conn) {
			switch p := p.(type) {
			case *packet.Subscribe:
				_, _ = c.Write((&packet.Suback{ID: p.ID, Codes: []packet.Reason{0}}).Append(nil, packet.V5))
			case *packet.Publish:
				m := p.Message()
				expiries <- m.Expiry
				answer := &packet.Message{Topic: m.ResponseTopic, Correlation: m.Correlation}
				_, _ = c.Write(packet.AppendMessage(nil, answer, packet.V5, packet.PublishOpts{}))
			case *packet.Unsubscribe:
				unsubscribed <- true
				_, _ = c.Write((&packet.Unsuback{ID: p.ID, Codes: []packet.Reason{0}}).Append(nil, packet.V5))
			}
		})
		args := append([]string{"rr", "-L", "mqtt://" + address, "-c", "-i", "c", "-t", "pump", "-m", "start", "-W", "600"}, more...)
		if code, _, stderr := ran(t.Context(), nil, args...); code != 0 {
			t.Fatalf("%q: exit code %d: %s", more, code, stderr)
		}
		if got := wait.Receive(t, "the request", expiries); got < 500 || got > 600 {
			t.Errorf("%q: got the expiry interval %d, want what is left of 600", more, got)
		}
		wait.Receive(t, "an UNSUBSCRIBE", unsubscribed)
	}
}

func TestRequestKeepsTheSubscriptionOfAResumedSession(t *testing.T) {
	t.Parallel()
	_, address := inprocess.Start(t, broker.Options{}, broker.Listener{URL: "tcp://127.0.0.1:0"})
	server := []string{"-L", address, "-q", "1"}
	session := append([]string{"-c", "-i", "recorder", "-x", "60", "-W", "1"}, server...)
	ran(t.Context(), nil, append([]string{"sub", "-t", "meter/state", "-E"}, session...)...)
	ran(t.Context(), nil, append([]string{"rr", "-t", "meter/get", "-e", "meter/state", "-m", "?"}, session...)...)
	ran(t.Context(), nil, append([]string{"pub", "-t", "meter/state", "-m", "reading"}, server...)...)
	if _, got, stderr := ran(t.Context(), nil, append([]string{"sub", "-t", "other", "-C", "1"}, session...)...); got != "reading\n" {
		t.Errorf("the session has %q, want the reading: %s", got, stderr)
	}
}
