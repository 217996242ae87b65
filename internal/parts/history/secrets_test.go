package history

import (
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
)

// generated returns the filters of the generated configuration.
func generated() Settings {
	h := Settings{Topics: []string{"#"}}
	for line := range strings.Lines(first) {
		if filter, ok := strings.CutPrefix(strings.TrimSpace(line), "- "); ok {
			h.Except = append(h.Except, filter)
		}
	}
	return h
}

func TestTheGeneratedHistoryKeepsNoSecretsOfAGateway(t *testing.T) {
	h := generated()
	for _, base := range []string{"zigbee2mqtt/", "garage/", "home/zigbee/"} {
		for name, want := range map[string]bool{
			"bridge/response/backup": false, "bridge/request/options": false, "bridge/request/install_code/add": false,
			"bridge/logging": false, "bridge/state": true, "bridge/event": true, "lamp": true, "lamp/set": true,
		} {
			if got := h.Keeps(base + name); got != want {
				t.Errorf("keeps %s: got %v, want %v", base+name, got, want)
			}
		}
	}
	for _, filter := range secretFilters {
		if !strings.Contains(first, "- "+filter+"\n") {
			t.Errorf("first.yaml lacks %s", filter)
		}
	}
}

func TestTheCheckNamesTheMissingFilters(t *testing.T) {
	older := Settings{Topics: []string{"#"}, Except: []string{"zigbee2mqtt/bridge/logging", "+/bridge/request/#"}}
	got := keptSecrets(older, fault.Fault{})
	if len(got) != 1 || !strings.HasPrefix(got[0].Hint, "add +/bridge/response/#, +/bridge/logging, +/+/") {
		t.Errorf("got %+v, want a warning with the filters that are missing", got)
	}
	for _, safe := range []Settings{
		{}, generated(), {Topics: []string{"zigbee2mqtt/+"}}, {Topics: []string{"#"}, Except: []string{"zigbee2mqtt/bridge/#"}},
	} {
		if got := keptSecrets(safe, fault.Fault{}); got != nil {
			t.Errorf("%+v: got %v, want no warning", safe, got)
		}
	}
}
