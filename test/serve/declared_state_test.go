package serve

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/core/store/disk"
	"github.com/myelin-mqtt/myelin/internal/parts/devices"
	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/wait"
)

func (s *site) hasState(device, want string) {
	s.t.Helper()
	answers(s, "device", values{"device": device}, want, func(d devices.DeviceDetail) string {
		return strings.TrimSpace(d.ID + " " + d.State + " " + d.Attention)
	})
}

// addRetained adds year-old retained messages, by topic, to the store of a stopped broker.
func (s *site) addRetained(imported bool, messages map[string]string) {
	s.t.Helper()
	at := uint32(time.Now().AddDate(-1, 0, 0).Unix())
	_, err := disk.Import(s.ctx, s.dataOf(0), func(_ disk.Contents, yield func(any) error) error {
		for topic, payload := range messages {
			m, err := packet.NewPublish(&packet.Message{Topic: topic, Payload: []byte(payload), Retain: true}, at)
			if err != nil {
				return err
			}
			if imported {
				m = store.MarkImported(m)
			}
			if err := yield(&disk.RetainedLine{MessageLine: disk.MessageLine{Topic: topic, Made: m}}); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		s.t.Fatal(err)
	}
}

// wetSensor returns the retained messages of a leak sensor with a user of the same name.
func wetSensor(name string) map[string]string {
	const form = `{"dev": {"ids": %q, "name": "In %[1]s"}, "~": "devices/%[1]s", "stat_t": "~/wet", "avty_t": "~/status",
		"dev_cla": "moisture"}`
	return map[string]string{
		"homeassistant/binary_sensor/" + name + "/config": fmt.Sprintf(form, name),
		"devices/" + name + "/wet":                        "ON",
		"devices/" + name + "/status":                     "online",
	}
}

func TestImportedMessagesAreNoSignsOfLife(t *testing.T) {
	t.Parallel()
	s := startWithDevices(t, 1)
	defer s.stop()
	s.stop()
	s.addRetained(false, wetSensor("bath"))
	s.addRetained(true, wetSensor("cellar"))
	s.addRetained(true, map[string]string{
		"zigbee2mqtt/bridge/devices":    `[{"friendly_name": "hall", "ieee_address": "0x1", "type": "EndDevice"}]`,
		"zigbee2mqtt/hall":              `{"smoke": true}`,
		"zigbee2mqtt/hall/availability": "online",
	})
	s.start()
	s.hasState("In bath", "declared:In bath online alarm")
	s.ctl("watch-device", values{"all": "detectors", "interval": "1s"})
	answers(s, "device", values{"device": "In bath"}, "1", func(d devices.DeviceDetail) string { return fmt.Sprint(len(d.Matches)) })
	s.hasState("In cellar", "declared:In cellar unknown")
	s.hasState("hall", "zigbee:hall unknown")
	answers(s, "device-timeline", values{"device": "hall"}, "detected (last known)", func(l devices.DeviceTimeline) (text string) {
		for _, v := range l.Values {
			text += v.Meaning
		}
		return text
	})

	s.send(s.declarer(0, "cellar"), "devices/cellar/wet", "ON", true)
	answers(s, "device", values{"device": "cellar"}, "1", func(d devices.DeviceDetail) string { return fmt.Sprint(len(d.Matches)) })
}

func TestAnImportedDetectorJoinsItsClientWithoutAHistory(t *testing.T) {
	t.Parallel()
	s := startWithDevices(t, 1)
	defer s.stop()
	s.stop()
	s.nodes[0].flags = slices.DeleteFunc(s.nodes[0].flags, func(f config.Flag) bool { return f.Name == "history-topics" })
	s.addRetained(true, wetSensor("bath"))
	s.addRetained(true, wetSensor("cellar"))
	s.start()
	s.lists(nil, "declared:In bath unknown, declared:In cellar unknown")
	s.send(s.declarer(0, "bath"), "devices/bath/status", "online", true)
	s.send(s.declarer(0, "cellar"), "devices/cellar/wet", "OFF", false)
	s.lists(nil, "user:bath online, user:cellar online")
}

func TestTheOnlyDeviceOfAClientIsUnavailable(t *testing.T) {
	t.Parallel()
	s := startWithDevices(t, 1)
	defer s.stop()
	hub := s.declarer(0, "hub")
	s.ctl("watch-device", values{"device": "hub", "silent": "1s", "interval": "1s"})
	s.declare(hub, "1", "Boiler", `"p": "sensor", "name": "Pressure"`)
	s.send(hub, "devices/hub/Boiler/status", "offline", true)
	s.hasState("hub", "user:hub offline alert")
	s.send(hub, "devices/hub/Boiler/status", "online", true)
	s.hasState("hub", "user:hub online")
}

func TestValuesAfterALateWillShowThatAClientIsOnline(t *testing.T) {
	t.Parallel()
	s := startWithDevices(t, 1)
	defer s.stop()
	old := s.declarer(0, "hub")
	s.declare(old, "1", "Boiler", `"p": "sensor", "name": "Pressure"`)
	hub := s.dial(0, "hub", client.Options{ClientID: "restarted"})
	connected := time.Now().Unix()
	wait.Within(t, time.Minute, "the next second", func() bool { return time.Now().Unix() > connected })
	s.send(old, "devices/hub/Boiler/status", "offline", true)
	s.leave(old)
	s.hasState("hub", "user:hub offline")
	answers(s, "device", values{"device": "hub"}, "online", func(d devices.DeviceDetail) string {
		s.send(hub, "devices/hub/Boiler", "1.3", false)
		return d.State
	})
}

func TestAClientThatReportsValuesIsOnline(t *testing.T) {
	t.Parallel()
	s := startWithDevices(t, 1)
	defer s.stop()
	hub := s.declarer(0, "hub")
	s.declare(hub, "1", "Boiler", `"p": "sensor", "name": "Pressure"`)
	s.send(hub, "devices/hub/Boiler/status", "offline", true)
	s.leave(hub)
	hub = s.dial(0, "hub", client.Options{ClientID: "hub"})
	s.hasState("hub", "user:hub offline")
	answers(s, "device", values{"device": "hub"}, "online", func(d devices.DeviceDetail) string {
		s.send(hub, "devices/hub/Boiler", "1.3", false)
		return d.State
	})

	s.send(hub, "devices/hub/Boiler/status", "offline", true)
	s.hasState("hub", "user:hub offline")
	s.send(hub, "homeassistant/sensor/room/config", `{"dev": {"ids": "1"}, "stat_t": "devices/hub/room"}`, false)
	s.hasState("hub", "user:hub online")
}

func TestAConnectivityValueIsNoAvailability(t *testing.T) {
	t.Parallel()
	const shared = `, "avty_t": "devices/hub/status"`
	s := startWithDevices(t, 1)
	defer s.stop()
	hub := s.declarer(0, "hub")
	s.declare(hub, "1", "Pump", `"p": "binary_sensor", "dev_cla": "connectivity"`+shared)
	s.declare(hub, "2", "Tank", `"p": "sensor", "name": "Pressure"`+shared)
	s.send(hub, "devices/hub/status", "online", false)
	s.send(hub, "devices/hub/Tank", "1", false)
	s.send(hub, "devices/hub/Pump", "OFF", false)
	s.hasState("Tank", "declared:hub/Tank online")
	s.hasState("Pump", "declared:hub/Pump online")
}

func TestACommandLeavesAValueWithItsDeclarer(t *testing.T) {
	t.Parallel()
	s := startWithDevices(t, 1)
	defer s.stop()
	hub := s.declarer(0, "hub")
	s.declare(hub, "1", "Fan", `"p": "switch", "name": "Fan", "cmd_t": "devices/hub/Fan"`)
	s.send(hub, "devices/hub/Fan", "OFF", false)
	s.showsValue("hub", "Fan off with 0 points")
	s.ctl("user-add", values{"user": "home", "password": "secret", "kind": "app"})
	s.send(s.dial(0, "home", client.Options{ClientID: "home"}), "devices/hub/Fan", "ON", false)
	s.showsValue("hub", "Fan on with 0 points")
	s.showsValue("home", "")
}
