package track

import "testing"

func TestDeviceNames(t *testing.T) {
	for _, x := range [][3]string{
		{"home/+/state", "home/heater/state", "heater"}, {"home/#", "home/cellar/pump", "cellar/pump"}, {"+/+/state", "a/b/state", "a/b"},
		{"$share/g/home/+", "home/x", "x"}, {"#", "a/b", "a/b"}, {"home/#", "home", "home"},
		{"zigbee2mqtt/#/availability", "zigbee2mqtt/hall/lamp/availability", "hall/lamp"}, {"+/#/a/b", "x/y/a/b", "x/y"},
		{"zigbee2mqtt/bridge/state", "zigbee2mqtt/bridge/state", "zigbee2mqtt/bridge/state"},
	} {
		if got := DeviceName(x[0], x[1]); got != x[2] {
			t.Errorf("%s of %s: got %q, want %q", x[1], x[0], got, x[2])
		} else if back := TopicOf(x[0], got); x[1] != "home" && back != x[1] {
			t.Errorf("the topic of %s under %s is %q, want %q", got, x[0], back, x[1])
		}
	}
}
