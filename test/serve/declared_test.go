package serve

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/parts/devices"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/uptime"
	monitorpart "github.com/myelin-mqtt/myelin/internal/parts/monitor"
)

// declarer connects a new user who may declare anything.
func (s *site) declarer(node int, name string) *client.Client {
	s.ctl("user-add", values{"user": name, "password": "secret"})
	s.ctl("user-allow", values{"user": name, "action": "publish", "topic": "homeassistant/#"})
	return s.dial(node, name, client.Options{ClientID: name})
}

// declare sends the declaration of a device behind the user hub. It is not retained.
func (s *site) declare(c *client.Client, id, name, component string) {
	const form = `{"dev": {"ids": %q, "name": %q}, "~": "devices/hub/%[2]s", "stat_t": "~", "avty_t": "~/status", "cmps": {"x": {%s}}}`
	s.send(c, "homeassistant/device/"+id+"/config", fmt.Sprintf(form, id, name, component), false)
}

func (s *site) showsValue(device, want string) {
	s.t.Helper()
	answers(s, "device-timeline", values{"device": device}, want, func(l devices.DeviceTimeline) (text string) {
		for _, v := range l.Values {
			text += fmt.Sprintf("%s %s%s with %d points", v.Name, v.Value, v.Unit, len(v.Points))
		}
		return text
	})
}

func (s *site) matches(device string, want ...string) {
	s.t.Helper()
	answers(s, "device", values{"device": device}, fmt.Sprint(want), func(d devices.DeviceDetail) string {
		var got []string
		for _, m := range d.Matches {
			got = append(got, m.Text)
		}
		slices.Sort(got)
		return fmt.Sprint(got)
	})
}

func TestDeclaredDevices(t *testing.T) {
	const (
		smoke       = `"p": "binary_sensor", "dev_cla": "smoke", "pl_on": 2, "pl_off": 0`
		thermometer = `"p": "sensor", "name": "Air", "unit_of_meas": "°C", "val_tpl": "{{ value_json.t / 10 }}"`
	)
	onBothSites(t, func(t *testing.T, size int) {
		s := startWithDevices(t, size)
		defer s.stop()
		hub := s.declarer(1, "hub")
		s.send(hub, "devices/hub/Attic", `{"t": 150}`, false)
		s.send(hub, "devices/hub/Attic", `{"t": 172}`, false)
		s.showsValue("hub", "t 172 with 2 points")
		s.ctl("watch-device", values{"all": "detectors", "interval": "1s"})
		s.declare(hub, "1", "Hall", smoke)
		s.declare(hub, "2", "Attic", thermometer)
		s.send(hub, "devices/hub/Hall", "2", false)
		s.showsValue("Attic", "Air 17.2°C with 2 points")
		s.matches("Hall", "Smoke detected")

		s.ctl("watch-device", values{"device": "Attic", "value": "Air", "above": "30", "interval": "1s"})
		s.ctl("watch-device", values{"device": "Attic", "interval": "1s"})
		stranger := s.declarer(2, "stranger")
		s.send(stranger, "homeassistant/device/1/config", "", false)
		s.declare(stranger, "1", "Hall", `"p": "sensor", "name": "Calm"`)
		s.declare(hub, "2", "Loft", thermometer)
		s.send(hub, "devices/hub/Loft", `{"t": 315}`, false)
		s.send(hub, "devices/hub/Loft/status", "offline", false)
		s.matches("Loft", "Air is 31.5 °C, above 30")
		answers(s, "device", values{"device": "Loft"}, "offline true 1", func(d devices.DeviceDetail) string {
			return fmt.Sprintf("%s %v %d", d.State, d.Alert != nil && d.Bell, len(d.Rules))
		})

		s.stop()
		s.start()
		s.showsValue("declared:hub/Hall", "Smoke on with 0 points")
		s.showsValue("Loft", "Air 31.5°C with 1 points")
		s.matches("Hall", "Smoke detected")
		s.send(s.dial(0, "hub", client.Options{ClientID: "hub"}), "homeassistant/device/1/config", "", false)
		s.lists(values{"match": "Hall"}, "")
	})
}

func TestTheLineOfADeclaredDevice(t *testing.T) {
	t.Parallel()
	s := startWithDevices(t, 1)
	defer s.stop()
	hub := s.declarer(0, "hub")
	s.declare(hub, "1", "Hall", `"p": "binary_sensor", "dev_cla": "smoke"`)
	s.declare(hub, "2", "Attic", `"p": "binary_sensor", "dev_cla": "smoke"`)
	for _, state := range []string{"online", "offline", "offline", "online", "offline", "online"} {
		s.send(hub, "devices/hub/Hall/status", state, false)
		time.Sleep(5 * time.Millisecond) // the history counts milliseconds
	}
	answers(s, "device-timeline", values{"device": "Hall"}, "[true false false]", func(l devices.DeviceTimeline) string {
		var unknown []bool
		for _, gap := range cmp.Or(l.Line, new(uptime.DeviceLine)).Gaps {
			unknown = append(unknown, gap.Unknown)
		}
		return fmt.Sprint(unknown)
	})
}

// The line reads the last thousand changes of a device, so its first outage is not known.
func TestTheLineOfADeviceWithVeryManyChanges(t *testing.T) {
	t.Parallel()
	s := startWithDevices(t, 1)
	defer s.stop()
	hub := s.declarer(0, "hub")
	s.declare(hub, "1", "Hall", `"p": "binary_sensor", "dev_cla": "smoke"`)
	s.declare(hub, "2", "Attic", `"p": "binary_sensor", "dev_cla": "smoke"`)
	s.send(hub, "devices/hub/Hall/status", "offline", false)
	firstOutage := time.Now()
	for i := range 1101 {
		s.send(hub, "devices/hub/Hall/status", []string{"online", "offline"}[i%2], false)
		time.Sleep(time.Millisecond) // the history counts milliseconds
	}
	answers(s, "device-timeline", values{"device": "Hall"}, "true", func(l devices.DeviceTimeline) string {
		gaps := cmp.Or(l.Line, new(uptime.DeviceLine)).Gaps
		return fmt.Sprint(len(gaps) == 2 && gaps[0].Unknown && gaps[0].To.After(firstOutage) && !gaps[1].Unknown)
	})
}

func TestADeclarationBelongsToTheUserWhoHadItsClientThen(t *testing.T) {
	onBothSites(t, func(t *testing.T, size int) {
		s := startWithDevices(t, size)
		defer s.stop()
		hub := s.declarer(0, "hub")
		s.declare(hub, "1", "Hall", `"p": "binary_sensor", "dev_cla": "smoke"`)
		s.send(hub, "devices/hub/Hall", "ON", false)
		s.leave(hub)
		s.leave(s.declarer(0, "stranger"))
		s.lists(values{"match": "hub"}, "user:hub offline alarm")
		stranger := s.dial(0, "stranger", client.Options{ClientID: "hub"})
		s.send(stranger, "homeassistant/device/1/config", "", false)
		s.leave(stranger)
		s.dial(0, "hub", client.Options{ClientID: "hub"})
		s.showsValue("user:hub", "Smoke on with 0 points")

		removed := s.declarer(0, "removed")
		s.send(removed, "homeassistant/binary_sensor/x/config", `{"stat_t": "devices/removed/x", "dev_cla": "smoke"}`, false)
		s.send(removed, "devices/removed/x", "ON", false)
		s.ctl("user-remove", values{"user": "removed"})
		s.stop()
		for node := range s.nodes { // as after a crash, only the history has the declarations
			os.Remove(filepath.Join(s.dataOf(node), "declarations.jsonl"))
		}
		s.start()
		s.showsValue("user:hub", "Smoke on with 0 points")
		s.lists(values{"match": "Smoke"}, "")
	})
}

func TestARuleSeesADeclaredValueAsThePageDoes(t *testing.T) {
	t.Parallel()
	s := startWithDevices(t, 1)
	defer s.stop()
	hub := s.declarer(0, "hub")
	s.declare(hub, "1", "Hall", `"p": "binary_sensor", "dev_cla": "motion", "off_dly": 1`)
	s.send(hub, "devices/hub/Hall", "moving", false)
	const note = `the discovered value "Motion" has not appeared in messages on "devices/hub/Hall"; it expects "ON" or "OFF"`
	answers(s, "device-timeline", values{"device": "hub"}, note, func(l devices.DeviceTimeline) string { return l.Incomplete })
	s.send(hub, "devices/hub/Hall", "ON", false)
	s.showsValue("hub", "Motion off with 0 points")
	s.ctl("watch-device", values{"device": "hub", "value": "Motion", "is": "detected", "interval": "1s"})
	answers(s, "device", values{"device": "hub"}, "1", func(d devices.DeviceDetail) string {
		s.send(hub, "devices/hub/Hall", "ON", false) // until the rule listens
		return fmt.Sprint(len(d.Matches))
	})
	s.matches("hub", "Motion has been detected")
}

func TestTheFieldOfADeclaredValueIsItsPath(t *testing.T) {
	t.Parallel()
	s := startWithDevices(t, 1)
	defer s.stop()
	hub := s.declarer(0, "hub")
	for name, x := range map[string][2]string{
		"Air": {"a", "value_json.air.t / 10"}, "Sum": {"a", "value_json.x + value_json.y"}, "Whole": {"b", "value"},
		"Wh": {"a", "value_json.e"}, "kWh": {"a", "value_json.e / 1000"}, "Power": {"status/switch:0", "value_json.apower"},
	} {
		const form = `{"dev": {"ids": "1", "name": "Attic"}, "name": %q, "uniq_id": %[1]q,
			"stat_t": "devices/hub/%s", "val_tpl": "{{ %s }}"}`
		s.send(hub, "homeassistant/sensor/"+name+"/config", fmt.Sprintf(form, name, x[0], x[1]), false)
	}
	s.declare(hub, "2", "Hall", `"p": "sensor", "name": "Level"`) // so that Attic is not the hub itself
	s.send(hub, "devices/hub/Hall", "1", false)
	s.send(hub, "devices/hub/a", `{"air": {"t": 315}, "x": 1, "y": 2, "e": 3000}`, false)
	s.send(hub, "devices/hub/b", "7", false)
	s.send(hub, "devices/hub/status/switch:0", `{"apower": 40}`, false)
	keys := map[string]string{}
	const want = "map[Air:air.t Power:switch:0.apower Sum:key Wh:key Whole: kWh:key]"
	answers(s, "device-timeline", values{"device": "Attic", "all": true}, want, func(l devices.DeviceTimeline) string {
		fields := map[string]string{}
		for _, v := range l.Values {
			keys[v.Name] = v.Key
			fields[v.Name] = strings.Replace(v.Field, v.Key, "key", 1)
		}
		return fmt.Sprint(fields)
	})
	for _, value := range []string{keys["Air"], "switch:0.apower"} {
		s.ctl("watch-device", values{"device": "Attic", "value": value, "above": "30", "interval": "1s"})
	}
	s.matches("Attic", "Air is 31.5, above 30", "Power is 40, above 30")
	type rules struct{ Items []monitorpart.Concerned }
	answers(s, "probes", values{}, "air.t", func(all rules) string {
		for _, rule := range all.Items {
			if len(rule.Matches) == 1 && rule.Matches[0].Key == keys["Air"] {
				return rule.Matches[0].Field
			}
		}
		return "no match"
	})
}
