package devices

import (
	"strings"
	"testing"
)

func TestSuggestionsForADeviceThatDeclaresItself(t *testing.T) {
	for topics, want := range map[string]string{
		"homeassistant/sensor/boiler/a/config homeassistant/switch/boiler/b/config heat/a heat/b": "heat/# homeassistant/+/boiler/#",
		"homeassistant/device/boiler/config heat/state":                                           "heat/state homeassistant/+/boiler/#",
		"homeassistant/sensor/a/state homeassistant/switch/b/state":                               "",
		"homeassistant/sensor/boiler/a/config taken/a taken/b":                                    "homeassistant/+/boiler/#",
	} {
		isFree := func(filter string) bool { return !strings.HasPrefix(filter, "taken") }
		if got := strings.Join(suggest(strings.Fields(topics), func(string) bool { return false }, isFree), " "); got != want {
			t.Errorf("%s: got %q, want %q", topics, got, want)
		}
	}
}
