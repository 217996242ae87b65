package disk

import (
	"errors"
	"maps"
	"strings"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/myelin-mqtt/myelin/test/storetest"
)

// killedStore returns the files that a power cut leaves of a store, and its contents.
func killedStore(t *testing.T) (all files, want string) {
	crash := vfs.NewCrashableMem()
	e := fill(t, crash)
	all = readFiles(t, crash.CrashClone(vfs.CrashCloneCfg{}))
	all[syncedName] = readFiles(t, crash)[syncedName]
	shut(e)
	want, said, err := content(t, all.write(t, "", nil))
	if err != nil || said != "" {
		t.Fatalf("without damage: %v, said %q", err, said)
	}
	return all, want
}

// zeroed returns a copy in which some files hold only null bytes.
func (fs files) zeroed(names ...string) files {
	all := maps.Clone(fs)
	for _, name := range names {
		all[name] = make([]byte, len(all[name]))
	}
	return all
}

func (fs files) first(prefix string) (name string) {
	for n := range fs {
		if strings.HasPrefix(n, prefix) && (name == "" || n < name) {
			name = n
		}
	}
	return name
}

// checked returns the files in which Check finds faults, and its hint.
func checked(t *testing.T, in FS) (names, hint string) {
	sum, err := Check(t.Context(), "data", in, func(f Fault) { names += f.File + " " })
	if err != nil {
		t.Fatal(err)
	}
	return names, sum.Hint
}

func TestAZeroedFileWithoutDataIsReportedAndWrittenAgain(t *testing.T) {
	all, want := killedStore(t)
	for _, name := range []string{syncedName, all.first("OPTIONS-")} {
		in := all.zeroed(name).write(t, "", nil)
		if names, hint := checked(t, in); names != name+" " || !strings.Contains(hint, "start the broker") {
			t.Errorf("%s: the check finds %q, with the hint %q", name, names, hint)
		}
		if v, err := OpenDamaged("data", in); err != nil || v.Close() != nil {
			t.Errorf("%s: no dump is possible: %v", name, err)
		}
		if got, said, err := content(t, in); err != nil || got != want || !strings.Contains(said, name) {
			t.Errorf("%s: %v, said %q, content is right: %v", name, err, said, got == want)
		}
		if _, said, err := content(t, in); err != nil || said != "" {
			t.Errorf("%s: the second start: %v, said %q", name, err, said)
		}
	}
}

func TestAZeroedLogIsNoticedWithoutItsWitness(t *testing.T) {
	all, _ := killedStore(t)
	log := all.last(".log")
	in := all.zeroed(log, syncedName).write(t, "", nil)
	if names, _ := checked(t, in); !strings.Contains(names, log) {
		t.Errorf("the check finds %q, want %s", names, log)
	}
	_, _, err := content(t, in)
	if d, ok := errors.AsType[*DamageError](err); !ok || !d.Incomplete || !strings.HasSuffix(d.File, log) {
		t.Fatalf("the start returns %v, want the damage of %s", err, log)
	}
	if err := in.Remove("data/" + syncedName); err != nil { // as the hint says
		t.Fatal(err)
	}
	if _, said, err := content(t, in); err != nil || !strings.Contains(said, log) {
		t.Errorf("without %s: %v, said %q", syncedName, err, said)
	}
}

func TestNoHintNamesADumpThatCannotWork(t *testing.T) {
	all, _ := killedStore(t)
	for name, content := range all {
		if len(content) == 0 {
			continue
		}
		in := all.zeroed(name).write(t, "", nil)
		v, err := OpenDamaged("data", in)
		if err == nil {
			v.Close()
			continue
		}
		_, hint := checked(t, in)
		_, err = Open(Options{Dir: "data", FS: in})
		if d, ok := errors.AsType[*DamageError](err); !ok || strings.Contains(hint+d.Hint(), "store dump") {
			t.Errorf("%s prevents a dump; the start returns %#v, and the check has the hint %q", name, err, hint)
		}
	}
}

// TestAPowerCutLeavesNoDamagedWitness cuts the power before each operation of the first start, with the worst result:
// the names of files are durable, and what was not synced in them is lost.
func TestAPowerCutLeavesNoDamagedWitness(t *testing.T) {
	crash := vfs.NewCrashableMem()
	var mu sync.Mutex
	var cuts []FS
	e := open(t, Options{Dir: "data", ReserveBytes: -1, FS: errorfs.Wrap(crash, errorfs.InjectorFunc(func(op errorfs.Op) error {
		mu.Lock()
		defer mu.Unlock()
		if strings.Contains(op.Path, syncedName) && errors.Join(syncDir(crash, ""), syncDir(crash, "data")) == nil {
			cuts = append(cuts, crash.CrashClone(vfs.CrashCloneCfg{}))
		}
		return nil
	}))}, storetest.Limits{})
	shut(e)
	if len(cuts) < 3 {
		t.Fatalf("only %d cuts", len(cuts))
	}
	for i, in := range cuts {
		if b, ok := readFiles(t, in)[syncedName]; ok && zero(b) {
			t.Errorf("cut %d leaves the file without content", i)
		}
		if _, said, err := content(t, in); err != nil || strings.Contains(said, syncedName) {
			t.Errorf("cut %d: %v, said %q", i, err, said)
		}
	}
}
