package devices

import (
	"fmt"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/judge"
	"github.com/myelin-mqtt/myelin/internal/observe/current"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/feed"
)

// declareValue declares a value of a device on the topic radio/DEVICE/VALUE. Its availability is radio/status.
func (h *ruledHome) declareValue(c net.Conn, component, device, value, options string) {
	const config = `{"name": "%[2]s", "stat_t": "radio/%[1]s/%[2]s", "avty_t": "radio/status", "uniq_id": "%[1]s-%[2]s",
		"dev": {"ids": "%[1]s", "name": "%[1]s"}%[3]s}`
	h.publish(c, "homeassistant/"+component+"/"+device+"/"+value+"/config", fmt.Sprintf(config, device, value, options), true)
	synctest.Wait()
}

func (h *ruledHome) expectState(device string, want judge.State) {
	h.t.Helper()
	r := h.roster()
	i := r.watchedAs(device)
	if i < 0 {
		h.t.Fatalf("minute %d: %s is not listed, want it %v", h.minute, device, want)
	}
	if got := r.all[i].state; got != want {
		h.t.Errorf("minute %d: %s is %v, want %v", h.minute, device, got, want)
	}
}

func TestExpiredValuesOutweighAvailability(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := startRuledHome(t)
		c := h.connect("radio", "radio/status")
		h.clients["radio"] = c
		h.publish(c, "radio/status", "online", true)
		for _, device := range []string{"fridge", "hall", "window"} {
			h.declareValue(c, "sensor", device, "battery", `, "exp_aft": 300`)
			h.publish(c, "radio/"+device+"/battery", "90", true)
		}
		for device, options := range map[string]string{"hall": `, "off_dly": 5`, "bell": `, "off_dly": 5`, "window": ""} {
			h.declareValue(c, "binary_sensor", device, "event", options)
			h.publish(c, "radio/"+device+"/event", "ON", true)
		}
		h.pass(1)
		h.mustStore(watchIn{Device: "fridge", Silent: "2m"})
		h.pass(3)
		h.expectState("declared:radio/fridge", judge.Online)
		h.publish(c, "radio/hall/event", "ON", true)
		h.pass(4)
		h.expect("after its values have expired", "firing device declared:radio/fridge")
		h.expectState("declared:radio/hall", judge.Online)
		h.pass(2)
		h.expectState("declared:radio/hall", judge.Heard)
		h.expectState("declared:radio/bell", judge.Online)
		h.expectState("declared:radio/window", judge.Online)
		h.publish(c, "radio/fridge/battery", "89", true)
		h.pass(1)
		h.expectState("declared:radio/fridge", judge.Online)
	})
}

// replaceFeed gives the API a new feed, which has read nothing yet and accepts every sender.
func (h *ruledHome) replaceFeed() {
	synctest.Wait() // a probe that is due now may still be reading h.api.values
	h.api.values = feed.New(feed.Options{Broker: h.server.Broker(), MayPublish: func(current.Sender, string) bool { return true }})
}

// rosterWith builds a roster of clients and declared devices from a changed snapshot of the declarations.
func (h *ruledHome) rosterWith(change func(*feed.Discovery)) *roster {
	r := &roster{at: time.Now(), others: map[string]int32{}}
	discovery := h.api.values.Discovery()
	h.api.addClients(r, h.server, discovery.Index)
	change(&discovery)
	h.api.addDeclared(r, discovery)
	return r
}

func TestADeviceWhoseValuesWereLostStaysListed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := startRuledHome(t)
		h.replaceFeed()
		c := h.connect("radio", "radio/status")
		h.clients["radio"] = c
		for _, device := range []string{"fridge", "hall"} {
			h.declareValue(c, "sensor", device, "battery", "")
		}
		h.pass(1)
		for lostUntil, isListed := range map[int64]bool{0: false, time.Now().UnixMilli(): true} {
			r := h.rosterWith(func(x *feed.Discovery) { x.LostUntil = lostUntil })
			if got := r.watchedAs("declared:radio/hall") >= 0; got != isListed {
				t.Errorf("values lost until %d: got listed %v, want %v", lostUntil, got, isListed)
			}
		}
	})
}
