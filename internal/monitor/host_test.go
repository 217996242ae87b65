package monitor

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/monitor/alert"
	"github.com/myelin-mqtt/myelin/internal/monitor/series"
)

var testHost = &Host{
	Broker:    Broker{Target: "tcp://127.0.0.1:1", Username: "(monitor)", Password: "secret"},
	Listeners: []Listener{{"a", "tcp://127.0.0.1:1"}, {"b", "tcp://127.0.0.1:2"}},
	Data:      "of-the-broker",
}

func readInBroker(t *testing.T, dir, text string) *Config {
	t.Helper()
	c, err := Read(filepath.Join(dir, "monitor.yaml"), []byte(text), Options{Host: testHost})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestFileKeepsTheAlertOfAListener(t *testing.T) {
	c := readInBroker(t, t.TempDir(), "alerts: [{name: certificate, when: certificate_days < 14}]")
	c, _ = c.withStored(Stored{Receivers: []Receiver{{Name: "phone", Kind: "ntfy", URL: "http://127.0.0.1:1/a"}}}, Broker{})
	if !slices.ContainsFunc(c.plan.Rules, func(r *alert.Rule) bool { return r.Name == "down" && r.Matches("round trip by a", nil) }) {
		t.Errorf("got the rules %v, want down for the listeners", c.plan.RuleNames())
	}
}

func TestOnlyTheHostGetsItsLogin(t *testing.T) {
	c := readInBroker(t, t.TempDir(), "probes: [{name: here}, {name: ann, username: ann}, {name: other, target: 'tcp://127.0.0.1:3'}]")
	var got []string
	for _, e := range c.probes {
		got = append(got, e.Username)
	}
	if want := []string{"(monitor)", "ann", "", "(monitor)", "(monitor)"}; !slices.Equal(got, want) {
		t.Errorf("the probes log in as %q, want %q", got, want)
	}
}

func TestFolderInABroker(t *testing.T) {
	dir := t.TempDir()
	check := func(text, data, location string) {
		t.Helper()
		if c := readInBroker(t, dir, text); c.Data != data || c.Location != location {
			t.Errorf("%s: got %s at %q, want %s at %q", text, c.Data, c.Location, data, location)
		}
	}
	check("probes: []", testHost.Data, hostLocation)
	check("data: past", filepath.Join(dir, "past"), "")
	earlier := filepath.Join(dir, defaultData)
	if err := os.Mkdir(earlier, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(earlier, series.File), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	check("probes: []", earlier, "")
}
