package devices

import (
	"slices"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/judge"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/need"
)

// A restart of a gateway or of the broker must not end an alert whose cause remains.

// Z-Wave JS UI calls each node available when it starts, until a ping has failed.
func TestADeadNodeStaysDeadWhenItsGatewayRestarts(t *testing.T) {
	need.Long(t)
	inDetectorHome(t, func(h *detectorHome) {
		h.startZWave("zwave", true, "hall", "attic")
		h.askForAll()
		h.send("zwave", "zwave/hall/status", "offline")
		h.pass(62)
		h.expect("dead", "firing device declared:hub/hall")
		for range 3 { // each restart begins at another point between two runs of the watch
			h.crash("zwave")
			for _, c := range h.clients { // their keep-alive must outlast the restart
				h.write(c, []byte{byte(packet.PINGREQ) << 4, 0})
			}
			time.Sleep(12 * time.Second)
			h.clients["zwave"] = h.logIn("zwave", "zwave/status")
			h.send("zwave", "zwave/status", "online")
			h.send("zwave", "zwave/hall/status", "online")
			time.Sleep(28 * time.Second)
			h.send("zwave", "zwave/hall/status", "offline")
			h.pass(7)
		}
		h.expect("after the restarts")
		h.send("zwave", "zwave/hall/status", "online")
		h.pass(7)
		h.expect("repaired", "resolved device declared:hub/hall")
	})
}

func TestADetectorThatHasLeftStaysMissingWhenZigbeeRestarts(t *testing.T) {
	inDetectorHome(t, func(h *detectorHome) {
		h.moveZigbee("z2m")
		h.pass(2)
		h.askForAll()
		h.send("zigbee", "zigbee2mqtt/bridge/devices", `[{"friendly_name": "door", "ieee_address": "0x1"}]`)
		h.pass(65)
		h.expect("it has left the network", cellarFiring)
		h.crash("zigbee")
		h.pass(3)
		h.clients["zigbee"] = h.logIn("z2m", zigbeeState)
		h.send("zigbee", zigbeeState, "online")
		h.pass(7)
		h.expect("after a restart of the gateway")
		h.crash("zigbee")
		h.setUser("hub", true)
		h.pass(7)
		h.expect("its gateway is disabled", "removed device zigbee:cellar")
	})
}

func TestAFailedStickStaysFailedWhenItsGatewayReconnects(t *testing.T) {
	inDetectorHome(t, func(h *detectorHome) {
		h.startZWave("zwave", true, "hall", "attic")
		reconnect := func() { // zwave/status now stands for the stick, and the will has a topic of its own
			h.clients["zwave"] = h.logIn("zwave", "zwave/program")
			h.send("zwave", "zwave/program", "online")
		}
		reconnect()
		h.send("zwave", "zwave/status", "online")
		h.askForAll()
		h.send("zwave", "zwave/status", "offline")
		h.pass(1)
		h.send("zwave", "zwave/attic", "OFF")
		h.pass(7)
		h.expect("the stick has failed", "firing device hub")
		reconnect()
		h.pass(7)
		h.expectState("user:hub", judge.Offline)
		h.expect("after the reconnect")
	})
}

func TestRestartsOfZigbeeWithASharedUserLeaveNoClients(t *testing.T) {
	inDetectorHome(t, func(h *detectorHome) {
		h.clients["other"] = h.logIn("other", "")
		h.moveZigbee("mqttjs_1")
		h.pass(20)
		h.moveZigbee("mqttjs_2")
		h.pass(20)
		h.moveZigbee("mqttjs_3")
		h.pass(20)
		r := h.roster()
		got := each(r.all[r.watchedAs("user:hub")].children(), func(i int32) string { return r.all[i].name })
		slices.Sort(got)
		if want := []string{"mqttjs_3", "other"}; !slices.Equal(got, want) {
			h.t.Errorf("got the clients %q, want %q", got, want)
		}
	})
}

func TestARestartOfItsGatewayEndsNoSilenceOfANode(t *testing.T) {
	inDetectorHome(t, func(h *detectorHome) {
		h.startZWave("zwave", true, "attic")
		h.send("zwave", "homeassistant/binary_sensor/hall/config", `{"device_class": "smoke", "state_topic": "zwave/hall",
			"availability_topic": "zwave/hall/status", "availability_template": "{{ 'online' if value_json.value else 'offline' }}",
			"device": {"identifiers": ["hall"], "name": "hall"}}`)
		h.send("zwave", "zwave/hall/status", `{"value":true,"status":"Alive"}`)
		h.send("zwave", "zwave/hall", "OFF")
		h.pass(2)
		h.mustStore(watchIn{Device: "hall", Silent: "10m"})
		h.send("zwave", "zwave/hall/status", `{"value":false,"status":"Dead"}`)
		h.pass(15)
		h.expect("dead", hallFiring)
		h.crash("zwave")
		h.pass(1)
		h.clients["zwave"] = h.logIn("zwave", "zwave/status")
		h.send("zwave", "zwave/status", "online")
		h.send("zwave", "zwave/hall/status", `{"value":true,"status":"Unknown"}`)
		h.pass(7)
		h.expect("the gateway calls it available")
		h.send("zwave", "zwave/hall", "OFF")
		h.pass(7)
		h.expect("it has reported", "resolved device declared:hub/hall")
	})
}
