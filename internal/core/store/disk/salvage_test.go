package disk

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/storetest"
)

// retaining creates a store with retained messages in one table and other records in another.
func retaining(t testing.TB, n int) (dir string) {
	t.Helper()
	dir = t.TempDir()
	e := open(t, Options{Dir: dir}, storetest.Limits{})
	put := func(i int, text string) {
		e.Publish(message(t, fmt.Sprintf("t/%06d", i), text, 1, true), nil, store.Inbound{}, make(answer, 1), 0)
	}
	for i := range n {
		put(i, strings.Repeat(fmt.Sprint(i), 50))
	}
	shut(e)
	compact(t, dir)
	e = open(t, Options{Dir: dir}, storetest.Limits{})
	put(5, "new")
	shut(e)
	return dir
}

// compact moves all data to tables of the last level.
func compact(t testing.TB, dir string) {
	t.Helper()
	db, err := pebble.Open(dir, &pebble.Options{FormatMajorVersion: databaseFormat, Logger: discardLog{}})
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(db.Compact(context.Background(), []byte{0}, []byte{0xFF}, false), db.Close()); err != nil {
		t.Fatal(err)
	}
}

// damagedDump returns the lines and the faults of the dump of a damaged store.
func damagedDump(t testing.TB, dir string) (lines int, faults []string, dump []byte) {
	t.Helper()
	v, err := OpenDamaged(dir, nil)
	if err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	w := json.NewEncoder(&out)
	err = v.Dump(context.Background(), Parts{Sessions: true, Queues: true, Retained: true, Catalog: true}, func(line any) error {
		if f, ok := line.(*FaultLine); ok {
			faults = append(faults, f.File+" "+f.Of+": "+f.What)
		} else {
			lines++
		}
		return w.Encode(line)
	})
	if err := errors.Join(err, v.Close()); err != nil {
		t.Fatal(err)
	}
	return lines, faults, out.Bytes()
}

// TestDumpDamagedTable checks that a damaged block costs only its own records, and a damaged file only those of the
// file. The rest can be restored.
func TestDumpDamagedTable(t *testing.T) {
	need.Long(t)
	const n = 5000
	whole := retaining(t, n)
	for name, x := range map[string]struct {
		harm  func(file string, text []byte) error
		least int // minimum number of lines
		fault string
	}{
		"one block": {func(file string, text []byte) error {
			text[len(text)/3] ^= 0xFF
			return os.WriteFile(file, text, 0o600)
		}, n - 500, "retained messages from topic"},
		"two blocks": {func(file string, text []byte) error {
			text[100] ^= 0xFF
			text[len(text)/2] ^= 0xFF
			return os.WriteFile(file, text, 0o600)
		}, n - 1000, "retained messages from topic"},
		"the end":  {func(file string, text []byte) error { return os.Truncate(file, int64(len(text)-10)) }, 1, "records from key"},
		"the file": {func(file string, _ []byte) error { return os.Remove(file) }, 1, "the file is missing"},
	} {
		dir := t.TempDir()
		if err := os.CopyFS(dir, os.DirFS(whole)); err != nil {
			t.Fatal(err)
		}
		tables, _ := filepath.Glob(filepath.Join(dir, "*.sst"))
		largest := ""
		text := []byte(nil)
		for _, file := range tables {
			if b, err := os.ReadFile(file); err == nil && len(b) > len(text) {
				largest = file
				text = b
			}
		}
		if err := x.harm(largest, text); err != nil {
			t.Fatal(err)
		}
		lines, faults, dump := damagedDump(t, dir)
		if lines < x.least || lines >= n || len(faults) == 0 ||
			!strings.Contains(strings.Join(faults, "\n"), x.fault) || !strings.Contains(faults[0], filepath.Base(largest)) {
			t.Errorf("%s: %d lines, want %d and more; faults:\n%s", name, lines, x.least, strings.Join(faults, "\n"))
		}
		if !bytes.Contains(dump, []byte(`"payload":"new"`)) {
			t.Errorf("%s: what is in a whole table is missing", name)
		}
		if _, got := restore(t, bytes.NewReader(dump)); got.Retained != lines || got.Faults != len(faults) {
			t.Errorf("%s: restored %+v, want %d retained messages and %d faults", name, got, lines, len(faults))
		}
	}
}

// TestDumpDamagedRecords checks that a damaged record does not affect others.
func TestDumpDamagedRecords(t *testing.T) {
	dir := t.TempDir()
	e := open(t, Options{Dir: dir}, storetest.Limits{})
	populate(t, e)
	shut(e)
	db, err := pebble.Open(dir, &pebble.Options{FormatMajorVersion: databaseFormat, Logger: discardLog{}})
	if err != nil {
		t.Fatal(err)
	}
	junk := []byte{1}
	for _, key := range [][]byte{messageKey(9, kindMessage), messageKey(20, kindTargets), retainedKey([]byte("kept")),
		filterKey(1, "t/#")} {
		if err := db.Set(key, junk, nil); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(db.Delete(messageKey(30, kindMessage), nil), db.Delete(messageKey(40, kindTargets), nil),
		db.Close()); err != nil {
		t.Fatal(err)
	}
	lines, faults, dump := damagedDump(t, dir)
	all := strings.Join(faults, "\n")
	for _, want := range []string{
		"message 9: damaged record", "targets of messages from 20 on: damaged record",
		"messages 30 to 30: 1 of them wait for sessions, and are missing",
		"message 40: the message is in no record of targets", `retained message of "kept": damaged record`,
		`subscription to "t/#" of session 1 (client "a"): damaged record`,
	} {
		if !strings.Contains(all, want) {
			t.Errorf("no %s in\n%s", want, all)
		}
	}
	if want := 2 + 598 - 2*4; lines != want || len(faults) != 6 {
		t.Errorf("%d lines, want %d; %d faults:\n%s", lines, want, len(faults), all)
	}
	if _, got := restore(t, bytes.NewReader(dump)); got.Sessions != 2 || got.Faults != 6 || got.Missing == 0 {
		t.Errorf("restored %+v, want 2 sessions, 6 faults and some missing messages", got)
	}
}

// TestDumpDamagedLog checks that records before the damaged part of a log are dumped.
func TestDumpDamagedLog(t *testing.T) {
	crash := vfs.NewCrashableMem()
	e := fill(t, crash)
	whole := readFiles(t, crash.CrashClone(vfs.CrashCloneCfg{}))
	shut(e)
	for name := range whole {
		if !strings.HasSuffix(name, ".log") || name < "000004.log" { // the first log was converted to tables
			continue
		}
		bad := bytes.Clone(whole[name])
		bad[1000] ^= 0xFF
		v, err := OpenDamaged("data", whole.write(t, name, bad))
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		lines := 0
		faults := ""
		err = v.Dump(context.Background(), Parts{Sessions: true, Queues: true, Retained: true}, func(line any) error {
			lines++
			if f, ok := line.(*FaultLine); ok {
				faults += f.File
			}
			return nil
		})
		if err := errors.Join(err, v.Close()); err != nil || lines < 10 || !strings.Contains(faults, name) {
			t.Errorf("%s: %d lines, faults %q: %v", name, lines, faults, err)
		}
	}
}

// TestDumpDamagedClosedLog checks that damage in one log does not affect the next one.
func TestDumpDamagedClosedLog(t *testing.T) {
	crash := vfs.NewCrashableMem()
	begun, goOn := make(chan struct{}), make(chan struct{}) // block the conversion of the first log to a table
	var once sync.Once
	o := Options{Dir: "data", MemTableBytes: 64 << 10, ReserveBytes: -1}
	o.FS = errorfs.Wrap(crash, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpCreate && strings.HasSuffix(op.Path, ".sst") {
			once.Do(func() { close(begun); <-goOn })
		}
		return nil
	}))
	e := open(t, o, storetest.Limits{})
	for i, left := 0, 10; left > 0; i++ {
		if names, _ := crash.List("data"); len(slices.DeleteFunc(names, func(n string) bool { return !strings.HasSuffix(n, ".log") })) > 1 {
			<-begun
			left--
		}
		do(t, func(c store.Completer) (bool, error) {
			return e.Publish(message(t, fmt.Sprintf("t/%06d", i), strings.Repeat("x", 1000), 1, true), nil, store.Inbound{}, c, 0)
		})
	}
	killed := crash.CrashClone(vfs.CrashCloneCfg{})
	close(goOn)
	shut(e)
	all := readFiles(t, killed)
	var logs []string
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if strings.HasSuffix(name, ".log") {
			logs = append(logs, name)
		}
	}
	topics := func(in vfs.FS) (seen []string, faults int) {
		v, err := OpenDamaged("data", in)
		if err != nil {
			t.Fatal(err)
		}
		err = v.Dump(context.Background(), Parts{Retained: true}, func(line any) error {
			if r, ok := line.(*RetainedLine); ok {
				seen = append(seen, r.Topic)
			} else {
				faults++
			}
			return nil
		})
		if err := errors.Join(err, v.Close()); err != nil {
			t.Fatal(err)
		}
		return seen, faults
	}
	whole, faults := topics(killed)
	if len(logs) != 2 || faults != 0 {
		t.Fatalf("got the logs %v and %d faults, want 2 logs and no fault", logs, faults)
	}
	first := all[logs[0]]
	flipped := bytes.Clone(first)
	flipped[len(first)/2] ^= 0xFF
	starts := records(logs[0], first)
	for name, bad := range map[string][]byte{"changed byte": flipped, "cut between two records": first[:starts[len(starts)/2]]} {
		got, faults := topics(all.write(t, logs[0], bad))
		if faults != 1 || len(got) < len(whole)/3 || len(got) >= len(whole) ||
			got[0] != whole[0] || got[len(got)-1] != whole[len(whole)-1] {
			t.Errorf("%s: %d topics of %d, %d faults: %v", name, len(got), len(whole), faults, got)
		}
	}
}
