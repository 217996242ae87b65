package packet

import (
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/test/need"
)

// TestMessageAllocations checks that AppendMessage does not allocate, and that NewPublish allocates only the bytes and
// the Publish.
func TestMessageAllocations(t *testing.T) {
	need.NoRace(t)
	long := strings.Repeat("level/", 20)
	m := Message{Topic: long, Payload: []byte(long), QoS: 1, ContentType: long, ResponseTopic: long, User: []UserProperty{{long, long}}}
	buf := make([]byte, 0, 2048)
	if n := testing.AllocsPerRun(100, func() {
		if m.Check() != nil {
			t.Fatal("Check refused a valid message")
		}
		buf = AppendMessage(buf[:0], &m, V5, PublishOpts{QoS: 1, ID: 1, Alias: 2, OmitTopic: true})
	}); n != 0 {
		t.Errorf("%v allocations to send, want none", n)
	}
	var p *Publish
	if n := testing.AllocsPerRun(100, func() { p, _ = NewPublish(&m, 0) }); n != 2 {
		t.Errorf("%v allocations to keep %v, want 2", n, p)
	}
	want := string(p.Bytes())
	p.Renew(&Message{Topic: "short"}, 1)
	if n := testing.AllocsPerRun(100, func() { p.Renew(&m, 0) }); n != 0 || string(p.Bytes()) != want {
		t.Errorf("%v allocations to keep %v in the place of another, want none and %x", n, p, want)
	}
}
