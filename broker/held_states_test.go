package broker

import (
	"slices"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/packet"
)

// A state with QoS 0 waits for an older one in the backlog. A reading passes both, unless it has the state's topic.
func TestAStateKeepsItsPlaceBehindABacklog(t *testing.T) {
	for name, x := range map[string]struct {
		expiry uint32
		onDisk bool
	}{"clean": {0, false}, "persistent": {100, false}, "on disk": {100, true}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := Options{SysInterval: -1}
			if x.onDisk {
				o.DataDir = t.TempDir()
			}
			r := start(t, o)
			sub, _ := r.connect(packet.Connect{ClientID: "sub", SessionExpiry: x.expiry, ReceiveMax: 1})
			sub.subscribe("#", 1)
			for _, m := range []Message{
				{Topic: "meter", Payload: []byte("1"), QoS: 1},
				{Topic: "meter", Payload: []byte("2"), QoS: 1},
				{Topic: "lamp", Payload: []byte("offline"), QoS: 1, Retain: true},
				{Topic: "lamp", Payload: []byte("online"), Retain: true},
				{Topic: "lamp", Payload: []byte("note")},
				{Topic: "stream", Payload: []byte("reading")},
				{Topic: "lamp", Payload: []byte("gone"), QoS: 1, Retain: true},
			} {
				if err := r.Publish(t.Context(), m); err != nil {
					t.Fatal(err)
				}
			}
			all := []*packet.Publish{expect[*packet.Publish](sub), expect[*packet.Publish](sub)}
			var got []string
			for i := range 7 {
				if i == len(all) {
					all = append(all, expect[*packet.Publish](sub))
				}
				if all[i].QoS() > 0 {
					sub.send(&packet.Ack{Kind: packet.PUBACK, ID: all[i].ID})
				}
				got = append(got, string(all[i].Payload()))
			}
			slices.Sort(got[:2])
			if want := "1 reading 2 offline online note gone"; strings.Join(got, " ") != want {
				t.Errorf("got %q, want %s", got, want)
			}
		})
	}
}
