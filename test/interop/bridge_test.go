package interop

import (
	"fmt"
	"net"
	"strings"
	"syscall"
	"testing"

	"github.com/myelin-mqtt/myelin/test/port"
)

// bridged is a Mosquitto that is connected to the program by a bridge with default settings.
type bridged struct {
	own   *broker // the program
	other *broker // Mosquitto
	args  []string
	dir   string
	conf  string
}

// bridge starts both brokers, each on an address of its own.
func bridge(t *testing.T, version string) *bridged {
	t.Helper()
	var addrs [2]string
	for i := range addrs {
		addr, err := port.Free()
		if err != nil {
			t.Fatal(err)
		}
		addrs[i] = addr
	}
	x := &bridged{own: &broker{name: "bridged", tcp: addrs[0]}, dir: t.TempDir()}
	x.args = []string{"--data", t.TempDir(), "--listen", "tcp://" + addrs[0], "--http-listen", "off"}
	if err := x.own.serve(addrs[:1], x.args...); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = x.own.stop() })
	host, number, err := net.SplitHostPort(addrs[1])
	if err != nil {
		t.Fatal(err)
	}
	x.conf = fmt.Sprintf(`listener %s %s
allow_anonymous true
persistence true
persistence_location %s/
connection edge
address %s
remote_clientid edge
cleansession false
bridge_protocol_version %s
restart_timeout 1
topic in/# in 2
topic out/# out 2
topic both/# both 2
`, number, host, x.dir, addrs[0], version)
	x.startOther(t, addrs[1])
	return x
}

func (x *bridged) startOther(t *testing.T, addr string) {
	t.Helper()
	x.other = mosquittoWith(t, x.dir, x.conf, addr)
	s := subscribe(t, x.own, "-t", "$SYS/broker/connection/edge/state", "-i", "state")
	for s.messages(t, 1)[0].payload != "1" {
	}
	s.end(syscall.SIGKILL)
}

// TestMosquittoBridge checks that messages of every QoS cross once in both directions, with their RETAIN flag. Messages
// that one side accepts while the other is down arrive later.
func TestMosquittoBridge(t *testing.T) {
	for _, v := range []string{"mqttv31", "mqttv311", "mqttv50"} {
		t.Run(v, func(t *testing.T) {
			t.Parallel()
			x := bridge(t, v)
			near := subscribe(t, x.own, "-t", "out/#", "-t", "both/#", "-q", "2", "-i", "near", "-c")
			far := subscribe(t, x.other, "-t", "in/#", "-t", "both/#", "-q", "2", "-i", "far", "-c")
			for q := range 3 {
				qos := fmt.Sprint(q)
				publish(t, x.own, "-t", "in/"+qos, "-m", "1", "-q", qos)
				publish(t, x.own, "-t", "both/own"+qos, "-m", "2", "-q", qos)
				publish(t, x.other, "-t", "out/"+qos, "-m", "3", "-q", qos)
				publish(t, x.other, "-t", "both/other"+qos, "-m", "4", "-q", qos)
			}
			// Each sees its own messages and the other's, and none twice.
			want := func(topics string) (all []message) {
				for q := range byte(3) {
					for _, topic := range strings.Fields(topics) {
						payload := map[string]string{"in/": "1", "both/own": "2", "out/": "3", "both/other": "4"}[topic]
						all = append(all, message{topic + fmt.Sprint(q), payload, q, false})
					}
				}
				return all
			}
			sameMessages(t, "at the program", near.messages(t, 9), want("both/own out/ both/other"))
			sameMessages(t, "at Mosquitto", far.messages(t, 9), want("in/ both/own both/other"))
			publish(t, x.own, "-t", "in/kept", "-m", "5", "-q", "1", "-r")
			publish(t, x.other, "-t", "out/kept", "-m", "6", "-q", "1", "-r")
			sameMessages(t, "at the program", near.messages(t, 1), []message{{"out/kept", "6", 1, false}})
			sameMessages(t, "at Mosquitto", far.messages(t, 1), []message{{"in/kept", "5", 1, false}})
			late := subscribe(t, x.other, "-t", "in/kept", "-q", "1")
			sameMessages(t, "retained at Mosquitto", late.messages(t, 1), []message{{"in/kept", "5", 1, true}})
			late = subscribe(t, x.own, "-t", "out/kept", "-q", "1")
			sameMessages(t, "retained at the program", late.messages(t, 1), []message{{"out/kept", "6", 1, true}})

			// The program restarts. What was published at Mosquitto meanwhile arrives.
			wait := []string{"-i", "later", "-c", "-q", "2", "-t", "+/later"}
			subscribe(t, x.own, wait...).end(syscall.SIGKILL)
			if err := x.own.stop(); err != nil {
				t.Fatal(err)
			}
			publish(t, x.other, "-t", "out/later", "-m", "7", "-q", "2")
			if err := x.own.serve([]string{x.own.tcp}, x.args...); err != nil {
				t.Fatal(err)
			}
			sameMessages(t, "after a restart of the program", subscribe(t, x.own, wait...).messages(t, 1),
				[]message{{"out/later", "7", 2, false}})

			if v == "mqttv50" {
				return // Mosquitto 2.0 asks for no session expiry there, so nothing waits for it
			}
			subscribe(t, x.other, wait...).end(syscall.SIGKILL)
			if err := x.other.stop(); err != nil {
				t.Fatal(err)
			}
			publish(t, x.own, "-t", "in/later", "-m", "8", "-q", "2")
			x.startOther(t, x.other.tcp)
			sameMessages(t, "after a restart of Mosquitto", subscribe(t, x.other, wait...).messages(t, 1),
				[]message{{"in/later", "8", 2, false}})
		})
	}
}

// sameMessages compares without regard to the order: two brokers are on the way.
func sameMessages(t *testing.T, what string, got, want []message) {
	t.Helper()
	left := append([]message(nil), want...)
	for _, m := range got {
		found := false
		for i, w := range left {
			if m == w {
				left = append(left[:i], left[i+1:]...)
				found = true
				break
			}
		}
		if !found {
			t.Errorf("%s: %v is not expected; still to come: %v", what, m, left)
		}
	}
}
