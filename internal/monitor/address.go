package monitor

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

// Address is a server that a person wants to test once.
type Address struct {
	Target   string // URL
	Kind     string // one of AddressKinds
	Username string
	Password []byte // nil: none
	Topic    string // to publish and subscribe to; empty: one for this run
	Insecure bool   // accept any certificate
	Location string // where the test runs, for its result
	// Progress, if set, shows the test while it is in progress.
	Progress *probe.Progress
}

// AddressKinds returns the kinds of probes that are safe to run against an arbitrary address. These kinds speak only
// MQTT and leave nothing behind on the server.
func AddressKinds() []string {
	return []string{"roundtrip", "connect", "publish", "qos", "retained", "session", "shared", "will"}
}

// addressTimeout is the timeout of Address.Test.
const addressTimeout = 20 * time.Second

// AddressError says what is wrong with an Address.
type AddressError struct{ What, Hint string }

func (e *AddressError) Error() string { return e.What }

// Test runs one probe against the address. It needs no monitor, and the result is not stored.
//
// A user could pass the address of a server that only this machine can reach. To avoid leaking that server's data, the
// result lists the packets but contains nothing else from the server. The test also never uses a monitor's secrets or
// files, and never connects to a Unix socket.
func (a Address) Test(ctx context.Context) (probe.Result, error) {
	const such = "for example mqtt://broker.example:1883"
	t, err := dial.Parse(a.Target)
	switch {
	case err != nil:
		return probe.Result{}, &AddressError{"target: " + err.Error(), such}
	case t.Scheme == "unix":
		return probe.Result{}, &AddressError{"target: a Unix socket cannot be tested from here", such}
	case !slices.Contains(AddressKinds(), a.Kind):
		return probe.Result{}, &AddressError{
			fmt.Sprintf("kind: %.100q cannot test an arbitrary address", a.Kind), "use one of " + strings.Join(AddressKinds(), ", "),
		}
	}
	c := probe.Check{Name: "test", Kind: a.Kind, Username: a.Username, Publish: a.Topic, Insecure: a.Insecure, Timeout: addressTimeout}
	p, err := probe.Compile(c, probe.Options{Target: a.Target, Password: a.Password, Discreet: true})
	if err != nil {
		first := fault.Of(err)[0]
		return probe.Result{}, &AddressError{first.String(), first.Hint}
	}
	defer p.Close()
	r := p.Run(ctx, probe.Occasion{Run: 1, Location: a.Location, Packets: true, Progress: a.Progress})
	maps.DeleteFunc(r.Values, func(name string, _ float64) bool { return strings.HasPrefix(name, "payload") })
	return r, nil
}
