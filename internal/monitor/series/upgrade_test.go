package series

import (
	"bytes"
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"go.etcd.io/bbolt"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

// TestHistoryOfFirstRelease opens a history that a program of commit 1b3d19d has left when it was killed:
// most results are in the database, and some are in the inbox.
func TestHistoryOfFirstRelease(t *testing.T) {
	dir := t.TempDir()
	must(t, os.CopyFS(dir, os.DirFS("testdata/1b3d19d")))
	s := open(t, Options{Dir: dir})
	var want []probe.Result
	for i := range 200 {
		at := day.Add(time.Duration(i) * time.Minute)
		r := run("door", at, float64(5+i%40))
		if i%20 == 7 {
			r = failed("door", at, probe.FailRefused)
		}
		want = append(want, r)
	}
	q := Query{From: day, To: day.Add(24 * time.Hour)}
	got := results(t, s, q, true)
	if len(got) != len(want) {
		t.Fatalf("%d results, want %d", len(got), len(want))
	}
	for i := range want {
		if !reflect.DeepEqual(got[i], want[i]) {
			t.Errorf("got  %+v\nwant %+v", got[i], want[i])
		}
	}
	must(t, s.Checkpoint())
	all, err := s.Sum(q)
	must(t, err)
	if all.Runs != 200 || all.Errors() != 10 {
		t.Errorf("got %d runs and %d errors, want 200 and 10", all.Runs, all.Errors())
	}
	latest, err := s.Latest()
	must(t, err)
	door := latest[Series{"door", "cellar"}]
	if len(latest) != 1 || !door.Since.Equal(day.Add(188*time.Minute)) || !reflect.DeepEqual(*door.Result, want[199]) {
		t.Errorf("the latest are %+v", latest)
	}
}

// TestDamagedHourOfFirstRelease: an hour that cannot be read does not keep the rest from being opened.
func TestDamagedHourOfFirstRelease(t *testing.T) {
	dir := t.TempDir()
	must(t, os.CopyFS(dir, os.DirFS("testdata/1b3d19d")))
	db, err := bbolt.Open(filepath.Join(dir, "history.db"), 0o600, nil)
	must(t, err)
	must(t, db.Update(func(tx *bbolt.Tx) error {
		b := tx.Bucket(bucketResults)
		first, _ := b.Cursor().First()
		return b.Put(bytes.Clone(first), []byte("damaged"))
	}))
	must(t, db.Close())
	s := open(t, Options{Dir: dir})
	latest, err := s.Latest()
	must(t, err)
	if door := latest[Series{"door", "cellar"}]; door.Result == nil || !door.Since.Equal(day.Add(188*time.Minute)) {
		t.Errorf("the latest are %+v", latest)
	}
}
