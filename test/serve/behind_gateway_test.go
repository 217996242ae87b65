package serve

import (
	"testing"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/parts/devices"
	"github.com/myelin-mqtt/myelin/internal/parts/monitor"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/packet"
)

func TestAUserBehindAGatewayIsHeard(t *testing.T) {
	s := startWithDevices(t, 1)
	defer s.stop()
	s.ctl("user-add", values{"user": "charger-7", "password": "secret"})
	s.ctl("add-probe", values{"name": "hot", "kind": "value", "subscribe": "devices/hub/+/meter", "field": []string{"temp"}, "above": "70"})
	gateway := s.declarer(0, "hub")
	s.send(gateway, "devices/hub/charger-7/meter", `{"temp": 35}`, false)
	answers(s, "device", values{"device": "charger-7"}, "heard", func(d devices.DeviceDetail) string { return d.State })
	s.showsValue("charger-7", "temp 35 with 1 points")
}

func TestALateWillMakesNoProbeFail(t *testing.T) {
	const status = "devices/hub/attic/status"
	s := startWithDevices(t, 1)
	defer s.stop()
	s.leave(s.declarer(0, "hub"))
	connect := func(id string) *client.Client {
		will := &packet.Will{Message: packet.Message{Topic: status, Payload: []byte("offline"), QoS: 1, Retain: true}}
		c := s.dial(0, "hub", client.Options{ClientID: id, Will: will})
		s.send(c, status, "online", true)
		return c
	}
	earlier := connect("earlier")
	current := connect("current")
	must(earlier.DisconnectWith(s.ctx, &packet.Disconnect{Code: packet.DisconnectWithWillMessage}))
	s.ctl("add-probe", values{"name": "sensors", "kind": "online", "subscribe": "devices/hub/+/status", "interval": "1s"})
	probeIs := func(want string) {
		t.Helper()
		answers(s, "probes", nil, want, func(all api.Page[monitor.ProbeState]) (state string) {
			for _, p := range all.Items {
				if p.Probe == "sensors" {
					state = p.Health
				}
			}
			return state
		})
	}
	probeIs("fine")
	must(current.DisconnectWith(s.ctx, &packet.Disconnect{Code: packet.DisconnectWithWillMessage}))
	probeIs("alerting")
}
