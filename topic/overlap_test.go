package topic

import (
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// TestCoversAndOverlap compares them with all short topics.
func TestCoversAndOverlap(t *testing.T) {
	var names []string
	for _, a := range []string{"", "a", "b", "c"} {
		names = append(names, a)
		for _, b := range []string{"", "a", "b", "c"} {
			names = append(names, a+"/"+b)
			for _, c := range []string{"", "a", "b", "c"} {
				names = append(names, a+"/"+b+"/"+c, a+"/"+b+"/"+c+"/d")
			}
		}
	}
	filters := rapid.Custom(func(t *rapid.T) string {
		levels := rapid.SliceOfN(rapid.SampledFrom([]string{"a", "b", "+"}), 1, 3).Draw(t, "levels")
		if rapid.Bool().Draw(t, "open") {
			levels = append(levels, "#")
		}
		return strings.Join(levels, "/")
	})
	rapid.Check(t, func(t *rapid.T) {
		a := filters.Draw(t, "a")
		b := filters.Draw(t, "b")
		all := true
		some := false
		for _, name := range names {
			inA := Match(a, name)
			inB := Match(b, name)
			all = all && (inA || !inB)
			some = some || (inA && inB)
		}
		if Covers(a, b) != all {
			t.Errorf("Covers(%q, %q) = %t, want %t", a, b, !all, all)
		}
		if Overlap(a, b) != some {
			t.Errorf("Overlap(%q, %q) = %t, want %t", a, b, !some, some)
		}
	})
}
