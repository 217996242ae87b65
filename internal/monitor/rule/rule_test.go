package rule

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/packet"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// compile makes a rule from a Check without kind and target.
func compile(t testing.TB, c probe.Check, o probe.Options, own Options) *Rule {
	t.Helper()
	c.Kind = probe.KindValue
	c.Target = "mqtt://127.0.0.1"
	r := &Rule{Options: own}
	o.Stateful = r
	if _, err := probe.Compile(c, o); err != nil {
		t.Fatal(err)
	}
	return r
}

func TestAQuietTopicDoesNotEndTheConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pipe := func(context.Context, string, string) (net.Conn, error) {
			near, far := net.Pipe()
			go serveNoMessages(far)
			return near, nil
		}
		c := probe.Check{Subscribe: "cellar/leak", Is: "true", KeepAlive: 18 * time.Hour}
		p := compile(t, c, probe.Options{Net: &dial.Options{Dial: pipe}}, Options{}).probe
		defer p.Close()
		for year := range 3 {
			if r := p.Run(t.Context(), probe.Occasion{}); r.Class != probe.OK {
				t.Fatalf("after %d years: got %q, want a successful run", year, r.Message)
			}
			time.Sleep(365 * 24 * time.Hour)
		}
	})
}

// serveNoMessages answers the short packets of a subscriber on a pipe.
func serveNoMessages(c net.Conn) {
	defer c.Close()
	b := make([]byte, 1024)
	for {
		if _, err := c.Read(b); err != nil {
			return
		}
		switch packet.Type(b[0] >> 4) {
		case packet.CONNECT:
			_, _ = c.Write([]byte{0x20, 3, 0, 0, 0})
		case packet.SUBSCRIBE:
			_, _ = c.Write([]byte{0x90, 4, b[2], b[3], 0, 1})
		case packet.PINGREQ:
			_, _ = c.Write([]byte{0xD0, 0})
		default:
			return
		}
	}
}
