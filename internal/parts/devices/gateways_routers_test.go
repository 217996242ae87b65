package devices

import (
	"fmt"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/test/need"
)

// listRouters gives zigbee2mqtt the detector cellar, and a router for each kind, such as light or switch.
func (h *detectorHome) listRouters(kinds ...string) {
	list := `[{"friendly_name": "cellar", "ieee_address": "0x2",
		"definition": {"exposes": [{"type": "binary", "name": "water_leak", "property": "water_leak"}]}}`
	for i, kind := range kinds {
		list += fmt.Sprintf(`, {"friendly_name": "router%d", "ieee_address": "0xa%[1]d", "type": "Router",
			"definition": {"exposes": [{"type": %q, "features": [{"name": "state", "property": "state"}]}]}}`, i, kind)
	}
	h.send("zigbee", "zigbee2mqtt/bridge/devices", list+"]")
	h.setRouters(len(kinds), "online")
}

func (h *detectorHome) setRouters(count int, state string) {
	for i := range count {
		h.send("zigbee", fmt.Sprintf("zigbee2mqtt/router%d/availability", i), state)
	}
}

func TestAGatewayWhoseRoutersAreAllOffline(t *testing.T) {
	inDetectorHome(t, func(h *detectorHome) {
		h.listRouters("light", "light", "switch")
		h.askForAll()
		h.setRouters(3, "offline")
		h.pass(92)
		h.expect("without routers", "firing device client:zigbee")
		if p := h.detail("zigbee").Problem; p == nil || !strings.Contains(p.Text, "all its Zigbee routers are offline") {
			h.t.Errorf("got the problem %+v, want one that names the routers", p)
		}
		h.crash("zigbee")
		h.pass(1)
		h.connectGateway()
		h.setRouters(3, "offline")
		h.pass(7)
		h.expect("after a restart")
		h.setRouters(1, "online")
		h.pass(7)
		h.expect("with routers", "resolved device client:zigbee")
	})
}

func TestOfflineRoutersThatProveNothing(t *testing.T) {
	need.Long(t)
	for name, x := range map[string]struct {
		kinds   []string
		offline int
		isHeard bool
	}{
		"lights on one wall switch": {kinds: []string{"light", "light", "light"}, offline: 3},
		"two routers":               {kinds: []string{"switch", "switch"}, offline: 2},
		"one is online":             {kinds: []string{"switch", "switch", "switch", "light"}, offline: 3},
		"a device is heard":         {kinds: []string{"switch", "switch", "switch"}, offline: 3, isHeard: true},
	} {
		t.Run(name, func(t *testing.T) {
			inDetectorHome(t, func(h *detectorHome) {
				h.listRouters(x.kinds...)
				h.askForAll()
				h.setRouters(x.offline, "offline")
				h.pass(65) // a sensor may report only once an hour
				if x.isHeard {
					h.report("cellar")
				}
				h.pass(35)
				h.expect("after 100 minutes")
				h.expectCauses("after 100 minutes", "[]")
			})
		})
	}
}
