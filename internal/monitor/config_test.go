package monitor

import (
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
)

// TestMisspelledKeep checks that a typing error does not shorten the history unnoticed.
func TestMisspelledKeep(t *testing.T) {
	c, err := Read("m.yaml", []byte("keep: {result: 90d, hours: 3d}\nprobes: [{name: a, target: 'mqtt://localhost'}]"), Options{})
	if err != nil {
		t.Fatal(err)
	}
	if got := c.Ignored.Error(); got != `m.yaml:1: unknown key "result" in section keep` || c.Keep != (Keep{Hours: Days(72 * time.Hour)}) {
		t.Errorf("ignored: %s; keep: %+v", got, c.Keep)
	}
}

// TestSpellingsOfSections reads sections as earlier releases did.
func TestSpellingsOfSections(t *testing.T) {
	for text, want := range map[string]Keep{
		`keep: ""`:   {},
		`status: ""`: {},
		"keep: {<<: {results: 1h, hours: 1h}, hours: 2h}": {Results: Days(time.Hour), Hours: Days(2 * time.Hour)},
	} {
		c, err := Read("m.yaml", []byte(text+"\nprobes: [{name: a, target: 'mqtt://localhost'}]"), Options{})
		if err != nil {
			t.Errorf("%s: %v", text, err)
		} else if c.Keep != want || len(c.Ignored) > 0 {
			t.Errorf("%s: keep: %+v; ignored: %v", text, c.Keep, c.Ignored)
		}
	}
}

func TestDefaultsCountForEachProbe(t *testing.T) {
	text := "defaults: {locations: [" + strings.Repeat("a,", 2000) + "]}\nprobes: [" + strings.Repeat("{},", 2000) + "]"
	_, err := Read("m.yaml", []byte(text), Options{})
	if err == nil || !strings.HasPrefix(err.Error(), "m.yaml:1: with all its repetitions") {
		t.Errorf("got %.200v", err)
	}
}

func TestFaultsAreBounded(t *testing.T) {
	for _, list := range []string{"probes", "modules", "maintenance", "notify", "alerts", "objectives", "silences"} {
		_, err := Read("m.yaml", []byte(list+": ["+strings.Repeat("a,", 3000)+"]"), Options{})
		if n := len(fault.Of(err)); n == 0 || n > 1010 {
			t.Errorf("%s: got %d faults, want about 1000", list, n)
		}
	}
}
