package devices

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/internal/access/identity"
	"github.com/myelin-mqtt/myelin/internal/observe/current"
	monitorpart "github.com/myelin-mqtt/myelin/internal/parts/monitor"
)

func TestRemovalShowsNoControlCharacters(t *testing.T) {
	var all removal
	all.run("Delete.", each([]string{"a\x03b", "Küche", "a\rb", "Küche"}, clearCommand)...)
	want := []string{"myelin ctl pub -t 'Küche' -n -r"}
	if !slices.Equal(all[0].Commands, want) || !strings.Contains(all[0].Text, "omits 2 commands") {
		t.Errorf("got %q, want %q and a remark", all, want)
	}
}

func (h *ruledHome) removalCommands(device string) (got []string) {
	h.t.Helper()
	r := h.roster()
	d := h.detail(device)
	e := &r.all[r.watchedAs(device)]
	h.api.addAlert(&d, r, e, true)
	for _, step := range h.api.removalOf(&d, r, e) {
		got = append(got, step.Commands...)
	}
	return got
}

func (h *ruledHome) expectRemoval(device string, want ...string) {
	h.t.Helper()
	got := h.removalCommands(device)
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

func TestRemovingAnAppSendsNothingToItsCommandTopics(t *testing.T) {
	for kind, clearsAll := range map[string]bool{"app": false, "home-assistant": false, "other": true} {
		t.Run(kind, func(t *testing.T) {
			inDetectorHome(t, func(h *detectorHome) {
				u := identity.User{Name: "script", ID: 8, Profile: &identity.Profile{Kind: kind}}
				h.storeUser(u.Name, u.Value())
				c := h.logInAs("script", "script", "")
				h.publish(c, "script/mode", "3", true)
				unretained := map[string]string{
					"garage/door/trigger": "1", "script/kitchen": `{"smoke":true}`, "script/remote": `{"battery":4}`,
					"sensors/freezer": "31",
				}
				now := time.Now().UnixMilli()
				for name, payload := range unretained { // as the history would pass them on
					h.api.values.Offer(current.Message{Topic: name, Client: "script", Payload: []byte(payload), Millis: now})
				}
				_, err := h.api.monitor.StoreProbe(h.t.Context(), false, func() (monitorpart.ProbeParams, error) {
					return monitorpart.ProbeParams{Name: "heat", Kind: "value", Subscribe: "sensors/+", Above: "30"}, nil
				})
				h.check(err)
				h.pass(1)
				cleared := []string{"script/mode", "script/kitchen", "script/remote", "sensors/freezer"}
				h.expectRemoval("user:script", each(cleared, clearCommand)...)
				got := h.removalCommands("user:script")
				if slices.Contains(got, clearCommand("garage/door/trigger")) != clearsAll {
					t.Errorf("got the commands %q, want one for the garage door: %t", got, clearsAll)
				}
			})
		})
	}
}
