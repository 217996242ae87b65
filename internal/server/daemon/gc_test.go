package daemon

import (
	"runtime"
	"runtime/debug"
	"testing"
)

func TestTuneGC(t *testing.T) {
	now := func() int {
		p := debug.SetGCPercent(100)
		debug.SetGCPercent(p)
		return p
	}
	before := now()
	for _, x := range []struct {
		env         []string
		start, then int
	}{
		{nil, startPercent, gcPercent},
		{[]string{"GOGC="}, startPercent, gcPercent},
		{[]string{"GOGC=400"}, before, before},
	} {
		ready, undo := tuneGC(x.env, false)
		if got := now(); got != x.start {
			t.Errorf("%v: %d at the start, want %d", x.env, got, x.start)
		}
		ready()
		if now() != x.then {
			t.Errorf("%v: %d after the start, want %d", x.env, now(), x.then)
		}
		undo()
		if now() != before {
			t.Errorf("%v: %d in the end, want %d", x.env, now(), before)
		}
	}
}

func TestPacedPercent(t *testing.T) {
	const mb = 1 << 20
	for name, x := range map[string]struct {
		live, allocated, most uint64
		want                  int
	}{
		"before the first collection": {0, 40 * mb, 32 * mb, gcPercent},
		"little garbage":              {8 * mb, 7 * mb, 32 * mb, gcPercent},
		"some garbage":                {8 * mb, 20 * mb, 32 * mb, 200},
		"much garbage":                {8 * mb, 900 * mb, 32 * mb, 400},
		"a small machine":             {8 * mb, 900 * mb, 4 * mb, gcPercent},
		"a large heap":                {500 * mb, 900 * mb, 32 * mb, largePercent},
		"a large heap of a node":      {150 * mb, 900 * mb, 128 * mb, 2 * largePercent},
	} {
		if got := growthPercent(x.live, x.allocated, x.most); got != x.want {
			t.Errorf("%s: %d, want %d", name, got, x.want)
		}
	}
}

func TestHeapWatch(t *testing.T) {
	const mb = 1 << 20
	type look struct {
		live, held, alloced uint64
		want                bool
	}
	for name, looks := range map[string][]look{
		"a small heap":         {{4 * mb, 7 * mb, 0, false}},
		"one of 2,000 clients": {{14 * mb, 24 * mb, 0, true}},
		"a quiet large one":    {{300 * mb, 500 * mb, 0, true}},
		"little slack":         {{300 * mb, 315 * mb, 0, false}},
		"in the surge": {
			{300 * mb, 500 * mb, 400 * mb, false}, {300 * mb, 500 * mb, 430 * mb, false}, {300 * mb, 500 * mb, 431 * mb, true},
		},
		"live above the held": {{300 * mb, 200 * mb, 0, false}},
		"what cannot be freed": {
			{300 * mb, 500 * mb, 0, true}, {300 * mb, 480 * mb, 0, false}, {300 * mb, 490 * mb, 0, false}, {300 * mb, 600 * mb, 0, true},
		},
	} {
		var h heapWatch
		for i, x := range looks {
			s := heapState{live: x.live, held: x.held, alloced: x.alloced}
			if got := h.surplus(s); got != x.want {
				t.Errorf("%s, look %d: %t, want %t", name, i, got, x.want)
			} else if got && i == 0 {
				h.left = looks[min(1, len(looks)-1)].held - s.live
			}
		}
	}
}

func TestHeapWatchReads(t *testing.T) {
	h := heapWatch{samples: heapSamples()}
	big := make([]byte, 64<<20)
	big[0] = 1
	runtime.GC()
	s := h.read()
	if s.live < 64<<20 || s.held < s.live || s.alloced < s.live {
		t.Errorf("with 64 MB in use: %+v", s)
	}
	runtime.KeepAlive(big)
}

func TestKeepTidyStops(t *testing.T) {
	manageHeap(nil, false)()
	manageHeap([]string{"GOGC=400"}, true)()
}

func TestSetGCPercent(t *testing.T) {
	now := func() int {
		p := debug.SetGCPercent(100)
		debug.SetGCPercent(p)
		return p
	}
	before := now()
	for env, want := range map[string]int{"": 400, "GOGC=70": before} {
		undo := SetGCPercent([]string{env}, 400)
		if got := now(); got != want {
			t.Errorf("%q: %d, want %d", env, got, want)
		}
		undo()
		if now() != before {
			t.Errorf("%q: %d in the end, want %d", env, now(), before)
		}
	}
}
