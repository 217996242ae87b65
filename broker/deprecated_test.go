package broker

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/stampframe"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// reviewer is an Authenticator with the method of the first release.
type reviewer struct{ g *guests }

func (r reviewer) Auth(q *AuthRequest, done func(AuthAnswer)) { r.g.Auth(q, done) }
func (r reviewer) Stands(c *Client) bool                      { return r.g.has(c.Username) }

// TestFormerNames checks that the names of the first release still work.
func TestFormerNames(t *testing.T) {
	t.Parallel()
	g := &guests{names: map[string]bool{"ada": true, "eve": true}}
	r := start(t, Options{SysInterval: -1, Authenticator: reviewer{g}, Authorizer: accessFunc(noPublishing)})
	login := func(user string) *peer {
		p, _ := r.connect(packet.Connect{ClientID: user, CleanStart: true, HasUsername: true, Username: user})
		return p
	}
	ada := login("ada")
	eve := login("eve")
	ada.subscribe("a", 1)
	g.strike("eve")
	r.Review()
	if d := expect[*packet.Disconnect](eve); d.Code != packet.NotAuthorized {
		t.Errorf("got %v, want NotAuthorized", d)
	}
	r.Rejudge()
	ada.quiet()
	wait.Until(t, "the end of eve", func() bool { return len(r.Ends("eve")) == 1 })
	if messages, bytes := r.HeldForSlow(); messages != 0 || bytes != 0 {
		t.Errorf("%d messages with %d bytes are queued", messages, bytes)
	}
}

// TestNamesOfTheProgram checks that the released names still work that only the program needs.
func TestNamesOfTheProgram(t *testing.T) {
	t.Parallel()
	g := &guests{names: map[string]bool{"eve": true}}
	r := start(t, Options{SysInterval: -1, Authenticator: reviewer{g}})
	eve, _ := r.connect(packet.Connect{ClientID: "eve", CleanStart: true, HasUsername: true, Username: "eve"})
	eve.subscribe("$SYS/broker/connection/hub/state", 0)
	r.SetBridgeState("hub", true)
	if m := expect[*packet.Publish](eve); string(m.Payload()) != "1" {
		t.Errorf("state %q, want 1", m.Payload())
	}
	g.strike("eve")
	r.RecheckUsers(func(name string) bool { return name == "eve" })
	expect[*packet.Disconnect](eve)

	f := r.Forward("$forward/f")
	if err := f.Welcome(); err != nil {
		t.Error(err)
	}
	got := make(chan string, 1)
	defer r.Tap(func(e *TapEvent) {
		if e.Kind == MessageSetAside {
			got <- fmt.Sprintf("%s %s %s %v", e.Client.ID, e.Topic, e.Payload, e.Err)
		}
	})()
	f.Tap(MessageSetAside, "a", []byte("x"), "why")
	if text, want := <-got, "$forward/f a x why"; text != want {
		t.Errorf("tapped %q, want %q", text, want)
	}
	frame := stampframe.Append(nil, message("a", "x", 1, 1), 7, time.UnixMilli(5000))
	if s, ok := ParseStampFrame(frame[2:]); !ok || s.LSN != 7 || s.Millis != 5000 || s.QoS != 1 {
		t.Errorf("stamp %+v, want LSN 7, 5000 ms and QoS 1", s)
	}
	if limit, _ := r.Descriptors(); limit != DescriptorLimit() {
		t.Errorf("the broker may have %d descriptors, and the process %d", limit, DescriptorLimit())
	}
	errNoCluster := errors.New("no cluster")
	_, err := NewNode(Options{}, func(store.Node) (store.Cluster, error) { return nil, errNoCluster })
	if !errors.Is(err, errNoCluster) {
		t.Errorf("NewNode returned %v, want the error of its store", err)
	}
}

// TestHistogram checks that values are counted in the right buckets, in ascending order.
func TestHistogram(t *testing.T) {
	t.Parallel()
	var h Histogram
	for _, v := range []float64{1, 0.25, 1} {
		h.Observe(v)
	}
	if h.Count != 3 || h.Sum != 2.25 || len(h.Buckets) != 2 ||
		h.Buckets[0] != (Bucket{Key: -16, N: 1}) || h.Buckets[1] != (Bucket{Key: 0, N: 2}) {
		t.Errorf("got %+v, want count 3, sum 2.25 and the buckets {-16 1} and {0 2}", h)
	}
}
