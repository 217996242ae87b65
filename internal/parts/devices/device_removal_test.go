package devices

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
)

func TestRemovalShowsNoControlCharacters(t *testing.T) {
	var all removal
	all.run("Delete.", each([]string{"a\x03b", "Küche", "a\rb", "Küche"}, clearCommand)...)
	want := []string{"myelin ctl pub -t 'Küche' -n -r"}
	if !slices.Equal(all[0].Commands, want) || !strings.Contains(all[0].Text, "omits 2 commands") {
		t.Errorf("got %q, want %q and a remark", all, want)
	}
}

func (h *ruledHome) expectRemoval(device string, want ...string) {
	h.t.Helper()
	r := h.roster()
	d := h.detail(device)
	e := &r.all[r.watchedAs(device)]
	h.api.addAlert(&d, r, e, true)
	var got []string
	for _, step := range h.api.removalOf(&d, r, e) {
		got = append(got, step.Commands...)
	}
	for _, command := range want {
		if !slices.Contains(got, command) {
			h.t.Errorf("%s: got the commands %q, want %q among them", device, got, command)
		}
	}
}

func TestRemovingAGatewayRemovesItsDevices(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := startRuledHome(t)
		h.clients["zwave"] = h.connectHub("zwave")
		h.publish(h.clients["zigbee"], "zigbee2mqtt/cellar", `{"water_leak":true,"battery":90}`, true)
		h.publish(h.clients["zigbee"], "zigbee2mqtt/cellar/availability", "online", true)
		h.pass(1)
		h.mustStore(watchIn{Device: "cellar"}, watchIn{Device: "hall"}, watchIn{Device: "cellar", Value: "battery", Below: "10"})
		cellar := []string{
			"myelin ctl probe remove 'device zigbee:cellar'", "myelin ctl probe remove 'cellar: battery below'",
			clearCommand("zigbee2mqtt/cellar"), clearCommand("zigbee2mqtt/cellar/availability"),
		}
		h.expectRemoval("zigbee:cellar", cellar...)
		h.expectRemoval("client:zigbee", append(cellar, clearCommand("zigbee2mqtt/bridge/devices"))...)
		h.expectRemoval("client:zwave", "myelin ctl probe remove 'device declared:zwave/hall'",
			clearCommand("homeassistant/binary_sensor/zwave/config"), clearCommand("zwave/hall"))
	})
}
