package bridge

import (
	"fmt"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/packet"
)

// taken describes and forgets what waits to be sent to a broker.
func taken(t *testing.T, p *peer) string {
	all, _, err := parse(p.unsent, p.version, 0)
	check(t, err)
	p.unsent = nil
	var words []string
	for _, x := range all {
		if m, ok := x.Packet.(*packet.Publish); ok {
			words = append(words, string(m.Payload()))
		} else {
			words = append(words, fmt.Sprint(x.Type()))
		}
	}
	return strings.Join(words, " ")
}

func TestAMessageThatIsRepeatedOnOneConnection(t *testing.T) {
	const (
		a1, a1Again, b1 = "\x32\x07\x00\x01t\x00\x07\x00a", "\x3a\x07\x00\x01t\x00\x07\x00a", "\x32\x07\x00\x01t\x00\x07\x00b"
		a2, a2Again, b2 = "\x34\x07\x00\x01t\x00\x07\x00a", "\x3c\x07\x00\x01t\x00\x07\x00a", "\x34\x07\x00\x01t\x00\x07\x00b"
		puback, pubrec  = "\x40\x02\x00\x07", "\x50\x02\x00\x07"
		pubrel, pubcomp = "\x62\x02\x00\x07", "\x70\x02\x00\x07"
	)
	type turn struct{ farSends, localSends, localGets, farGets string }
	for name, turns := range map[string][]turn{
		"QoS 1": {{a1 + a1Again, "", "a", ""}, {"", puback, "", "PUBACK"}},
		"QoS 2": {{a2 + a2Again, "", "a", ""}, {"", pubrec, "", "PUBREC"}},
		"it crosses the PUBACK, and the identifier is used again": {
			{a1, puback, "a", "PUBACK"}, {a1Again + b1, "", "a", ""}, {"", puback, "b", ""}, {"", puback, "", "PUBACK"},
		},
		"the next message looks the same": {
			{a1, puback, "a", "PUBACK"}, {a1Again + a1, "", "a", ""}, {"", puback, "a", ""}, {"", puback, "", "PUBACK"},
		},
		"it crosses the PUBREC": {
			{a2, pubrec, "a", "PUBREC"}, {a2Again + pubrel, pubcomp, "PUBREL", "PUBREC PUBCOMP"}, {b2, pubrec, "b", "PUBREC"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			out, in := newFlows(t, packet.Connack{})
			in.cautious = 0
			for i, x := range turns {
				check(t, feed(x.farSends, in, out))
				check(t, feed(x.localSends, out, in))
				local := taken(t, in.to)
				far := taken(t, in.from)
				if local != x.localGets || far != x.farGets {
					t.Fatalf("turn %d: this broker gets %q, and the far end %q", i, local, far)
				}
			}
			if len(in.queue)+len(in.held) > 0 {
				t.Errorf("%d messages wait, and %d are held", len(in.queue), len(in.held))
			}
		})
	}
}
