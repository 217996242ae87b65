package devices

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func TestWithoutFirstLeavesWhatSortingWould(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for size := range 40 {
		var all []place
		for range size {
			all = append(all, place{Key: random.Int64N(3), Name: string(rune('a' + random.IntN(9)))})
		}
		sorted := slices.SortedFunc(slices.Values(all), place.compare)
		for n := range size + 2 {
			got := slices.SortedFunc(slices.Values(withoutFirst(slices.Clone(all), n)), place.compare)
			if want := sorted[min(n, size):]; !slices.Equal(got, want) {
				t.Fatalf("without %d of %v: got %v, want %v", n, all, got, want)
			}
		}
	}
}

func TestNamesSortWithoutRegardToCase(t *testing.T) {
	want := []string{"attic", "Bath", "bath", "BATH 2", "cellar", "Zoo", "ärmel", "Öl"}
	for i, a := range want {
		for _, b := range want[i+1:] {
			first := place{Name: a}
			second := place{Name: b}
			if first.compare(second) >= 0 || second.compare(first) <= 0 {
				t.Errorf("%s does not come before %s", a, b)
			}
		}
	}
}
