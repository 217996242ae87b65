package broker

import (
	"fmt"
	"slices"
	"testing"

	"github.com/myelin-mqtt/myelin/packet"
)

// TestDenials checks that the broker remembers what a user was denied, even after the client has left.
func TestDenials(t *testing.T) {
	t.Parallel()
	r := start(t, Options{SysInterval: -1, Authorizer: accessFunc(func(*AccessRequest, func()) Decision { return Deny })})
	p, _ := r.connect(packet.Connect{ClientID: "p", CleanStart: true, Username: "ann", HasUsername: true})
	p.send(&packet.Subscribe{ID: 1, Filters: []packet.Subscription{{Filter: "a/#"}}})
	expect[*packet.Suback](p)
	p.send(message("b", "x", 1, 2))
	expect[*packet.Ack](p)
	p.leave(r)
	var got []string
	for _, x := range r.Denials("ann") {
		got = append(got, fmt.Sprint(x.ClientID, " ", x.Topic, " ", x.Action == Publish))
	}
	if want := []string{"p b true", "p a/# false"}; !slices.Equal(got, want) || r.Denials("bob") != nil {
		t.Errorf("got %q for ann and %v for bob, want %q and nothing", got, r.Denials("bob"), want)
	}
}
