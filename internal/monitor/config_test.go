package monitor

import (
	"testing"
	"time"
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
