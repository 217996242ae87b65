package config

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// TestReleased checks that each setting of the releases has its names, its kind and its values.
func TestReleased(t *testing.T) {
	list, err := os.ReadFile("../../../test/released/testdata/settings.txt")
	if err != nil {
		t.Fatal(err)
	}
	keys := map[string]Key{}
	for _, k := range Keys() {
		keys[k.Name] = k
	}
	for line := range strings.Lines(string(list)) {
		names, rest, _ := strings.Cut(strings.TrimSpace(line), ": ")
		kind, values, _ := strings.Cut(rest, ":")
		f := strings.Fields(names) // in the file, in the environment, as a flag
		k, there := keys[f[0]]
		if !there || k.Env != f[1] || k.Flag != strings.TrimPrefix(f[2], "-") || string(k.Kind) != kind {
			t.Errorf("%s: it is now %q %q %q, a %s", line, k.Name, k.Env, k.Flag, k.Kind)
		}
		for _, v := range strings.Fields(values) {
			if !slices.Contains(k.Words, v) {
				t.Errorf("%s: the value %s is gone", k.Name, v)
			}
		}
	}
}
