package devices

import (
	"fmt"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/internal/access/identity"
	"github.com/myelin-mqtt/myelin/internal/core/judge"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/zigbee"
	monitorpart "github.com/myelin-mqtt/myelin/internal/parts/monitor"
	"github.com/myelin-mqtt/myelin/packet"
)

func (h *ruledHome) roster() *roster {
	h.t.Helper()
	r, err := h.api.roster(h.t.Context(), h.server, -1)
	h.check(err)
	return r
}

func (h *ruledHome) expectCauses(when, want string) {
	h.t.Helper()
	describe := func(c DeviceCause) string { return fmt.Sprint(c.First.Name, " ", c.Title, " ", c.Probes) }
	if got := fmt.Sprint(each(h.roster().summary(true).Causes, describe)); got != want {
		h.t.Errorf("%s: got the causes %s, want %s", when, got, want)
	}
}

func (h *ruledHome) expectWatch(device string, want time.Duration) {
	h.t.Helper()
	if got := h.detail(device).Alert; got == nil || got.Silent != int64(want.Seconds()) {
		h.t.Errorf("%s: got the watch %+v, want one of %v", device, got, want)
	}
}

func (h *ruledHome) crash(client string) {
	h.clients[client].Close()
	delete(h.clients, client)
}

func TestAGatewayThatIsOffline(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := startRuledHome(t)
		h.mustStore(watchIn{All: "detectors"})
		h.pass(1)
		h.crash("zigbee")
		time.Sleep(25 * time.Second)
		h.expectCauses("after 25 seconds", "[]")
		h.pass(4)
		h.expectCauses("after 4 minutes", "[zigbee is offline []]")
		if p := h.detail("zigbee").Problem; p == nil || !p.Critical || p.Particulars != "1 detector cannot report" {
			t.Errorf("got the problem %+v, want a critical one that counts the detector", p)
		}
		h.expect("after 4 minutes")
		h.pass(3)
		h.expectCauses("after 7 minutes", "[zigbee is offline [device client:zigbee]]")
		h.expect("after 7 minutes", "firing device client:zigbee")

		h.clients["zigbee"] = h.connect("mqttjs_1", "zigbee2mqtt/bridge/state")
		h.pass(7)
		h.expectCauses("with a new client identifier", "[]")
		h.expect("with a new client identifier", "resolved device client:zigbee")
		h.expectWatch("mqttjs_1", restartLimit)
	})
}

func TestWhichGatewaysAreDown(t *testing.T) {
	const hour = time.Hour
	disabled := &identity.User{Profile: &identity.Profile{Disabled: true}}
	for name, c := range map[string]struct {
		entry
		base   string
		uptime time.Duration
		want   bool
	}{
		"offline":                     {entry{}, "", hour, true},
		"the broker has just started": {entry{}, "", 20 * time.Second, false},
		"never connected":             {entry{reported: status{state: judge.Never}}, zigbee.DefaultBase, hour, false},
		"disabled":                    {entry{user: disabled}, zigbee.DefaultBase, hour, false},
		"a short run":                 {entry{sleeps: true}, "", hour, false},
		"a short run of zigbee2mqtt":  {entry{sleeps: true}, zigbee.DefaultBase, hour, true},
		"its watch allows a day":      {entry{probe: &watcher{device: "user:x", limit: runLimit}}, "", hour, false},
	} {
		r := &roster{at: time.Now(), all: []entry{c.entry}}
		r.all[0].reported.since = r.at.Add(-time.Minute).Unix()
		g := r.ensureGateway(0)
		g.zigbeeBase = c.base
		r.markDownGateways(r.at.Add(-c.uptime))
		if g.isDown != c.want {
			t.Errorf("%s: got %t, want %t", name, g.isDown, c.want)
		}
	}
}

// connectHub connects a gateway that declares a smoke detector.
func (h *ruledHome) connectHub(name string) net.Conn {
	c := h.connect(name, "")
	h.declareDetector(c, name)
	return c
}

func (h *ruledHome) declareDetector(c net.Conn, name string) {
	const config = `{"device_class": "smoke", "state_topic": "%[1]s/hall", "unique_id": "%[1]s",
		"device": {"identifiers": ["%[1]s-hall"], "name": "hall", "via_device": "%[1]s"}}`
	h.publish(c, "homeassistant/binary_sensor/"+name+"/config", fmt.Sprintf(config, name), true)
	h.publish(c, name+"/hall", "OFF", true)
	synctest.Wait()
}

func TestAllDetectorsComeWithWatches(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := startRuledHome(t)
		h.mustStore(watchIn{Device: "zigbee", Silent: "2m"}, watchIn{All: "detectors"})
		h.clients["zwave"] = h.connectHub("zwave")
		for _, name := range []string{"idle", "running"} {
			h.api.visits.Watch(name) // it stays listed, like a stored user
			h.write(h.connectHub(name), []byte{byte(packet.DISCONNECT) << 4, 0})
		}
		h.pass(2)
		h.expectCauses("between two runs", "[]")
		h.mustStore(watchIn{Device: "zigbee", All: "detectors"}, watchIn{All: "batteries"})
		if got, _ := h.api.coverage(h.roster()); len(got) != 3 {
			t.Errorf("got the unguarded gateways %v, want the three without a watch", got)
		}
		h.connectHub("running")
		h.mustStore(watchIn{All: "detectors", Replace: true})
		h.expectWatch("zigbee", 2*time.Minute)
		h.expectWatch("zwave", restartLimit)
		h.expectWatch("idle", runLimit)
		h.expectWatch("running", runLimit)
		if got, _ := h.api.coverage(h.roster()); got != nil {
			t.Errorf("got the unguarded gateways %v, want none", got)
		}
		h.crash("zwave")
		h.pass(1)
		h.expectCauses("after a crash", "[zwave is offline []]")
	})
}

func TestAskingAgainKeepsTheIntervalAndTheLogin(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := startRuledHome(t)
		_, err := h.api.monitor.StoreProbe(t.Context(), false, func() (monitorpart.ProbeParams, error) {
			p := monitorpart.ProbeParams{Kind: "value", Interval: "2s", Username: "reader", Password: "secret"}
			err := coverNetwork(&p, nil, &watchIn{All: "detectors"})
			return p, err
		})
		h.check(err)
		h.mustStore(watchIn{All: "detectors", Replace: true})
		if got := h.api.storedRules()[0]; got.Interval != 2*time.Second || got.Username != "reader" || got.Password != "secret" {
			t.Errorf("got %+v, want the old interval and login", got)
		}
	})
}

func (h *ruledHome) logIn(user, clientID string) net.Conn {
	c, err := h.listener.Dial(h.t.Context(), "", "")
	h.check(err)
	go func() { _, _ = io.Copy(io.Discard, c) }()
	hello := &packet.Connect{Version: packet.V311, ClientID: clientID, Username: user, HasUsername: true, CleanStart: true}
	h.write(c, hello.Append(nil, packet.V311))
	return c
}

// After a start, the declarations are read for the first list. They show which client of a user is the gateway.
func TestTheFirstListHasADeadGatewayThatSharesItsUser(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := startRuledHome(t)
		h.stop()
		h.users = tableOf(t, "hub")
		h.start()
		h.roster() // starts collecting values
		gateway := h.logIn("hub", "first-id")
		h.clients["panel"] = h.logIn("hub", "panel")
		h.declareDetector(gateway, "zwave")
		h.pass(2)
		h.mustStore(watchIn{All: "detectors"})
		gateway.Close()
		gateway = h.logIn("hub", "second-id")
		h.declareDetector(gateway, "zwave")
		h.pass(2)
		gateway.Close()
		h.pass(1)
		h.replaceFeed()
		h.expectState("client:second-id", judge.Offline)
	})
}

func TestAGatewayThatIsRetired(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := startRuledHome(t)
		h.stop()
		h.users = tableOf(t, "hub", "plug")
		h.start()
		h.roster() // starts collecting values
		version := uint64(1)
		setUser := func(name string, value []byte) {
			version++
			_, err := h.users.Apply([]store.Record{{Key: identity.UserKey(name), Value: value, Version: version}})
			h.check(err)
		}
		c := h.logIn("hub", "hub")
		plug := h.logIn("plug", "plug")
		h.declareDetector(c, "zwave")
		h.pass(2)
		h.mustStore(watchIn{All: "detectors"}, watchIn{User: "plug", Silent: "5m"})
		c.Close()
		plug.Close()
		h.pass(7)
		h.expect("offline", "firing device hub", "firing device plug")

		hub := identity.User{Name: "hub", Profile: &identity.Profile{Disabled: true}}
		setUser("hub", hub.Value())
		h.pass(7)
		h.expect("disabled", "removed device hub")
		hub.Disabled = false
		setUser("hub", hub.Value())
		h.pass(3)
		h.expect("just enabled")
		h.pass(4)
		h.expect("enabled, and still offline", "firing device hub")
		setUser("hub", nil)
		setUser("plug", nil)
		h.pass(7)
		h.expect("removed", "removed device hub")
	})
}
