package monitor

import (
	"strings"
	"testing"
)

func TestForeignFileIsRefusedByItsBeginning(t *testing.T) {
	for begin, want := range map[string]string{
		"":                           "got a list",
		"items:\n":                   `unknown key "items"`,
		"probes:\n":                  "",
		"keep: {dayz: 1}\nprobes:\n": "",
	} {
		got := checkLeadingKeys("f.yaml", []byte(begin+strings.Repeat("- name: a\n", 110_000))).Error()
		if !strings.Contains(got, want) || (want == "" && got != "") {
			t.Errorf("%q: got %q, want %q", begin, got, want)
		}
	}
}
