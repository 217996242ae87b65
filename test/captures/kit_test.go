// Package captures tests that internal/wire decodes what clients and the broker really send, however a network cuts it.
package captures

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/myelin-mqtt/myelin/internal/wire"
	"github.com/myelin-mqtt/myelin/internal/wire/capture"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/recorder"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// decoded is what a Decoder found in a capture.
type decoded struct {
	packets []recorder.Seen
	faults  []string
	notes   []string
	ended   []*wire.Conversation
}

// decode passes frames to a Decoder.
func decode(t testing.TB, frames []recorder.Frame, o wire.Options) *decoded {
	t.Helper()
	d := &decoded{}
	o.Packet = func(p *wire.Packet) {
		if p.Fault != nil {
			d.faults = append(d.faults, p.Fault.String())
			return
		}
		text := fmt.Sprintf("%v, incomplete", p.Type())
		if p.Decoded != nil {
			text = p.Decoded.String()
		}
		d.packets = append(d.packets, recorder.Seen{FromClient: p.FromClient, Text: text, Size: p.Size})
	}
	o.Note = func(_ *wire.Conversation, _ time.Time, text string) { d.notes = append(d.notes, text) }
	o.End = func(c *wire.Conversation) { d.ended = append(d.ended, c) }
	if o.Ports == nil {
		o.Ports = wire.DefaultPorts()
	}
	decoder := wire.NewDecoder(o)
	for _, f := range frames {
		data := append([]byte(nil), f.Data...) // a Decoder may change it
		decoder.Frame(capture.Record{Time: f.Time, Link: capture.Raw, Data: data, Size: len(data)})
	}
	decoder.Close()
	return d
}

// compare compares the packets of each side, whose order in the capture is certain.
func compare(t testing.TB, got, want []recorder.Seen) {
	t.Helper()
	for _, fromClient := range []bool{true, false} {
		g := side(got, fromClient)
		w := side(want, fromClient)
		for i := range max(len(g), len(w)) {
			switch {
			case i >= len(g):
				t.Errorf("from client %v: missing %+v", fromClient, w[i])
			case i >= len(w):
				t.Errorf("from client %v: got %+v, which was not sent", fromClient, g[i])
			case g[i] != w[i]:
				t.Errorf("from client %v: got %+v, want %+v", fromClient, g[i], w[i])
			default:
				continue
			}
			return
		}
	}
}

func side(all []recorder.Seen, fromClient bool) (some []recorder.Seen) {
	for _, p := range all {
		if p.FromClient == fromClient {
			some = append(some, p)
		}
	}
	return some
}

// versions are all versions of MQTT.
var versions = []packet.Version{packet.V31, packet.V311, packet.V5}

var loopback = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}
