package reserve

import (
	"slices"
	"testing"
)

func TestReadsWithoutALimit(t *testing.T) {
	for _, r := range []*Reads{nil, {}} {
		for range 2 {
			if !r.Admit(1<<30, nil) || r.Portion(1<<20) != 1<<20 {
				t.Errorf("%+v limits a read", r)
			}
		}
	}
}

func TestReadsWaitForTheNextPeriod(t *testing.T) {
	const size = 1 << 20
	var r Reads
	var done []int
	var read func(n int)
	read = func(n int) {
		if r.Admit(size, func() { read(n) }) {
			done = append(done, n)
		}
	}
	r.Renew(size / 2)
	for n := range 5 {
		read(n)
	}
	if !r.Admit(SmallRead, nil) || r.Portion(size) != SmallRead {
		t.Error("small reads do not go on")
	}
	periods := []struct {
		bytes int64
		want  []int
	}{
		{size / 2, []int{0}}, // the first read has overdrawn its period
		{2 * size, []int{0, 1, 2}},
		{0, []int{0, 1, 2, 3, 4}},
	}
	for _, p := range periods {
		r.Renew(p.bytes)
		if !slices.Equal(done, p.want) {
			t.Fatalf("after a period of %d bytes: got the reads %v, want %v", p.bytes, done, p.want)
		}
	}
}

func TestQuietPeriodsSaveNoBytes(t *testing.T) {
	const size = 1 << 20
	var r Reads
	for range 10 {
		r.Renew(size)
	}
	admitted := 0
	for range 10 {
		if r.Admit(size, func() {}) {
			admitted++
		}
	}
	if admitted != 1 {
		t.Errorf("got %d reads of a period's size, want 1", admitted)
	}
}
