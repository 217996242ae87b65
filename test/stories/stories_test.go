//go:build unix

package stories

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"runtime/pprof"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/test/need"
)

var (
	count      = flag.Int("stories", 0, "the number of random stories on each shape; 0: a set that takes a few seconds")
	duration   = flag.Duration("for", 0, "tell random stories for this long on each shape, in place of -stories")
	firstSeed  = flag.Uint64("seed", 1, "the seed of the first random story")
	onlyShape  = flag.String("shape", "", "memory, disk or cluster; default: all")
	summary    = flag.Bool("summary", false, "continue after a failure, and print the shortest story of each kind")
	shrinks    = flag.Int("shrink", 2, "the number of failures of each kind that are shrunk and logged")
	transcript = flag.Bool("transcript", false, "print each line, and the packets and drops that follow it")
)

var fixedSet = map[shape]int{inMemory: 700, onDisk: 300, inCluster: 100}

const storiesPerCollection = 20

func TestMain(m *testing.M) {
	if need.Race {
		fixedSet = map[shape]int{inMemory: 200, onDisk: 60, inCluster: 20}
	}
	debug.SetGCPercent(800) // the heap is small, and each story starts new brokers
	check(os.Setenv("GODEBUG", os.Getenv("GODEBUG")+",tracebacklabels=1"))
	os.Exit(m.Run())
}

func eachShape(t *testing.T, f func(*testing.T, shape)) {
	if _, known := fixedSet[shape(*onlyShape)]; !known && *onlyShape != "" {
		t.Fatalf("there is no shape %q", *onlyShape)
	}
	for _, on := range []shape{inMemory, onDisk, inCluster} {
		if *onlyShape == "" || shape(*onlyShape) == on {
			t.Run(string(on), func(t *testing.T) { f(t, on) })
		}
	}
}

// TestFiles plays the stories that have failed once.
func TestFiles(t *testing.T) {
	eachShape(t, func(t *testing.T, on shape) {
		for _, file := range must(filepath.Glob("testdata/*.story")) {
			t.Run(strings.TrimSuffix(filepath.Base(file), ".story"), func(t *testing.T) {
				s, err := read(string(must(os.ReadFile(file))))
				if err != nil {
					t.Fatal(err)
				}
				if s.isScarce() {
					need.NoRace(t)
					need.Long(t) // TestScarce is the sample
				}
				if f := play(t, on, s); f != nil {
					t.Errorf("%s\n%s", f.kind, f.text)
				}
			})
		}
	})
}

func TestShrink(t *testing.T) {
	s := story{"set queue=2 qos0", "a sub t qos=1", "wait 5", "p pub u; pub t qos=2 retain", "a drop"}
	got := shrink(s, func(s story) bool {
		return strings.Contains(s.String(), "sub t") && strings.Contains(s.String(), "retain")
	})
	if want := (story{"a sub t", "p pub t retain"}); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAPrintedStoryCanBeRead(t *testing.T) {
	for seed := range uint64(200) {
		want := generate(seed)
		if got, err := read("# a comment\n" + want.String()); err != nil || !slices.Equal(got, want) {
			t.Fatalf("seed %d: got %q, %v; want %q", seed, got, err, want)
		}
	}
	if _, err := read("a pub t qso=1"); err == nil {
		t.Error("an unknown option is accepted")
	}
}

// finding is a kind of failure.
type finding struct {
	failure
	seeds    []uint64
	shortest story
}

func TestRandom(t *testing.T) { tellRandom(t, generate, fixedSet) }

func TestScarce(t *testing.T) {
	need.Long(t)
	need.NoRace(t)
	tellRandom(t, generateScarce, map[shape]int{inMemory: 3, onDisk: 2, inCluster: 1})
}

// tellRandom plays invented stories. fixed is their number on each shape, unless a flag sets it.
func tellRandom(t *testing.T, invent func(seed uint64) story, fixed map[shape]int) {
	eachShape(t, func(t *testing.T, on shape) {
		found := map[string]*finding{}
		told := 0
		failed := 0
		began := time.Now()
		for seed := *firstSeed; more(fixed[on], told, began) && (*summary || failed == 0); seed++ {
			// If the broker panics, the label in the stack trace tells the seed.
			pprof.Do(t.Context(), pprof.Labels("seed", fmt.Sprint(seed)), func(context.Context) {
				told++
				if !examine(t, on, seed, invent(seed), found) {
					failed++
				}
			})
			// A closed broker counts as live until two collections have emptied its pools. With the rare collections
			// of TestMain, the heap would therefore grow from each collection to the next.
			if told%storiesPerCollection == 0 {
				runtime.GC()
			}
		}
		t.Logf("%d of %d stories from seed %d fail, in %v", failed, told, *firstSeed, time.Since(began).Round(time.Millisecond))
		for _, kind := range slices.Sorted(maps.Keys(found)) {
			f := found[kind]
			first := f.seeds[:min(len(f.seeds), 5)]
			t.Errorf("\n# %s\n# %s\n# on %s, %d times, seeds %v\n%v", kind, f.text, on, len(f.seeds), first, f.shortest)
		}
	})
}

func more(fixed, told int, began time.Time) bool {
	switch {
	case *duration > 0:
		return time.Since(began) < *duration
	case *count > 0:
		return told < *count
	case need.Race:
		return told < fixed
	}
	return told < need.Sample(fixed) // not in TestMain, where the cache of results does not see the environment
}

// examine plays a random story, and reports whether it holds. It shrinks the first few failures of each kind.
func examine(t *testing.T, on shape, seed uint64, s story, found map[string]*finding) bool {
	got := play(t, on, s)
	if got == nil {
		return true
	}
	if found[got.kind] == nil {
		found[got.kind] = new(finding)
	}
	f := found[got.kind]
	if f.seeds = append(f.seeds, seed); len(f.seeds) > *shrinks && f.shortest != nil {
		return false
	}
	if *shrinks > 0 && !*transcript {
		s = shrink(s, func(s story) bool {
			other := play(t, on, s)
			if other == nil || other.kind != got.kind {
				return false
			}
			got = other
			return true
		})
		t.Logf("seed %d: %s: %s", seed, got.kind, strings.Join(s, " | "))
	}
	if f.shortest == nil || len(s.String()) < len(f.shortest.String()) {
		f.failure = *got
		f.shortest = s
	}
	return false
}
