package declared

import (
	"encoding/json"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/observe/current"
)

const zwaveSmoke = `{"name": "Status", "stat_t": "hub/state", "avty_t": "hub/status",
	"val_tpl": "{{ {0: \"idle\",1: \"Located\",2: \"Detected\"}[value_json.value] | default(value_json.value) }}"}`

func TestAZWaveStatusWithThreeStatesIsADetector(t *testing.T) {
	for _, x := range []struct{ object, payload, want string }{
		{"smoke_alarm_sensor_status", `{"value": 2}`, "Smoke=on alarm, Status=Detected"},
		{"smoke_alarm_sensor_status", `{"value": 0}`, "Smoke=off, Status=idle"},
		{"smoke_alarm_sensor_status", `{"value": 3}`, "Status=3"},
		{"smoke_alarm_sensor_status_1", "1", "Smoke=on alarm"},
		{"co_alarm_sensor_status", `{"value": 1}`, "Carbon monoxide=on alarm, Status=Located"},
		{"water_alarm_sensor_status", `{"value": 2}`, "Moisture=on alarm, Status=Detected"},
		{"gas_alarm_toxic_gas_status", `{"value": 4}`, "Gas=on alarm, Status=4"},
		{"smoke_alarm_alarm_status", `{"value": 2}`, "Status=Detected"},
	} {
		h := newHome(1 << 20)
		err := h.declare("hub", "sensor/hall/notification_"+x.object, zwaveSmoke)
		if got := h.restarted(t).read(x.payload); got != x.want || err != nil {
			t.Errorf("%s with %s: got %q and %v, want %q", x.object, x.payload, got, err, x.want)
		}
	}
}

func TestZWaveDetectorsAreKnownByTheirNames(t *testing.T) {
	for _, x := range []struct{ object, class, want string }{
		{"event_water_leak", "problem", "Moisture=on alarm, State=on"},
		{"event_smoke_2", "problem", "Smoke=on alarm, State=on"},
		{"event_co", "problem", "Carbon monoxide=on alarm, State=on"},
		{"co_alarm_1", "", "Carbon monoxide=on alarm, State=on"},
		{"co_1", "safety", "Carbon monoxide=on alarm, State=on"},
		{"smoke_alarm_1", "smoke", "State=on alarm"},
		{"co_alarm", "", "State=on alarm"},
		{"co_alarm_1", "sound", "State=on"},
		{"event_co2", "problem", "State=on"},
		{"event_general_purpose", "problem", "State=on"},
	} {
		h := newHome(1 << 20)
		err := h.declare("hub", "binary_sensor/hall/"+x.object, `{"name": "State", "stat_t": "hub/state", "dev_cla": "`+x.class+`"}`)
		if got := h.restarted(t).read("ON"); got != x.want || err != nil {
			t.Errorf("%s of the class %q: got %q and %v, want %q", x.object, x.class, got, err, x.want)
		}
	}
}

// restarted returns a home with the stored declarations of h.
func (h home) restarted(t *testing.T) home {
	var all []*Declaration
	stored, _ := json.Marshal(h.All())
	if err := json.Unmarshal(stored, &all); err != nil {
		t.Fatal(err)
	}
	next := newHome(1 << 20)
	for _, d := range all {
		next.Restore(d)
	}
	return next
}

func TestAStoredClassWithCapitalsKeepsItsField(t *testing.T) {
	h := newHome(1 << 20)
	stored := &Entity{ID: "x", Name: "Hall", Class: "Smoke", Source: Source{"binary_sensor", "hub/state", "", "ON", "OFF"}}
	h.Restore(&Declaration{Topic: Prefix + "binary_sensor/x/config", From: user("hub"), Entities: []*Entity{stored}})
	check := func(when string) {
		const want = "Hall alarm=on alarm, Hall=on"
		if got := h.read("ON"); got != want || h.Index().Entity(stored.Field) == nil {
			t.Errorf("%s: got %q, want %q and the field %s", when, got, want, stored.Field)
		}
	}
	check("after the upgrade")
	err := h.declare("hub", "binary_sensor/x", `{"uniq_id": "x", "name": "Hall", "dev_cla": "Smoke", "stat_t": "hub/state"}`)
	if err != nil {
		t.Fatal(err)
	}
	check("after a new discovery message")
}

func TestSecondsMayHaveAFraction(t *testing.T) {
	for text, want := range map[string]int{"5.0": 5, `"5"`: 5, "5.9": 5, "6e1": 60, "-5": 0, `"NaN"`: 0, "1e30": 0} {
		d, err := parse(Prefix+"sensor/x/config", []byte(`{"stat_t": "hub/state", "exp_aft": `+text+`}`))
		if err != nil || d.Entities[0].Expiry != want {
			t.Errorf("%s: got %d and %v, want %d", text, d.Entities[0].Expiry, err, want)
		}
	}
}

func TestAPlainAvailabilityCountsDespiteATemplate(t *testing.T) {
	h := newHome(1 << 20)
	err := h.declare("hub", "sensor/x", `{"stat_t": "hub/state", "avty_t": "hub/status", "avty_tpl": "{{ value_json.state }}"}`)
	got := h.Index().Read(&current.Message{Topic: "hub/status", Payload: []byte("offline")}, user("hub"), nil)
	if len(got) != 1 || got[0].Text != Off || err != nil {
		t.Errorf("got %+v and %v, want off", got, err)
	}
}
