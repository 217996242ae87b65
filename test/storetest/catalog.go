package storetest

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// RunCatalog tests a store.Catalog. open returns two handles to the same empty catalog, on different nodes if the store
// is a cluster.
func RunCatalog(t *testing.T, open func(t *testing.T) (here, there store.Catalog)) {
	for name, test := range map[string]func(t *testing.T, here, there store.Catalog){
		"Changes": testCatalogChanges, "Refusals": testCatalogRefusals, "Portions": testCatalogPortions, "Race": testCatalogRace,
	} {
		t.Run(name, func(t *testing.T) {
			here, there := open(t)
			test(t, here, there)
		})
	}
}

// Put returns an edit. An empty value removes the record.
func Put(key, value string, expect uint64) store.Edit {
	return store.Edit{Key: key, Value: []byte(value), Expect: expect}
}

// Change makes a change that must succeed.
func Change(t testing.TB, c store.Catalog, audit string, edits ...store.Edit) uint64 {
	t.Helper()
	version, err := c.Change(t.Context(), store.Change{Edits: edits, Audit: []byte(audit)})
	if err != nil {
		t.Fatal(err)
	}
	return version
}

// Follower remembers the records that it gets, each as "key=value@version".
type Follower struct {
	mu  sync.Mutex
	got []string
}

// Follow returns a Follower of the records with a prefix.
func Follow(t testing.TB, c store.Catalog, prefix string) *Follower {
	t.Helper()
	f := new(Follower)
	err := c.Follow(prefix, func(records []store.Record) {
		f.mu.Lock()
		defer f.mu.Unlock()
		for _, r := range records {
			f.got = append(f.got, fmt.Sprintf("%s=%s@%d", r.Key, r.Value, r.Version))
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// Take returns the records since the last call, separated by spaces.
func (f *Follower) Take() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	all := strings.Join(f.got, " ")
	f.got = nil
	return all
}

// Expect checks the records received since the last call of Take or Expect. They must equal want, in the format of
// Take.
func (f *Follower) Expect(t testing.TB, want string) {
	t.Helper()
	if got := f.Take(); got != want {
		t.Errorf("the follower got %.300q, want %.300q", got, want)
	}
}

// ExpectAudit checks the newest audit entries before a version, at most three, against want. Each has the form
// "entry@version".
func ExpectAudit(t testing.TB, c store.Catalog, before uint64, want ...string) {
	t.Helper()
	var got []string
	err := c.Audit(before, func(version uint64, entry []byte) bool {
		got = append(got, fmt.Sprintf("%s@%d", entry, version))
		return len(got) < 3
	})
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("audit entries before %d: %q, %v; want %q", before, got, err, want)
	}
}

func testCatalogChanges(t *testing.T, here, there store.Catalog) {
	all := Follow(t, here, "")
	users := Follow(t, there, "u/")
	ExpectAudit(t, there, 0)
	Change(t, here, "add", Put("u/b", "1", 0), Put("u/a", "2", 0), Put("v", "3", 0), Put("u", "4", 0))
	all.Expect(t, "u=4@1 u/a=2@1 u/b=1@1 v=3@1")
	users.Expect(t, "u/a=2@1 u/b=1@1")
	Change(t, there, "", Put("u/a", "", 1), Put("u/b", "5", 1))
	Change(t, here, "note")
	Change(t, here, "remove", Put("v", "", 1))
	if version := Change(t, there, "again", Put("u/a", "6", 0)); version != 5 {
		t.Errorf("the fifth change has version %d, want 5", version)
	}
	all.Expect(t, "u/a=@2 u/b=5@2 v=@4 u/a=6@5")
	users.Expect(t, "u/a=@2 u/b=5@2 u/a=6@5")
	Follow(t, there, "u/").Expect(t, "u/a=6@5 u/b=5@2")
	for key, want := range map[string]string{"u/b": "5@2", "u/": "@0", "v": "@0", "": "@0"} {
		if r, err := here.Get(key); err != nil || fmt.Sprintf("%s@%d", r.Value, r.Version) != want {
			t.Errorf("%q is %+v, %v; want %s", key, r, err, want)
		}
	}
	ExpectAudit(t, here, 0, "again@5", "remove@4", "note@3")
	ExpectAudit(t, there, 4, "note@3", "add@1")
	ExpectAudit(t, there, 1)
}

func testCatalogRefusals(t *testing.T, here, there store.Catalog) {
	Change(t, here, "", Put("a", "1", 0))
	f := Follow(t, there, "")
	for _, c := range []struct {
		edit  store.Edit
		stale bool
	}{
		{Put("a", "2", 0), true}, {Put("a", "", 2), true}, {Put("z", "2", 1), true},
		{Put("", "2", 0), false}, {Put("b", "2", 0), false}, {store.Edit{Key: "c", Value: make([]byte, store.MaxChange)}, false},
	} {
		_, err := here.Change(t.Context(), store.Change{Edits: []store.Edit{Put("b", "1", 0), c.edit}, Audit: []byte("refused")})
		if err == nil || errors.Is(err, store.ErrStale) != c.stale {
			t.Errorf("edit of %q that expects %d: got %v, want an error (ErrStale: %v)", c.edit.Key, c.edit.Expect, err, c.stale)
		}
	}
	Change(t, here, "", Put("b", "3", 0))
	f.Expect(t, "a=1@1 b=3@2")
	ExpectAudit(t, there, 0)
}

func testCatalogPortions(t *testing.T, here, there store.Catalog) {
	var edits []store.Edit
	var want []string
	for i := range 3000 {
		key := fmt.Sprintf("%04d", i)
		value := strings.Repeat(strconv.Itoa(i), 1+i/20)
		edits = append(edits, Put(key, value, 0))
		want = append(want, key+"="+value+"@1")
	}
	Change(t, here, "", edits...)
	Follow(t, there, "").Expect(t, strings.Join(want, " "))
}

// testCatalogRace starts followers while writers compete to increment a counter. Each follower must get every later
// value exactly once.
func testCatalogRace(t *testing.T, here, there store.Catalog) {
	const last = 40
	var writers sync.WaitGroup
	for _, c := range []store.Catalog{here, there, here} {
		writers.Go(func() {
			for {
				r, err := c.Get("n")
				if r.Version == last {
					return
				}
				if err == nil {
					_, err = c.Change(t.Context(), store.Change{Edits: []store.Edit{Put("n", fmt.Sprint(r.Version+1), r.Version)}})
				}
				if err != nil && !errors.Is(err, store.ErrStale) {
					t.Error(err)
					return
				}
			}
		})
	}
	var followers []*Follower
	for range 50 {
		followers = append(followers, Follow(t, there, ""))
	}
	writers.Wait()
	var all string
	for i := 1; i <= last; i++ {
		all += fmt.Sprintf(" n=%d@%d", i, i)
	}
	for _, f := range followers {
		if got := f.Take(); !strings.HasSuffix(all, " "+got) {
			t.Fatalf("a follower got %q, want a suffix of %q", got, all)
		}
	}
}
