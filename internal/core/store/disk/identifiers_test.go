package disk

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/storetest"
)

// worker is a client that remembers what each packet identifier has meant, over all restarts of its store.
type worker struct {
	t         *testing.T
	e         *Engine
	disk      *vfs.MemFS // nil on a real one
	q         *queue
	connected bool
	published int
	flying    []store.Delivery
	meaning   map[uint16]string
	idOf      map[string]uint16
}

// withWorker runs f with a connected session whose identifiers are about to wrap around.
func withWorker(t *testing.T, f func(w *worker)) {
	synctest.Test(t, func(t *testing.T) {
		w := &worker{t: t, meaning: map[uint16]string{}, idOf: map[string]uint16{}}
		w.open(vfs.NewCrashableMem())
		defer func() { shut(w.e) }()
		w.connect()
		w.q.lastID = 65530
		w.disconnect()
		w.connect()
		f(w)
	})
}

func (w *worker) open(disk *vfs.MemFS) {
	o := Options{Dir: "data", FS: disk, AckWait: time.Hour, SaveInterval: time.Hour, ReserveBytes: -1, MemTableBytes: 1 << 20}
	w.e = open(w.t, o, storetest.Limits{Messages: 8})
	w.disk = disk
	w.connected = false
	w.flying = nil
	err := w.e.Recover(func(s *store.StoredSession) bool {
		w.q = s.Session.(*queue)
		for _, o := range s.Out {
			o.Delivery.ID = o.ID
			o.Delivery.Flags = store.Resend
			w.receive(o.Delivery)
		}
		return true
	})
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *worker) crash() {
	synctest.Wait()
	left := w.disk.CrashClone(vfs.CrashCloneCfg{})
	shut(w.e)
	w.open(left)
}

func (w *worker) connect() {
	w.q = claim(w.t, w.e, store.ClaimRequest{ClientID: "w", Expiry: 1 << 30}).s.(*queue)
	w.connected = true
}

func (w *worker) disconnect() {
	for _, d := range w.flying {
		w.q.RecordUnacknowledged(d.LSN, d.ID, 0)
	}
	w.q.Detach(1<<30, false, nil, 0)
	w.connected = false
}

func (w *worker) publish(q packet.QoS, expiry uint32) {
	w.published++
	x := packet.Message{Topic: "t", QoS: q, Payload: fmt.Append(nil, w.published), Expiry: expiry, HasExpiry: expiry > 0}
	m, err := packet.NewPublish(&x, w.e.o.Now())
	if err == nil {
		_, err = w.e.Publish(m, []store.Target{{To: w.q, QoS: q}}, store.Inbound{}, make(answer, 1), 0)
	}
	if err != nil {
		w.t.Fatal(err)
	}
}

// take receives the next message, if there is one.
func (w *worker) take() bool {
	var buf [1]store.Delivery
	for range 2 { // it may have to be read or committed first
		if n, _ := w.q.Next(buf[:], w.e.o.Now()); n == 1 {
			w.receive(buf[0])
			return true
		}
		synctest.Wait()
	}
	return false
}

func (w *worker) receive(d store.Delivery) {
	if d.QoS == 0 {
		w.q.Ack(d.LSN)
		return
	}
	if other, used := w.meaning[d.ID]; d.ID == 0 || (used && other != body(d)) {
		w.t.Fatalf("message %s has identifier %d, which message %s has had", body(d), d.ID, other)
	}
	if id, again := w.idOf[body(d)]; again && (id != d.ID || d.Flags&store.Resend == 0) {
		w.t.Fatalf("message %s comes again with identifier %d and flags %d, want %d and Resend", body(d), d.ID, d.Flags, id)
	}
	w.meaning[d.ID], w.idOf[body(d)], w.flying = body(d), d.ID, append(w.flying, d)
}

func (w *worker) acknowledge(i int) {
	w.q.Ack(w.flying[i].LSN)
	w.flying = slices.Delete(w.flying, i, i+1)
}

// stream passes on messages so quickly that none has to be written.
func (w *worker) stream(n int) {
	for range n {
		w.publish(1, 0)
		if !w.take() {
			w.t.Fatalf("message %d does not come", w.published)
		}
		w.acknowledge(len(w.flying) - 1)
	}
}

func TestCrashesLoseMessagesButNotTheirIdentifiers(t *testing.T) {
	withWorker(t, func(w *worker) {
		for _, n := range []int{3, 0, minReservation - 1, minReservation, minReservation + 1, 1, 3 * minReservation, 5} {
			w.stream(n)
			w.crash()
			w.crash()
			w.connect()
		}
		w.stream(1)
	})
}

func TestIdentifiersNeedNoCommitsInAStream(t *testing.T) {
	withWorker(t, func(w *worker) {
		w.stream(maxReservation)
		synctest.Wait()
		before := w.e.Commits().Took.Count
		for range 4 * maxReservation / 64 {
			w.stream(64)
			synctest.Wait()
			clear(w.meaning) // the identifiers wrap around
		}
		if got, want := w.e.Commits().Took.Count-before, uint64(4*maxReservation/segSize); got > want {
			t.Errorf("%d commits, want one for each of the %d full groups", got, want)
		}
	})
}

// The queue is short, so messages also leave it because it is full or they expire.
func TestAnIdentifierMeansOneMessage(t *testing.T) {
	for seed := range uint64(max(2, need.Sample(8))) {
		withWorker(t, func(w *worker) {
			r := rand.New(rand.NewPCG(seed, 41))
			for range 300 {
				switch n := r.IntN(100); {
				case n < 35:
					w.publish(packet.QoS(min(r.IntN(6), 1)), uint32(r.IntN(2)))
				case n < 65 && w.connected:
					w.take()
				case n < 80 && w.connected && len(w.flying) > 0:
					w.acknowledge(r.IntN(len(w.flying)))
				case n >= 80 && n < 85:
					time.Sleep(2 * time.Second)
					w.e.DropExpired()
				case n >= 85 && n < 90 && w.connected:
					w.disconnect()
				case n >= 85 && n < 95 && !w.connected:
					w.connect()
				case n >= 95 && n < 98:
					w.crash()
				case n >= 98:
					shut(w.e)
					w.open(w.disk)
				}
			}
		})
	}
}

// recovered opens a directory and describes what its session continues with, including a new message.
func recovered(t *testing.T, dir string) string {
	e := open(t, Options{Dir: dir}, storetest.Limits{})
	defer shut(e)
	var s store.StoredSession
	if err := e.Recover(func(x *store.StoredSession) bool { s = *x; return true }); err != nil {
		t.Fatal(err)
	}
	text := ""
	for _, o := range s.Out {
		text += fmt.Sprintf("%s in flight with %d, ", body(o.Delivery), o.ID)
	}
	if err := e.push(t, message(t, "t", "new", 1, false), s.Session); err != nil {
		t.Fatal(err)
	}
	for buf, left := make([]store.Delivery, 1), true; left; {
		_, left = next(s.Session, buf, 0)
		text += fmt.Sprintf("%s with %d and DUP %v, ", body(buf[0]), buf[0].ID, buf[0].Flags&store.Resend != 0)
	}
	return text
}

func TestADumpKeepsIdentifiers(t *testing.T) {
	dir := t.TempDir()
	e := open(t, Options{Dir: dir}, storetest.Limits{})
	r := store.ClaimRequest{ClientID: "w", Expiry: 1000}
	s := claim(t, e, r).s
	for _, payload := range []string{"a", "b", "c"} {
		if err := e.push(t, message(t, "t", payload, 1, false), s); err != nil {
			t.Fatal(err)
		}
	}
	var sent [2]store.Delivery
	next(s, sent[:], 0)
	s.RecordUnacknowledged(sent[1].LSN, sent[1].ID, 1) // it has overtaken the other one
	s.RecordUnacknowledged(sent[0].LSN, sent[0].ID, 2)
	s.Detach(1000, false, nil, 0)
	claim(t, e, r)
	shut(e) // like a crash, because the session is connected

	want := "b in flight with 2, a in flight with 1, c with 3 and DUP true, "
	for i := range 2 { // the second dump is that of an absent session
		want += fmt.Sprintf("new with %d and DUP false, ", 4+minReservation+i)
		restored, _ := restore(t, bytes.NewReader(dumped(t, dir)))
		for name, dir := range map[string]string{"original": dir, "restored": restored} {
			if got := recovered(t, dir); got != want {
				t.Errorf("%s:\n got %s\nwant %s", name, got, want)
			}
		}
	}
}
