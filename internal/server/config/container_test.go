package config

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestListenersInContainer(t *testing.T) {
	for text, want := range map[string][]string{
		"log: {level: info}":            PublicListeners(),
		"listeners: ['tcp://:18830']\n": {"tcp://:18830"},
	} {
		file := filepath.Join(t.TempDir(), "myelin.yaml")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		c, faults := Load(file, []string{ContainerVariable + "=1"}, nil)
		var got []string
		for _, l := range c.Listeners {
			got = append(got, l.URL)
		}
		if len(faults) > 0 || !slices.Equal(got, want) {
			t.Errorf("%s: got %q and the faults %v, want %q", text, got, faults, want)
		}
	}
}
