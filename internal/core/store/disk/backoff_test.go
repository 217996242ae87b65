package disk

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// brokenFS is a file system in which creating or writing some files fails.
type brokenFS struct {
	vfs.FS
	mu       sync.Mutex
	suffixes []string
	err      error // nil if everything works
	writes   bool  // files can be created, but not written
}

// fail makes operations on files with one of the suffixes fail with err. nil ends that.
func (f *brokenFS) fail(err error, suffixes ...string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.err = err
	f.suffixes = suffixes
}

func (f *brokenFS) fault(op, name string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.err == nil || f.writes != (op == "write") ||
		!slices.ContainsFunc(f.suffixes, func(s string) bool { return strings.HasSuffix(name, s) }) {
		return nil
	}
	return &os.PathError{Op: op, Path: name, Err: f.err}
}

func (f *brokenFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if err := f.fault("open", name); err != nil {
		return nil, err
	}
	x, err := f.FS.Create(name, c)
	return &brokenFile{x, f, name}, err
}

func (f *brokenFS) OpenReadWrite(name string, c vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	if err := f.fault("open", name); err != nil {
		return nil, err
	}
	return f.FS.OpenReadWrite(name, c, o...)
}

// ReuseForWrite fails as the operating system does, after the file was renamed.
func (f *brokenFS) ReuseForWrite(old, name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if err := f.Rename(old, name); err != nil {
		return nil, err
	}
	return f.OpenReadWrite(name, c)
}

func (f *brokenFS) Open(name string, o ...vfs.OpenOption) (vfs.File, error) {
	if err := f.fault("open", name); err != nil {
		return nil, err
	}
	return f.FS.Open(name, o...)
}

type brokenFile struct {
	vfs.File
	fs   *brokenFS
	name string
}

func (f *brokenFile) Write(p []byte) (int, error) {
	if err := f.fs.fault("write", f.name); err != nil {
		return 0, err
	}
	return f.File.Write(p)
}

// TestCannotWrite checks that messages are rejected while files cannot be created or written, that the database waits
// between its attempts, and that this is logged once. Afterwards everything works again, and acknowledged messages
// exist.
func TestCannotWrite(t *testing.T) {
	for _, x := range []struct {
		name     string
		err      error
		writes   bool
		suffixes []string
	}{
		{"no descriptor", syscall.EMFILE, false, []string{".sst", ".log"}},
		{"no descriptor for the log", syscall.ENFILE, false, []string{".log"}},
		{"no permission", syscall.EACCES, false, []string{".sst", ".log"}},
		{"no table", syscall.EIO, false, []string{".sst"}},
		{"tables cannot be written", syscall.EIO, true, []string{".sst"}},
	} {
		t.Run(x.name, func(t *testing.T) {
			t.Parallel()
			log := new(logged)
			disk := &brokenFS{FS: vfs.NewMem(), writes: x.writes}
			e := openWithLimitedSpace(t, disk, Options{MemTableBytes: 64 << 10, Logger: slog.New(slog.NewTextHandler(log, nil))})
			a := claim(t, e, store.ClaimRequest{ClientID: "a", Expiry: 100})
			y := new(tally)
			made := uint64(0)
			publish := func() error {
				made++
				y.mu.Lock()
				y.open++
				y.mu.Unlock()
				m := message(t, "t", fmt.Sprintf("%d %01000d", made, 0), 1, false)
				done, err := e.Publish(m, []store.Target{{To: a.s, QoS: 1}}, store.Inbound{}, y, made)
				if done {
					y.mu.Lock()
					y.open--
					y.mu.Unlock()
				}
				return err
			}
			for range 300 { // until the database reuses old logs
				if err := publish(); err != nil {
					t.Fatal(err)
				}
			}
			wait.Until(t, "all are acknowledged", func() bool { _, open := y.count(); return open == 0 })
			disk.fail(x.err, x.suffixes...)
			var err error
			wait.Until(t, "a message is refused", func() bool { err = publish(); return err != nil })
			if !errors.Is(err, store.ErrFull) || !errors.Is(e.Stats().Err, x.err) {
				t.Errorf("publish: %v; the store says %v", err, e.Stats().Err)
			}
			wait.Until(t, "it is logged", func() bool { return log.count("durable messages are rejected") == 1 })
			if n := log.count("level=ERROR"); n > 1+quietLimit {
				t.Errorf("%d errors were logged", n)
			}
			disk.fail(nil)
			e.awaitState(t, store.Healthy)
			wait.Until(t, "all are acknowledged", func() bool { _, open := y.count(); return open == 0 })
			if err := e.push(t, message(t, "t", "last", 1, false), a.s); err != nil {
				t.Errorf("publish: %v", err)
			}
			acked, _ := y.count()
			if got := len(bodies(a.s)); got != acked+1 || len(y.other) > 0 {
				t.Errorf("%d messages, %d were acknowledged; %v", got, acked, y.other)
			}
		})
	}
}

// TestFailuresAreSlow checks that repeated failures are delayed more and more, and occasional ones are not.
func TestFailuresAreSlow(t *testing.T) {
	var b backoff
	now := time.Now()
	sum := time.Duration(0)
	for range 20 {
		d := delay(b.failed(now), false)
		sum += d
		now = now.Add(d)
	}
	if sum < 10*time.Second {
		t.Errorf("20 failures take %v", sum)
	}
	for range 20 {
		now = now.Add(2 * forgetAfter)
		if d := delay(b.failed(now), false); d != 0 {
			t.Errorf("a single failure waits for %v", d)
		}
	}
}

// TestOpenUnwritable checks that Open returns an error with the reason if it cannot write a file.
func TestOpenUnwritable(t *testing.T) {
	before := vfs.NewCrashableMem()
	e, err := Open(Options{Dir: "data", FS: before, MemTableBytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	a := claim(t, e, store.ClaimRequest{ClientID: "a", Expiry: 100})
	for range 12 { // a log that must be converted to a table
		if err := e.push(t, message(t, "t", strings.Repeat("x", 1e5), 1, false), a.s); err != nil {
			t.Fatal(err)
		}
	}
	crashed := before.CrashClone(vfs.CrashCloneCfg{})
	shut(e)
	for _, cause := range []error{syscall.EACCES, syscall.EROFS, syscall.EMFILE, syscall.EIO, syscall.ENOENT} {
		for _, suffixes := range [][]string{{".sst"}, {".log"}, {""}} {
			for _, writes := range []bool{false, true} {
				if writes && suffixes[0] == ".log" {
					continue // Open writes nothing to the new log
				}
				disk := &brokenFS{FS: crashed.CrashClone(vfs.CrashCloneCfg{}), writes: writes}
				disk.fail(cause, suffixes...)
				e, err := Open(Options{Dir: "data", FS: disk, MemTableBytes: 1 << 20, pause: time.Millisecond})
				if err == nil {
					shut(e)
				}
				if !errors.Is(err, cause) || !strings.Contains(err.Error(), "data/") {
					t.Errorf("%v of %q, writes %v: %v", cause, suffixes, writes, err)
				}
				disk.fail(nil) // so that pending attempts can finish
			}
		}
	}
}
