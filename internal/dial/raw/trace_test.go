package raw

import (
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

// TestTrace checks that a trace keeps and describes the first packet and the last ones.
func TestTrace(t *testing.T) {
	tr := &Trace{Began: time.Now(), First: 1}
	c := &Conn{number: 3, Version: packet.V5}
	tr.note(c, true, tr.Began, []byte{0xE0, 0})
	for range 2 * defaultEvents {
		tr.note(c, false, tr.Began, []byte{0xD0, 0})
	}
	for _, b := range [][]byte{{0xC0, 0}, {0xC1, 0}, {0x30}, make([]byte, maxEventSize+1)} {
		tr.note(c, true, tr.Began.Add(1500*time.Microsecond), b)
	}
	tr.noteEnd(c, true)
	got := tr.Packets()
	if len(got) != defaultEvents || got[0].String() != "     0.00 ms  3 -> DISCONNECT Normal disconnection (0x00)" ||
		got[1].String() != "     0.00 ms  3 <- PINGRESP" {
		t.Errorf("%d kept, the first %v", len(got), got[:2])
	}
	for i, want := range []string{
		"PINGREQ", "2 bytes that are not a valid packet, c100: fixed header: reserved flags: malformed packet (0x81)",
		"1 bytes of an incomplete packet", "RESERVED, 4097 bytes", "connection closed",
	} {
		p := got[defaultEvents-5+i]
		if p.Text != want || !p.Sent || (i < 4 && !strings.HasPrefix(p.String(), "     1.50 ms  3 -> ")) {
			t.Errorf("got %v, want %s", p, want)
		}
	}
}
