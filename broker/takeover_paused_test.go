package broker

import (
	"net"
	"runtime"
	"strconv"
	"testing"
	"testing/synctest"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/wait"
)

func sensorWithWill() packet.Connect {
	will := &packet.Will{Message: packet.Message{Topic: "will", Payload: []byte("offline")}}
	return packet.Connect{ClientID: "sensor", Username: "sensor", HasUsername: true, CleanStart: true, Will: will}
}

// readingsAndDisconnect returns n numbered messages with QoS 0, and a DISCONNECT.
func readingsAndDisconnect(n int) (all []packet.Packet) {
	for i := range n {
		all = append(all, message("reading", strconv.Itoa(i), 0, 0))
	}
	return append(all, &packet.Disconnect{})
}

func TestTakeoverHandlesWhatHasArrived(t *testing.T) {
	slowed := func(o *Options) { o.Quotas = []Quota{{Users: []string{"sensor"}, Client: Rates{MessagesIn: 1}}} }
	unanswered := func(o *Options) {
		o.Authorizer = accessFunc(func(r *AccessRequest, _ func()) Decision {
			if r.Topic == "reading" {
				return Later
			}
			return Allow
		})
	}
	for name, c := range map[string]struct {
		pause           func(*Options)
		sent, delivered int
		why             DropReason
	}{
		"quota":                {slowed, 8, 8, DropQuota},
		"far beyond the quota": {slowed, 30, 12, DropQuota},
		"silent authorizer":    {unanswered, 8, 0, DropOverload},
	} {
		t.Run(name, func(t *testing.T) {
			eachSite(t, []int{0, 1, 3}, func(t *testing.T, x *site) {
				c.pause(&x.o)
				x.start()
				recorder := x.reader("recorder", "#", 0)
				x.connect(0, sensorWithWill()).send(readingsAndDisconnect(c.sent)...)
				x.connect(1, sensorWithWill())
				x.settle()
				recorder.takeNumbered(0, c.delivered)
				recorder.quiet() // there is no will
				if got := x.nodes[0].stats.drops[c.why].Load(); got != uint64(c.sent-c.delivered) {
					t.Errorf("%d messages are counted as dropped, want %d", got, c.sent-c.delivered)
				}
			})
		})
	}
}

// A pipe cannot tell whether input is waiting, so the old connection gets a whole poll, however often it wakes up.
func TestTakeoverWaitsAWholePoll(t *testing.T) {
	eachSite(t, []int{0, 1}, func(t *testing.T, x *site) {
		x.start()
		recorder := x.reader("recorder", "#", 0)
		old := x.connect(0, sensorWithWill())
		x.settle()
		oldIO := x.nodes[0].registry.connected("sensor").io

		connect := sensorWithWill()
		connect.Version = packet.V5
		successor := &peer{t: t, c: x.listeners[0].dial(), v: packet.V5}
		defer successor.c.Close()
		successor.send(&connect)
		synctest.Wait()
		oldIO.Wake()
		synctest.Wait()

		old.send(readingsAndDisconnect(3)...)
		expect[*packet.Connack](successor)
		recorder.takeNumbered(0, 3)
		recorder.quiet() // there is no will
	})
}

func TestResetHandlesWhatHasArrived(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("other systems discard the input of a socket at a reset")
	}
	t.Parallel()
	each(t, func(t *testing.T, io string) {
		r := start(t, Options{IO: io, SysInterval: -1, Quotas: []Quota{{Users: []string{"sensor"}, Client: Rates{MessagesIn: 10}}}})
		recorder := r.subscriber("recorder", "#", 1, 0)
		sensor, _ := r.connect(sensorWithWill())
		sensor.subscribe("reading", 0) // so that a write fails, too
		all := readingsAndDisconnect(18)
		sensor.send(all[:12]...)
		wait.Until(t, "the sensor is paused", func() bool { return r.stats.Slowed.Load() > 0 })
		sensor.send(all[12:]...)
		if err := sensor.c.(*net.TCPConn).SetLinger(0); err != nil {
			t.Fatal(err)
		}
		sensor.c.Close()
		recorder.takeNumbered(0, 18)
		wait.Until(t, "the sensor is gone", func() bool { return r.registry.connected("sensor") == nil })
		recorder.quiet() // there is no will
	})
}
