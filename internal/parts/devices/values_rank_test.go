package devices

import (
	"cmp"
	"strings"
	"testing"

	recorder "github.com/myelin-mqtt/myelin/internal/forward/history"
	"github.com/myelin-mqtt/myelin/packet"
)

// showsInList checks the values in the row of a device. Each message is a topic, a blank and a payload.
func showsInList(t *testing.T, zigbee *zigbeeDefinition, want string, messages ...string) {
	t.Helper()
	var c chart
	for _, m := range messages {
		topic, payload, _ := strings.Cut(m, " ")
		c.add(&recorder.Record{Message: packet.Message{Topic: topic, Payload: []byte(payload)}})
	}
	texts := each(c.brief(zigbee), func(v DeviceValue) string {
		text := v.Name + " " + cmp.Or(v.Meaning, v.Value) + v.Unit
		if v.Low {
			text += " low"
		}
		return text
	})
	if got := strings.Join(texts, ", "); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestListShowsWhatADeviceIsFor(t *testing.T) {
	showsInList(t, nil, "Power 40, POWER ON, Today 0.3", `tele/plug/STATE {"Heap":25,"POWER":"ON"}`,
		`tele/plug/SENSOR {"ENERGY":{"ApparentPower":48,"Current":0.2,"Factor":0.9,"Power":40,"Today":0.3,"Total":1.5}}`)
	showsInList(t, nil, "output on, apower 60, total 12.5", `s/events/rpc {"params":{"switch:0":{"apower":60,"output":true}}}`,
		`s/status/switch:0 {"aenergy":{"by_minute":[1,2,3],"total":12.5},"apower":60,"output":true}`)
	showsInList(t, nil, "relay/0 on, power 7", "shellies/a/relay/0 on", "shellies/a/relay/0/power 7", "shellies/a/online true")
	showsInList(t, nil, "pool_temperature 21, ph 7", "pool/sensor/ph/state 7", "pool/sensor/pool_temperature/state 21")
	showsInList(t, nil, "voltage 12, current 2", `meter {"voltage":12,"current":2}`)
}

func TestCommandsAreNoValues(t *testing.T) {
	showsInList(t, nil, "", "cmnd/plug/POWER ON", `zigbee2mqtt/lamp/set {"state":"ON"}`, "zigbee2mqtt/lamp/set/brightness 9",
		"shellies/a/relay/0/command on", "shellies/b/command/switch:0 on", `shellies/b/rpc {"method":"Switch.Set"}`)
}

func TestUnitsAreOnlyThoseThatAreStated(t *testing.T) {
	showsInList(t, nil, "Temperature 70°F, Humidity 40", `t {"AM2301":{"Humidity":40,"Temperature":70},"TempUnit":"F"}`)
	showsInList(t, nil, "Temperature 70", `t {"Temperature":70}`)
	showsInList(t, nil, "value 3bar", `t {"value":3,"unit":"bar"}`)
	list := parseList([]byte(`[{"friendly_name":"new","definition":null},
		{"friendly_name":"valve","definition":{"vendor":"Danfoss","model":"014G2461","exposes":[7,
		{"type":"climate","features":[{"property":"local_temperature","unit":"°C"}]},{"property":"battery","unit":"%"}]}}]`), nil)
	const report = `z/valve {"battery":80,"local_temperature":19}`
	showsInList(t, &list[0].Definition, "local_temperature 19, battery 80", report)
	showsInList(t, &list[1].Definition, "local_temperature 19°C, battery 80%", report)
	if got := list[0].Definition.title() + "," + list[1].Definition.title(); got != ",Danfoss 014G2461" {
		t.Errorf("got the models %q", got)
	}
}

func TestDoorsAndBatteries(t *testing.T) {
	zigbee := new(zigbeeDefinition)
	showsInList(t, zigbee, "contact closed, battery 100", `z/door {"battery":100,"contact":true,"device_temperature":21,"voltage":3025}`)
	showsInList(t, zigbee, "contact open, battery_low true low", `z/door {"battery_low":true,"contact":false}`)
	showsInList(t, nil, "contact true", `door {"contact":true}`)
	const climate = `t {"battery":12,"humidity":50,"pressure":990,"temperature":20}`
	showsInList(t, zigbee, "temperature 20, humidity 50, battery 12 low", climate)
	showsInList(t, nil, "temperature 20, humidity 50, battery 12", climate) // these may be volts
	showsInList(t, nil, "battery 9% low", `s/status/devicepower:0 {"battery":{"percent":9}}`)
}

func TestATerminalShowsUnitsAndMeanings(t *testing.T) {
	for want, v := range map[string]DeviceValue{
		"5 % (low)": {Value: "5", Unit: "%", Low: true}, "open": {Value: "false", Meaning: "open"},
	} {
		if got := v.InWords().(DeviceValue).Value; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
