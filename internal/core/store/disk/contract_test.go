package disk

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/storetest"
)

// after opens a copy of the disk as after a crash, without unsynced data, and returns its sessions.
func after(t *testing.T, fs *vfs.MemFS) map[string]*store.StoredSession {
	t.Helper()
	e := open(t, Options{Dir: "data", FS: fs.CrashClone(vfs.CrashCloneCfg{})}, storetest.Limits{})
	t.Cleanup(func() { shut(e) })
	all := map[string]*store.StoredSession{}
	if err := e.Recover(func(s *store.StoredSession) bool { all[s.ClientID] = new(*s); return true }); err != nil {
		t.Fatal(err)
	}
	return all
}

func must(t *testing.T, f func(c store.Completer) (bool, error)) {
	t.Helper()
	if err := do(t, f); err != nil {
		t.Fatal(err)
	}
}

// TestHandshakePoints crashes after each step of a QoS 2 delivery. The delivery must continue from there, once, with
// the same identifier.
func TestHandshakePoints(t *testing.T) {
	fs := vfs.NewCrashableMem()
	e := open(t, Options{Dir: "data", FS: fs}, storetest.Limits{})
	defer shut(e)
	from := claim(t, e, store.ClaimRequest{ClientID: "from", Expiry: 100}).s
	to := claim(t, e, store.ClaimRequest{ClientID: "to", Expiry: 100}).s
	state := func() string {
		all := after(t, fs)
		s := fmt.Sprint("inbound ", all["from"].Inbound)
		for _, o := range all["to"].Out {
			s += fmt.Sprintf(", %d in flight", o.ID)
			if o.PubrecSeen {
				s += ", recorded"
			} else {
				s += ": " + body(o.Delivery)
			}
		}
		buf := make([]store.Delivery, 4)
		n, _ := next(all["to"].Session, buf, 0)
		for _, d := range buf[:n] {
			s += ", waits: " + body(d)
		}
		return s
	}
	check := func(what, want string) {
		t.Helper()
		if got := state(); got != want {
			t.Errorf("after %s: %s, want %s", what, got, want)
		}
	}
	publish := func(text string) {
		must(t, func(c store.Completer) (bool, error) {
			return e.Publish(message(t, "t", text, 2, false), []store.Target{{To: to, QoS: 2}}, store.Inbound{From: from, ID: 9}, c, 0)
		})
	}
	publish("a")
	check("PUBREC to the publisher", "inbound [9], waits: a")
	must(t, func(c store.Completer) (bool, error) { return from.RecordPubrel(9, c, 0), nil })
	check("PUBCOMP to the publisher", "inbound [], waits: a")
	buf := make([]store.Delivery, 1)
	next(to, buf, 0)
	check("Next", "inbound [], waits: a")
	must(t, func(c store.Completer) (bool, error) { return to.RecordPublish(buf[0].LSN, 3, c, 0), nil })
	check("PUBLISH to the subscriber", "inbound [], 3 in flight: a")
	must(t, func(c store.Completer) (bool, error) { return to.RecordPubrec(3, acknowledged, c, 0), nil })
	check("PUBREL to the subscriber", "inbound [], 3 in flight, recorded")
	to.Ack(buf[0].LSN)
	flush(t, e)
	check("PUBCOMP from the subscriber", "inbound []")
	publish("b") // the identifiers can be used again
	next(to, buf, 0)
	must(t, func(c store.Completer) (bool, error) { return to.RecordPublish(buf[0].LSN, 3, c, 0), nil })
	check("the identifiers again", "inbound [9], 3 in flight: b")
}

// TestElidedPublisher checks that the QoS 2 identifier of a publisher is stored before it gets an answer, even if the
// message itself is never written because all sessions have acknowledged it.
func TestElidedPublisher(t *testing.T) {
	fs := vfs.NewCrashableMem()
	e := open(t, Options{Dir: "data", FS: fs}, storetest.Limits{})
	defer shut(e)
	from := claim(t, e, store.ClaimRequest{ClientID: "from", Expiry: 100}).s
	to := claim(t, e, store.ClaimRequest{ClientID: "to", Expiry: 100}).s
	buf := make([]store.Delivery, 1)
	for id := uint16(1); id < 50; id++ {
		must(t, func(c store.Completer) (bool, error) {
			done, err := e.Publish(message(t, "t", "x", 2, false), []store.Target{{To: to, QoS: 1}},
				store.Inbound{From: from, ID: id}, c, 0)
			for n := 0; n == 0; {
				n, _ = next(to, buf, 0)
			}
			to.Ack(buf[0].LSN)
			return done, err
		})
		if got := after(t, fs)["from"].Inbound; len(got) != int(id) {
			t.Fatalf("%d identifiers are there after %d were answered", len(got), id)
		}
	}
}

// TestFanOutSpace checks that a payload is stored once, whatever the number of sessions.
func TestFanOutSpace(t *testing.T) {
	dir := t.TempDir()
	e := open(t, Options{Dir: dir, Durability: Async}, storetest.Limits{})
	var to []store.Target
	for i := range 10_000 {
		e.Claim(store.ClaimRequest{ClientID: fmt.Sprint(i), Expiry: 100}, &claimer{c: make(chan struct{})})
		if i%1000 == 0 {
			flush(t, e)
		}
	}
	flush(t, e)
	e.eachQueue(func(q *queue) { to = append(to, store.Target{To: q, QoS: 1}) })
	before := used(t, dir)
	const size = 100 << 10
	must(t, func(c store.Completer) (bool, error) {
		return e.Publish(message(t, "t", strings.Repeat("x", size), 1, false), to, store.Inbound{}, c, 0)
	})
	shut(e) // writes everything to files
	if grown := used(t, dir) - before; grown < size/100 || grown > 4*size {
		t.Errorf("the files have grown by %d bytes for %d", grown, size)
	}
	e = open(t, Options{Dir: dir}, storetest.Limits{})
	defer shut(e)
	if s := e.Stats(); s.Queued != 10_000 {
		t.Errorf("%d wait for it", s.Queued)
	}
}

// used returns the size of the data in the files, without preallocated zeros at the end of a log. The engine may delete
// files meanwhile.
func used(t *testing.T, dir string) (n int64) {
	t.Helper()
	files, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		b, err := os.ReadFile(filepath.Join(dir, f.Name()))
		if errors.Is(err, os.ErrNotExist) { // its data is in a new file
			return used(t, dir)
		}
		if err != nil {
			t.Fatal(err)
		}
		n += int64(len(bytes.TrimRight(b, "\x00")))
	}
	return n
}

// TestSessionNumbers checks that a new session does not get messages of an ended one with the same client identifier.
func TestSessionNumbers(t *testing.T) {
	fs := vfs.NewCrashableMem()
	e := open(t, Options{Dir: "data", FS: fs}, storetest.Limits{})
	defer shut(e)
	for range 3 {
		c := claim(t, e, store.ClaimRequest{ClientID: "a", Clean: true, Expiry: 100})
		must(t, func(w store.Completer) (bool, error) {
			return e.Publish(message(t, "t", "old", packet.QoS(1), false), []store.Target{{To: c.s, QoS: 1}}, store.Inbound{}, w, 0)
		})
	}
	claim(t, e, store.ClaimRequest{ClientID: "a", Clean: true, Expiry: 100})
	if n, _ := after(t, fs)["a"].Session.Queued(); n != 0 {
		t.Errorf("%d messages of earlier sessions wait", n)
	}
}

var acknowledged = outcome.Fate{State: outcome.Acknowledged}
