package route

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// TestLevels compares all pages of random levels with a search through all names.
func TestLevels(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	words := []string{"", "a", "a-b", "a.b", "a0", "b", "$x", "\x01", "é"}
	for range 300 {
		var x Retained[int]
		names := map[string]int{}
		for i := range r.IntN(60) {
			var levels []string
			for range 1 + r.IntN(4) {
				levels = append(levels, words[r.IntN(len(words))])
			}
			if name := strings.Join(levels, "/"); name != "" {
				names[name] = i
				x.Set(name, i)
			}
		}
		for _, above := range []string{"", "a/", "/", "a//", "a/b/", "nothing/"} {
			want := map[string]string{}
			for name, i := range names {
				rest, below := strings.CutPrefix(name, above)
				if !below {
					continue
				}
				level, _, _ := strings.Cut(rest, "/")
				n := 0
				for other := range names {
					if strings.HasPrefix(other, above+level+"/") {
						n++
					}
				}
				if _, has := names[above+level]; !has {
					i = 0
				} else {
					i = names[above+level]
				}
				want[above+level] = fmt.Sprint(i, n)
			}
			got := map[string]string{}
			after := ""
			for {
				page := x.Levels(above, after, 2)
				for _, l := range page {
					if got[l.Name] != "" {
						t.Fatalf("%q below %q comes twice", l.Name, above)
					}
					got[l.Name] = fmt.Sprint(l.Message, l.Below)
					after = l.Place()
				}
				if len(page) < 2 {
					break
				}
			}
			if !maps.Equal(got, want) {
				t.Fatalf("below %q of %q: %v, want %v", above, slices.Sorted(maps.Keys(names)), got, want)
			}
		}
	}
}
