package broker

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/core/store/disk"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/storetest"
)

// TestOldStore opens a data directory of an earlier release, and one that was restored from its dump. Clients must get
// their queued messages.
func TestOldStore(t *testing.T) {
	t.Parallel()
	restored := filepath.Join(t.TempDir(), "restored")
	if _, err := disk.Restore(t.Context(), restored, strings.NewReader(storetest.OldDump())); err != nil {
		t.Fatal(err)
	}
	for name, dir := range map[string]string{"data directory": storetest.OldStore(t), "dump": restored} {
		t.Run(name, func(t *testing.T) {
			r := start(t, Options{SysInterval: -1, Authenticator: authFunc(acceptAll), DataDir: dir})
			comes := func(id, user string) (*peer, packet.Reason) {
				p := r.dial(packet.V5)
				c := durable(id)
				c.HasUsername = true
				c.Username = user
				p.send(&c)
				return p, expect[*packet.Connack](p).Code
			}
			if _, code := comes("kitchen", "bob"); code != packet.NotAuthorized {
				t.Errorf("another user gets the session: %v", code)
			}
			p, code := comes("kitchen", "alice")
			if code != packet.Success {
				t.Fatalf("got %v, want Success", code)
			}
			// by QoS, because QoS 2 messages wait for the disk and may be overtaken
			var got [3][]string
			for released := 0; len(got[1])+len(got[2]) < 9 || released < 5; { // five with QoS 2, and one that only waits for its PUBCOMP
				switch x := p.next().(type) {
				case *packet.Ack:
					if x.Kind != packet.PUBREL || (released == 0 && len(got[2]) > 0) { // that of home/two/recorded comes first
						t.Fatalf("got %v after %v", x, got)
					}
					released++
					p.send(&packet.Ack{Kind: packet.PUBCOMP, ID: x.ID})
				case *packet.Publish:
					got[x.QoS()] = append(got[x.QoS()], fmt.Sprintf("%s=%s", x.Topic(), x.Payload()))
					if x.QoS() == 1 {
						p.send(&packet.Ack{Kind: packet.PUBACK, ID: x.ID})
					} else { // the handshakes of the messages
						p.send(&packet.Ack{Kind: packet.PUBREC, ID: x.ID})
					}
				default:
					t.Fatalf("got %v after %v", x, got)
				}
			}
			want := "[[] [home/garden/n=2 home/garden/n=4 home/rich=text jobs/1=work alarm=fire]" +
				" [home/two/sent=second home/garden/n=1 home/garden/n=3 home/garden/n=5]]"
			if fmt.Sprint(got) != want {
				t.Errorf("got %v\nwant %s", got, want)
			}
			p.quiet()

			// The QoS 2 message that kitchen has sent before is not published twice.
			again := message("kitchen/door", "open", 2, 99)
			watch := r.client("watch")
			watch.subscribe("kitchen/#", 0)
			p.send(again)
			if a := expect[*packet.Ack](p); a.Kind != packet.PUBREC || a.ID != 99 {
				t.Errorf("got %v, want a PUBREC for identifier 99", a)
			}
			p.send(&packet.Ack{Kind: packet.PUBREL, ID: 99})
			if a := expect[*packet.Ack](p); a.Kind != packet.PUBCOMP {
				t.Errorf("got %v, want PUBCOMP", a)
			}
			watch.quiet()
			for topic, payload := range map[string]string{"alarm": "fire", "home/garden/lamp": "on", "home/kitchen/temp": "\xff\x00\x01"} {
				watch.subscribe(topic, 0)
				if m := expect[*packet.Publish](watch); string(m.Payload()) != payload || !m.Retain() {
					t.Errorf("%s is %q, want the retained payload %q", topic, m.Payload(), payload)
				}
			}
		})
	}
}
