package devices

import (
	"fmt"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/test/need"
)

// startRadio connects a gateway with the sensors freezer and attic. more adds options to their discovery messages.
func (h *detectorHome) startRadio(more string) {
	h.clients["radio"] = h.logIn("radio", "radio/status")
	h.send("radio", "radio/status", "online")
	for _, name := range []string{"freezer", "attic"} {
		const config = `{"state_topic": "radio/%s", "unique_id": "%[1]s", "device": {"identifiers": ["%[1]s"], "name": "%[1]s"}%s}`
		h.send("radio", "homeassistant/sensor/"+name+"/config", fmt.Sprintf(config, name, more))
		h.send("radio", "radio/"+name, "-18")
	}
	h.roster()
}

func (h *detectorHome) restartRadio(more string) {
	h.crash("radio")
	h.pass(1)
	h.startRadio(more)
}

func TestARepeatEndsNoSilence(t *testing.T) {
	need.Long(t)
	for name, more := range map[string]string{"plain": "", "expiring": `, "expire_after": 600, "availability_topic": "radio/status"`} {
		t.Run(name, func(t *testing.T) {
			inDetectorHome(t, func(h *detectorHome) {
				h.startRadio(more)
				h.pass(2)
				h.mustStore(watchIn{Device: "declared:hub/freezer", Silent: "20m"})
				for range 3 {
					h.pass(12)
					h.restartRadio(more)
				}
				h.expect("while it may be healthy")
				h.pass(25)
				h.expect("silent", "firing device declared:hub/freezer")
				for range 2 {
					h.restartRadio(more)
					h.pass(7)
				}
				h.expect("after two repeats")
				h.send("radio", "radio/freezer", "-18")
				h.pass(7)
				h.expect("after a later value", "resolved device declared:hub/freezer")
			})
		})
	}
}

func TestRepeatsDoNotHideADeadDetector(t *testing.T) {
	need.Long(t)
	for name, more := range map[string]string{"plain": "", "with the gateway's will": `, "availability_topic": "radio/status"`} {
		t.Run(name, func(t *testing.T) {
			inDetectorHome(t, func(h *detectorHome) {
				start := func() {
					h.startRadio(more)
					h.send("radio", "homeassistant/binary_sensor/attic/config",
						`{"device_class": "smoke", "state_topic": "radio/smoke", "device": {"identifiers": ["attic"]}`+more+"}")
					h.send("radio", "radio/smoke", "OFF")
				}
				restartThrice := func(isAlive bool) {
					for range 3 {
						h.pass(5)
						if isAlive {
							h.send("radio", "radio/smoke", "OFF")
						}
						h.pass(5)
						h.crash("radio")
						h.pass(1)
						start()
					}
				}
				start()
				h.pass(2)
				h.mustStore(watchIn{Device: "declared:hub/attic", Silent: "20m"})
				restartThrice(true)
				h.expect("while it reports")
				restartThrice(false)
				h.expect("dead", "firing device declared:hub/attic")
				h.pass(2)
				h.send("radio", "radio/smoke", "OFF")
				h.pass(7)
				h.expect("after a report", "resolved device declared:hub/attic")
			})
		})
	}
}

func TestADetectorRecoversWhileItsGatewayKeepsReconnecting(t *testing.T) {
	inDetectorHome(t, func(h *detectorHome) {
		h.askForAll()
		h.setCellar("offline")
		h.pass(62)
		h.expect("dead", cellarFiring)
		reconnect := func(later string) {
			for range 25 {
				h.crash("zigbee")
				time.Sleep(time.Second)
				h.connectGateway()
				h.setCellar("online")
				time.Sleep(5 * time.Second)
				h.setCellar(later)
				time.Sleep(12 * time.Second)
			}
		}
		reconnect("offline")
		h.expect("while each connection finds it dead")
		reconnect("online")
		h.expect("online", cellarEnded)
	})
}

func TestAWatchFollowsAReplacementThatIsRenamed(t *testing.T) {
	need.Long(t)
	inDetectorHome(t, func(h *detectorHome) {
		h.askForAll()
		h.setCellar("offline")
		h.pass(62)
		h.expect("dead", cellarFiring)
		for _, name := range []string{"cellar", "basement"} {
			h.send("zigbee", "zigbee2mqtt/bridge/devices", `[{"friendly_name": "`+name+`", "ieee_address": "0x9"}]`)
			h.send("zigbee", "zigbee2mqtt/"+name+"/availability", "online")
			h.pass(2)
			h.api.monitor.Running().Service.Refresh()
		}
		h.pass(65)
		h.expect("after the rename", cellarEnded)
		h.send("zigbee", "zigbee2mqtt/basement/availability", "offline")
		h.pass(65)
		h.expect("dead again", cellarFiring)
	})
}

// The value may be about another link, such as one to a cloud.
func TestAConnectivityValueMakesNoDeviceOffline(t *testing.T) {
	inDetectorHome(t, func(h *detectorHome) {
		h.startRadio("")
		h.send("radio", "homeassistant/binary_sensor/attic/config",
			`{"name": "Cloud", "device_class": "connectivity", "state_topic": "radio/cloud", "device": {"identifiers": ["attic"]}}`)
		h.send("radio", "radio/cloud", "OFF")
		h.pass(1)
		if d := h.detail("attic"); d.State == "offline" || d.Problem != nil {
			h.t.Errorf("the device is %s, with the problem %+v", d.State, d.Problem)
		}
	})
}
