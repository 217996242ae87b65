package disk

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/storetest"
)

// files are the files of a directory, by name.
type files map[string][]byte

func readFiles(t testing.TB, fs vfs.FS) files {
	t.Helper()
	names, err := fs.List("data")
	if err != nil {
		t.Fatal(err)
	}
	all := files{}
	for _, name := range names {
		f, err := fs.Open("data/" + name)
		if err != nil {
			t.Fatal(err)
		}
		if all[name], err = io.ReadAll(f); err != nil {
			t.Fatal(err)
		}
		f.Close()
	}
	return all
}

// write creates a file system with the files, one of them replaced.
func (fs files) write(t testing.TB, name string, to []byte) vfs.FS {
	t.Helper()
	m := vfs.NewMem()
	if err := m.MkdirAll("data", 0o700); err != nil {
		t.Fatal(err)
	}
	for n, b := range fs {
		if n == name {
			b = to
		}
		f, err := m.Create("data/"+n, vfs.WriteCategoryUnspecified)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := f.Write(bytes.Clone(b)); err != nil { // with the race detector, Write modifies its argument
			t.Fatal(err)
		}
		f.Close()
	}
	return m
}

func (fs files) last(suffix string) (name string) {
	for n := range fs {
		if strings.HasSuffix(n, suffix) && n > name {
			name = n
		}
	}
	return name
}

// fill creates a store with all kinds of records in tables, a closed log and an open log. The text of each message
// identifies it.
func fill(t testing.TB, fs vfs.FS) *Engine {
	e := open(t, Options{Dir: "data", FS: fs}, storetest.Limits{})
	buf := make([]store.Delivery, 2)
	for round := range 3 {
		for i := range 3 {
			id := fmt.Sprint("client", round, i)
			will := &store.Will{Msg: message(t, "will", id, 1, false), Delay: 9}
			c := claim(t, e, store.ClaimRequest{ClientID: id, Expiry: 100000, Will: will})
			do(t, func(w store.Completer) (bool, error) {
				return c.s.Subscribe([]store.Sub{{Filter: id + "/#", ID: 7, Options: 1}, {Filter: "all"}}, w, 0), nil
			})
			for k := range 6 {
				m := message(t, "all", fmt.Sprintf("%s %d %s", id, k, strings.Repeat("x", 50*k)), 2, k == 5)
				do(t, func(w store.Completer) (bool, error) {
					return e.Publish(m, []store.Target{{To: c.s, QoS: packet.QoS(1 + k%2)}}, store.Inbound{From: c.s,
						ID: uint16(k + 1)}, w, 0)
				})
			}
			n, _ := next(c.s, buf, 0)
			c.s.Ack(buf[0].LSN)
			do(t, func(w store.Completer) (bool, error) { return c.s.RecordPublish(buf[n-1].LSN, 1, w, 0), nil })
			do(t, func(w store.Completer) (bool, error) { return c.s.RecordPubrel(1, w, 0), nil })
			do(t, func(w store.Completer) (bool, error) { return c.s.Detach(100000, false, w, 0), nil })
		}
		for k := range 3 { // more than one block of a log, and tables that are not read by Open
			c := claim(t, e, store.ClaimRequest{ClientID: "big", Expiry: 100000})
			size := 6000 * (3 - k)
			if round == 0 {
				size = 3000 // for a damaged byte in a table, Pebble tries every bit of the block, which must therefore be small
			}
			noise := make([]byte, size) // cannot be compressed
			rand.NewChaCha8([32]byte{byte(round), byte(k)}).Read(noise)
			m := message(t, "all", fmt.Sprintf("%d %d %q", round, k, noise[:len(noise)/4]), 1, false)
			do(t, func(w store.Completer) (bool, error) {
				return e.Publish(m, []store.Target{{To: c.s, QoS: 1}}, store.Inbound{}, w, 0)
			})
		}
		if round == 0 {
			if err := e.db.Flush(); err != nil {
				t.Fatal(err)
			}
		}
	}
	return e
}

// content returns the contents of the store as text, and everything that it reports as missing.
func content(t testing.TB, fs vfs.FS) (text string, said string, err error) {
	var b strings.Builder
	words := new(logCollector)
	o := Options{Dir: "data", FS: fs, Logger: slog.New(slog.NewTextHandler(words, &slog.HandlerOptions{Level: slog.LevelWarn}))}
	e, err := Open(o)
	if err != nil {
		return "", words.String(), err
	}
	defer shut(e)
	var all []*store.StoredSession
	if err := e.Recover(func(s *store.StoredSession) bool { all = append(all, new(*s)); return true }); err != nil {
		return "", words.String(), err
	}
	slices.SortFunc(all, func(a, b *store.StoredSession) int { return strings.Compare(a.ClientID, b.ClientID) })
	buf := make([]store.Delivery, 20)
	for _, s := range all {
		fmt.Fprintf(&b, "%s %d %v %v %v\n", s.ClientID, s.Expiry, s.Will == nil, s.Subs, s.Inbound)
		for _, o := range s.Out {
			fmt.Fprintf(&b, "  out %d %v %s\n", o.ID, o.PubrecSeen, o.Delivery.Msg.Payload())
		}
		for more := true; more; {
			var n int
			n, more = next(s.Session, buf, 0)
			for _, d := range buf[:n] {
				fmt.Fprintf(&b, "  %d %s\n", d.QoS, d.Msg.Payload())
			}
		}
	}
	for _, n := range []string{"all"} {
		if m := e.RetainedMessage(n); m != nil {
			fmt.Fprintf(&b, "retained %s\n", m.Payload())
		}
	}
	return b.String(), words.String(), nil
}

// logCollector collects the log.
type logCollector struct {
	mu sync.Mutex
	b  strings.Builder
}

func (s *logCollector) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.b.Write(p)
}

func (s *logCollector) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.b.String()
}

// placed matches the name of a damaged file in an error or a log line.
var placed = regexp.MustCompile(`(MANIFEST|OPTIONS)-\d+|\d{6}\.(log|sst)`)

// TestFlip changes single bits and whole bytes in all files. The store must report the damaged file, or still have all
// contents. Only a changed byte in the last record of the last log may look like a torn write; then the removed record
// must be reported.
func TestFlip(t *testing.T) {
	crash := vfs.NewCrashableMem()
	e := fill(t, crash)
	killed := readFiles(t, crash.CrashClone(vfs.CrashCloneCfg{}))
	shut(e)
	stopped := readFiles(t, crash)
	t.Run("killed", func(t *testing.T) { flipAll(t, killed, nil) })
	t.Run("stopped", func(t *testing.T) { flipAll(t, stopped, killed) })
}

// flipAll changes the files of a store, except those that are the same in another one.
func flipAll(t *testing.T, all, other files) {
	want, said, err := content(t, all.write(t, "", nil))
	if err != nil || said != "" || strings.Count(want, "\n") < 50 {
		t.Fatalf("without damage: %v, said %q, content\n%s", err, said, want)
	}
	total := 0
	refused := 0
	late := 0
	same := 0
	cut := 0
	lastLog := all.last(".log")
	lastAt := 0
	for _, name := range slices.Sorted(maps.Keys(all)) {
		b := all[name]
		if old, ok := other[name]; ok && bytes.Equal(b, old) {
			continue
		}
		if name == lastLog {
			if at := records(name, b); len(at) > 0 { // it may be new
				lastAt = at[len(at)-1]
			}
		}
		places := 150
		if strings.HasSuffix(name, ".sst") { // Pebble needs some time to find the changed bit
			places = 40
		}
		if !need.All() {
			places /= 3
		}
		step := max(1, len(b)/need.Sample(places))
		if step > 1 {
			step |= 1
		}
		counts := [4]int{refused, late, same, cut}
		for at := 0; at < len(b); at += step {
			for _, x := range []byte{1 << (at % 8), 0xFF}[:need.Sample(2)] {
				damaged := bytes.Clone(b)
				damaged[at] ^= x
				got, said, err := content(t, all.write(t, name, damaged))
				total++
				switch {
				case err != nil && placed.MatchString(err.Error()):
					refused++
				case err != nil:
					t.Errorf("%s, byte %d, bits %x: the error does not say where: %v", name, at, x, err)
				case got == want:
					same++
				case x == 0xFF && name == lastLog && at >= lastAt && strings.Contains(said, "cut") &&
					strings.Contains(said, fmt.Sprintf("offset=%d", lastAt)):
					cut++
				case placed.MatchString(said) && strings.Contains(said, "level=ERROR"):
					late++
				default:
					t.Errorf("%s, byte %d of %d, bits %x: lost without a word; said %q", name, at, len(b), x, said)
				}
			}
		}
		t.Logf("%s, %d bytes: %d refused, %d reported later, %d without effect, %d cut", name, len(b),
			refused-counts[0], late-counts[1], same-counts[2], cut-counts[3])
	}
	t.Logf("%d flips: %d refused at the start, %d reported later, %d without effect, %d cut", total, refused, late, same, cut)
}

// TestTorn truncates a log at many positions, as after a crash. The store must have all complete records, and report
// the position and size of the removed one, but nothing if the log ends between two records.
func TestTorn(t *testing.T) {
	crash := vfs.NewCrashableMem()
	e := fill(t, crash)
	all := readFiles(t, crash.CrashClone(vfs.CrashCloneCfg{}))
	shut(e)
	name := all.last(".log")
	b := all[name]
	starts := records(name, b)
	starts = starts[len(starts)-max(4, need.Sample(12)):]
	places := max(2, need.Sample(10))
	old := bytes.Repeat([]byte("what an older log left "), len(b)/20) // the file was used before
	for i, from := range starts {
		want, said, err := content(t, all.write(t, name, b[:from]))
		if err != nil || said != "" {
			t.Fatalf("ends at a record: %v, said %q", err, said)
		}
		end := len(b)
		if i+1 < len(starts) {
			end = starts[i+1]
		}
		for cut := from + 1; cut < end; cut += 1 + (end-from)/places {
			for rest, tail := range map[string][]byte{
				"nothing": nil, "zeros": make([]byte, len(b)-cut), "older": old[:len(b)-cut],
			} {
				got, said, err := content(t, all.write(t, name, slices.Concat(b[:cut], tail)))
				switch {
				case err != nil && strings.Contains(err.Error(), "a bit") && rest != "nothing": // as good as complete
				case err != nil || got != want:
					t.Errorf("record at %d cut at %d, behind it %s: error %v, content is right: %v", from, cut, rest, err, got == want)
				case !strings.Contains(said, fmt.Sprintf("offset=%d ", from)) && cut-from >= syncHeader:
					t.Errorf("record at %d cut at %d, behind it %s: said %q", from, cut, rest, said)
				}
				var n int // trailing zeros do not count
				if _, tail, ok := strings.Cut(said, "bytes="); ok && rest == "nothing" {
					fmt.Sscan(tail, &n)
					if n > cut-from || n < cut-from-16 {
						t.Errorf("record at %d cut at %d: said %q, want %d bytes", from, cut, said, cut-from)
					}
				}
			}
		}
	}
}

// records returns the offsets of the records in a log.
func records(name string, b []byte) (at []int) {
	var n uint32
	fmt.Sscanf(name, "%d", &n)
	for s, off := (&logScan{num: n}), 0; off < len(b); {
		block := off / logBlock * logBlock
		c, ok := s.own(b[block:min(block+logBlock, len(b))], off-block)
		switch {
		case ok && c.end:
			return at
		case !ok: // padding
			off = block + logBlock
			continue
		case c.first:
			at = append(at, off)
		}
		off += c.size
	}
	return at
}

// TestUnreadable checks that a message which cannot be read is reported with its key and counted, and that everything
// else works.
func TestUnreadable(t *testing.T) {
	fs := vfs.NewMem()
	shut(fill(t, fs))
	words := new(logCollector)
	lost := map[store.Reason]int{}
	o := Options{Dir: "data", FS: fs, CacheBytes: 1, Logger: slog.New(slog.NewTextHandler(words, nil)),
		OnDrop: func(_ string, _ *packet.Publish, why store.Reason) { lost[why]++ }}
	e := open(t, o, storetest.Limits{})
	defer shut(e)
	c := claim(t, e, store.ClaimRequest{ClientID: "big", Expiry: 100000})
	e.mu.Lock()
	p := c.s.(*queue).wait.Load().walk()
	first := p.next()
	second := p.next()
	e.mu.Unlock()
	if err := errors.Join(e.db.Delete(messageKey(first.lsn, kindMessage), nil), e.db.Set(messageKey(second.lsn,
		kindMessage), []byte{5}, nil)); err != nil {
		t.Fatal(err)
	}
	buf := make([]store.Delivery, 20)
	n, _ := next(c.s, buf, 0)
	if n+lost[store.Unreadable] != 9 || lost[store.Unreadable] != 2 || len(lost) != 1 {
		t.Errorf("%d messages, lost %v", n, lost)
	}
	for range 2 { // Pebble reports the same damage again
		e.corrupt(pebble.DataCorruptionInfo{Path: "data/000005.sst", Details: errors.New("crc32c checksum mismatch")})
	}
	for _, lsn := range []uint64{first.lsn, second.lsn} {
		if said, want := words.String(), fmt.Sprintf("cannot be read\" client=big key=%x err=", messageKey(lsn,
			kindMessage)); !strings.Contains(said, want) {
			t.Errorf("said %s, want %s", said, want)
		}
	}
	if said := words.String(); strings.Count(said, "file=data/000005.sst") != 1 {
		t.Errorf("logged %s, want data/000005.sst named exactly once", said)
	}
	do(t, func(w store.Completer) (bool, error) {
		return e.Publish(message(t, "all", "x", 1, false), []store.Target{{To: c.s, QoS: 1}}, store.Inbound{}, w, 0)
	})
	if n, _ := next(c.s, buf, 0); n != 1 {
		t.Errorf("%d messages after the damage", n)
	}
}
