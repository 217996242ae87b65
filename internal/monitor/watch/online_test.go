package watch

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/track"
)

// TestStateWords checks that the payloads of common devices are understood by default.
func TestStateWords(t *testing.T) {
	usual := compile(t, probe.Check{Kind: "online", Target: "mqtt://localhost", Subscribe: "+/status"})
	own := compile(t, probe.Check{
		Kind: "online", Target: "mqtt://localhost", Subscribe: "+/status", Offline: `text == "away" || payload.link == "none"`,
	})
	for _, x := range []struct {
		p    *Watcher
		says string
		want string
	}{
		{usual, "Online", "online"}, {usual, "Offline", "offline"}, // Tasmota
		{usual, "online", "online"}, {usual, "offline", "offline"}, // ESPHome, Home Assistant
		{usual, `{"state":"online"}`, "online"}, {usual, `{"state":"offline"}`, "offline"}, // zigbee2mqtt
		{usual, "true", "online"}, {usual, "false", "offline"}, // Shelly
		{usual, "ready", "online"}, {usual, "sleeping", "online"}, {usual, "lost", "offline"}, {usual, "disconnected", "offline"}, // Homie
		{usual, "Connected", "online"}, {usual, "Connection Lost", "offline"}, // ESPEasy
		{usual, "2", "online"}, {usual, "0", "offline"}, // mqtt-smarthome
		{usual, ` "ONLINE"` + "\r\n", "online"}, {usual, `{"status": "offline", "ts": 0}`, "offline"},
		{usual, `{"online":false}`, "offline"},
		{usual, "ON", `"ON"`}, {usual, `{"state":"OFF"}`, `"{\"state\":\"OFF\"}"`}, {usual, `{"temperature":3}`, `"{\"temperature\":3}"`},
		{own, "away", "offline"}, {own, `{"link":"none"}`, "offline"}, {own, `{"link":"up"}`, "online"},
	} {
		offline, err := x.p.saysOffline(x.says)
		got := map[bool]string{true: "offline", false: "online"}[offline]
		if err != nil {
			got = err.Error()
		}
		if got != x.want {
			t.Errorf("%q: got %s, want %s", x.says, got, x.want)
		}
	}
}

// TestRollStates checks that each device is reported with its time offline, including one that does not return with the
// broker.
func TestRollStates(t *testing.T) {
	p := compile(t, probe.Check{Kind: "online", Target: "mqtt://localhost", Subscribe: "tele/+/LWT", Devices: []string{"boiler"}})
	begin := time.Now()
	p.Begin(begin, p.Subscribe, p.Devices)
	const back = "online again: heater after 41h35m0s, pump after 41h35m0s"
	for _, s := range []struct {
		after   time.Duration
		say     string // device, payload, and r where it is retained
		failure string
		message string
	}{
		{
			0, "heater Online r, lamp Online r, pump Offline r", "2 of 4 devices offline: boiler (never heard), pump",
			"new: heater, lamp, pump",
		},
		{
			time.Minute, "boiler Online, heater Offline", "2 of 4 devices offline: heater for 0s, pump " +
				"for more than 1m0s; online again: boiler after 1m0s", "online again: boiler after 1m0s",
		},
		{
			3 * time.Minute, "pump Online", "1 of 4 devices offline: heater for 2m0s; online again: pump after 3m0s",
			"online again: pump after 3m0s",
		},
		{4 * time.Minute, "heater Online, lamp Online", "", "online again: heater after 3m0s"},
		{5 * time.Minute, "lamp ", "", "gone: lamp"}, // its retained message is removed
		{6 * time.Minute, "heater banana", `unknown device state, such as "banana": heater`, ""},
		{7 * time.Minute, "heater Online", "", ""},
		{8 * time.Minute, "reconnect", "", ""},
		{9 * time.Minute, "heater Online r, boiler Online r", "", ""},
		{14 * time.Minute, "", "1 of 3 devices offline: pump for more than 6m0s", ""},
		{15 * time.Minute, "pump Online", "", "online again: pump after 7m0s"},
		{16 * time.Minute, "reconnect", "", ""},
		{17 * time.Minute, "heater Online r, boiler Online r, pump Online r, hub Online", "", "new: hub"},
		{18 * time.Minute, "reconnect", "", ""}, // the hub's state is not retained, and is not missed
		{24 * time.Minute, "heater Online r, boiler Online r, pump Online r", "", ""},
		{25 * time.Minute, "reconnect", "", ""},
		{41 * time.Hour, "boiler Online", "2 of 4 devices offline: heater for more than 40h35m0s, pump for more than 40h35m0s", ""},
		{42 * time.Hour, "heater Online, pump Online, boiler ", "1 of 4 devices offline: boiler for 0s; " + back, back}, // it is listed
	} {
		now := begin.Add(s.after)
		if s.say == "reconnect" {
			p.End(now)
			p.Begin(now, p.Subscribe, p.Devices)
			continue
		}
		p.Lock()
		for _, m := range strings.Split(s.say, ", ") {
			if x := strings.Split(m, " "); len(x) > 1 {
				p.hearState(x[0], x[1], now, len(x) > 2)
			}
		}
		p.Unlock()
		r := newResult()
		err := p.checkStates(r, p.Subscribe, now)
		if got := r; (err == nil) != (s.failure == "") || (err != nil && err.Error() != s.failure) || got.Message != s.message {
			t.Errorf("after %v: %v, %q; want %q, %q", s.after, err, got.Message, s.failure, s.message)
		}
	}
}

// TestOnline checks that the next run sees the state that a device has published.
func TestOnline(t *testing.T) {
	address := startBroker(t, broker.Options{})
	c := probe.Check{
		Kind: "online", Target: address, Subscribe: "tele/+/LWT",
		Timeouts: map[probe.Phase]time.Duration{probe.Response: 100 * time.Millisecond},
	}
	if r := once(t, c); r.Class != probe.FailTimeout || !strings.Contains(r.Hint, "retained") {
		t.Errorf("without devices: %+v", r)
	}
	heater := startHeater(t, address)
	say := func(state string) {
		if _, err := heater.Publish(t.Context(), &client.Message{
			Topic: "tele/heater/LWT", Payload: []byte(state), QoS: 1, Retain: true,
		}); err != nil {
			t.Fatal(err)
		}
	}
	say("Online")
	c.Timeouts = map[probe.Phase]time.Duration{probe.Response: 30 * time.Second}
	c.Assert = []string{"devices == 1"}
	p := compile(t, c)
	r := p.probe.Run(t.Context(), probe.Occasion{})
	if r.Class != probe.OK || r.Message != "new: heater" {
		t.Errorf("with the heater: %+v", r)
	}
	say("Offline")
	for r.Class == probe.OK && t.Context().Err() == nil {
		r = p.probe.Run(t.Context(), probe.Occasion{})
	}
	if r.Class != probe.FailAssertion || !strings.HasPrefix(r.Message, "heater has been offline for ") ||
		!slices.Equal(r.Silent, []string{"heater"}) {
		t.Errorf("got %+v, want an assertion failure that reports heater as offline", r)
	}
	if r := once(t, c); r.Class != probe.FailAssertion || !strings.HasPrefix(r.Message, "heater has been offline") {
		t.Errorf("offline, for a probe that begins now: %+v", r)
	}
	say("Online")
	for r.Class != probe.OK {
		r = p.probe.Run(t.Context(), probe.Occasion{})
	}
	if !strings.HasPrefix(r.Message, "online again: heater after ") || len(r.Returned) != 1 {
		t.Errorf("online again: %+v", r)
	}
}

// TestNamesWithSlashes checks that devices of zigbee2mqtt are found whatever their names, and nothing else is.
func TestNamesWithSlashes(t *testing.T) {
	address := startBroker(t, broker.Options{})
	bridge := startHeater(t, address)
	for _, name := range []string{"plug/availability", "hall/lamp/availability", "hall/lamp", "bridge/state", "availability"} {
		m := &client.Message{Topic: "zigbee2mqtt/" + name, Payload: []byte(`{"state":"offline"}`), QoS: 1, Retain: true}
		if _, err := bridge.Publish(t.Context(), m); err != nil {
			t.Fatal(err)
		}
	}
	p := compile(t, probe.Check{Kind: "online", Target: address, Subscribe: "zigbee2mqtt/#/availability", Listen: time.Millisecond})
	var r probe.Result
	for deadline := time.Now().Add(time.Minute); len(r.Silent) < 2 && time.Now().Before(deadline); {
		r = p.probe.Run(t.Context(), probe.Occasion{})
	}
	if want := []string{"hall/lamp", "plug"}; !slices.Equal(r.Silent, want) {
		t.Errorf("got %+v, want %v offline", r, want)
	}
}

// TestAskedDevices checks that devices without a retained state are found, and missed if they no longer answer.
func TestAskedDevices(t *testing.T) {
	address := startBroker(t, broker.Options{})
	shelly := startHeater(t, address)
	_, err := shelly.Subscribe(t.Context(), func(*client.Received) {
		_ = shelly.PublishAsync(t.Context(), &client.Message{Topic: "shellies/plug/online", Payload: []byte("true")}, nil)
	}, client.Subscription{Filter: "shellies/command"})
	if err != nil {
		t.Fatal(err)
	}
	c := probe.Check{
		Kind: "online", Target: address, Subscribe: "shellies/+/online", Publish: "shellies/command", Message: "announce",
		Listen: time.Millisecond,
	}
	p := compile(t, c)
	var r probe.Result
	for deadline := time.Now().Add(time.Minute); r.Values["devices"] == 0 && time.Now().Before(deadline); {
		r = p.probe.Run(t.Context(), probe.Occasion{})
	}
	if r.Class != probe.OK {
		t.Fatalf("got %+v, want a successful run", r)
	}
	p = restart(t, p, c)
	now := time.Now()
	p.Begin(now, c.Subscribe, nil)
	if err := p.checkStates(newResult(), p.Subscribe, now.Add(2*track.BackWithin)); err == nil ||
		!strings.HasPrefix(err.Error(), "plug has been offline") {
		t.Errorf("without an answer: %v", err)
	}
}

func TestStatesOfFrigateAndZWave(t *testing.T) {
	for text, want := range map[string]bool{
		"stopped": true, `{"value":false,"status":"Dead"}`: true, `{"time":1,"value":false}`: true,
		`{"value":true,"status":"Asleep"}`: false, `{"value":true,"status":"Awake"}`: false,
	} {
		if got, err := new(Watcher).saysOffline(text); got != want || err != nil {
			t.Errorf("%s: got offline %v, %v; want %v", text, got, err, want)
		}
	}
}

func TestFieldOfPlainText(t *testing.T) {
	const source, want = `payload.state == "offline"`, `expected a JSON object for payload.state, but payload is the text "offline"`
	p := compile(t, probe.Check{Kind: "online", Target: "mqtt://localhost", Subscribe: "+", Offline: source})
	if _, err := p.saysOffline("offline"); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v", err)
	}
}
