package disk

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/storetest"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// answer waits for a completion.
type answer chan error

func (a answer) Done(_ uint64, err error) { a <- err }

// do makes a call and waits for its completion.
func do(t testing.TB, f func(c store.Completer) (bool, error)) error {
	t.Helper()
	a := make(answer, 1)
	if done, err := f(a); done {
		return err
	}
	return wait.Receive(t, "the completion", a)
}

type claimer struct {
	c  chan struct{}
	s  store.Session
	st *store.State
	e  error
}

func (c *claimer) Claimed(s store.Session, st *store.State, err error) {
	c.s = s
	c.st = st
	c.e = err
	close(c.c)
}
func (*claimer) Ready() {}

func claim(t testing.TB, e *Engine, r store.ClaimRequest) *claimer {
	t.Helper()
	c := &claimer{c: make(chan struct{})}
	e.Claim(r, c)
	wait.Receive(t, "the completion", c.c)
	return c
}

func message(t testing.TB, topic, payload string, q packet.QoS, retain bool) *packet.Publish {
	t.Helper()
	m, err := packet.NewPublish(&packet.Message{Topic: topic, Payload: []byte(payload), QoS: q, Retain: retain}, 1000)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// shut closes an engine. Errors are ignored, because the disk may have failed.
func shut(e *Engine) { e.Close(timeoutContext()) }

// world performs random operations one after the other, and knows what must exist after a crash.
type world struct {
	t    *testing.T
	r    *rand.Rand
	e    *Engine
	made int

	sessions map[string]*life
	retained map[string]string
}

// life is a session as its client knows it.
type life struct {
	s       store.Session
	online  bool
	expiry  uint32
	subs    map[string]uint32
	inbound map[uint16]bool
	will    string
	waiting []string            // acknowledged to the publisher and not delivered, in order
	open    []store.Delivery    // delivered and not acknowledged, in order
	sent    map[uint16]delivery // QoS 2 by packet identifier
	over    map[string]bool     // acknowledged by the client; may be delivered once more, except QoS 2
}

type delivery struct {
	d        store.Delivery
	recorded bool
}

func body(d store.Delivery) string { return string(d.Msg.Payload()) }

func (w *world) any() (string, *life) {
	id := fmt.Sprint("c", w.r.IntN(5))
	return id, w.sessions[id]
}

func (w *world) step() {
	t := w.t
	id, l := w.any()
	switch do1 := w.r.IntN(24); {
	case do1 < 8:
		w.publish()
	case do1 < 10 || l == nil:
		w.claim(id, l)
	case do1 < 12:
		w.next(l)
	case do1 < 15:
		w.ack(l)
	case do1 < 17 && l.online:
		f := fmt.Sprint("f/", w.r.IntN(6))
		l.subs[f] = uint32(w.r.IntN(9))
		if err := do(t, func(c store.Completer) (bool, error) {
			return l.s.Subscribe([]store.Sub{{Filter: f, ID: l.subs[f]}}, c, 0), nil
		}); err != nil {
			t.Fatal(err)
		}
	case do1 < 18 && l.online:
		f := fmt.Sprint("f/", w.r.IntN(6))
		delete(l.subs, f)
		do(t, func(c store.Completer) (bool, error) { return l.s.Unsubscribe([]string{f}, c, 0), nil })
	case do1 < 20:
		for pid := range l.inbound {
			delete(l.inbound, pid)
			do(t, func(c store.Completer) (bool, error) { return l.s.RecordPubrel(pid, c, 0), nil })
			break
		}
	case do1 < 22 && l.online:
		l.online = false
		armed := w.r.IntN(2) == 0
		if !armed {
			l.will = ""
		}
		l.s.Detach(l.expiry, armed, nil, 0)
		w.flush()
	case do1 == 23 && w.r.IntN(4) == 0:
		l.s.End(nil, 0)
		delete(w.sessions, id)
		w.flush()
	}
}

// flush waits until all earlier changes are on the disk.
func (w *world) flush() {
	if err := do(w.t, func(c store.Completer) (bool, error) {
		return w.e.Publish(message(w.t, "flush", "x", 1, true), nil, store.Inbound{}, c, 0)
	}); err != nil {
		w.t.Fatal(err)
	}
	w.retained["flush"] = "x"
}

func (w *world) publish() {
	w.made++
	name := fmt.Sprint("t/", w.r.IntN(4))
	text := fmt.Sprint(w.made)
	retain := w.r.IntN(4) == 0
	if retain && w.r.IntN(4) == 0 {
		text = ""
	}
	q := packet.QoS(1 + w.r.IntN(2))
	var to []store.Target
	var in store.Inbound
	var peers []*life
	for _, id := range []string{"c0", "c1", "c2", "c3", "c4"} {
		l := w.sessions[id]
		if l == nil {
			continue
		}
		if text != "" && w.r.IntN(2) == 0 {
			to = append(to, store.Target{To: l.s, QoS: q, SubID: uint32(w.r.IntN(2))})
			peers = append(peers, l)
		}
		if q == 2 && in.From == nil && w.r.IntN(3) == 0 {
			in = store.Inbound{From: l.s, ID: uint16(1 + w.r.IntN(5))}
			l.inbound[in.ID] = true
		}
	}
	if err := do(w.t, func(c store.Completer) (bool, error) {
		return w.e.Publish(message(w.t, name, text, q, retain), to, in, c, 0)
	}); err != nil {
		w.t.Fatal(err)
	}
	for _, l := range peers {
		l.waiting = append(l.waiting, text)
	}
	switch {
	case retain && text == "":
		delete(w.retained, name)
	case retain:
		w.retained[name] = text
	}
}

func (w *world) claim(id string, l *life) {
	if l != nil && l.online {
		return
	}
	r := store.ClaimRequest{ClientID: id, Expiry: uint32(1 + w.r.IntN(100)), Clean: w.r.IntN(6) == 0}
	text := ""
	if w.r.IntN(2) == 0 {
		w.made++
		text = fmt.Sprint(w.made)
		r.Will = &store.Will{Msg: message(w.t, "will", text, 1, false), Delay: 7}
	}
	c := claim(w.t, w.e, r)
	if c.e != nil {
		w.t.Fatal(c.e)
	}
	if l == nil || r.Clean {
		l = &life{subs: map[string]uint32{}, inbound: map[uint16]bool{}, sent: map[uint16]delivery{}, over: map[string]bool{}}
		w.sessions[id] = l
	}
	l.s = c.s
	l.online = true
	l.expiry = r.Expiry
	l.will = text
}

func (w *world) next(l *life) (n int) {
	if !l.online {
		return 0
	}
	buf := make([]store.Delivery, 1+w.r.IntN(4))
	n, _ = next(l.s, buf, 1000)
	for _, d := range buf[:n] {
		if l.over[body(d)] && d.QoS == 1 { // delivered again after a crash
			l.s.Ack(d.LSN)
			continue
		}
		if len(l.waiting) == 0 || l.waiting[0] != body(d) {
			w.t.Fatalf("Next gives %s, want the first of %s", body(d), l.waiting)
		}
		l.waiting = l.waiting[1:]
		l.open = append(l.open, d)
		if d.QoS == 2 {
			l.sent[d.ID] = delivery{d: d}
			if err := do(w.t, func(c store.Completer) (bool, error) { return l.s.RecordPublish(d.LSN, d.ID, c, 0), nil }); err != nil {
				w.t.Fatal(err)
			}
		}
	}
	return n
}

// ack continues with a delivered message.
func (w *world) ack(l *life) {
	if len(l.open) == 0 {
		return
	}
	i := w.r.IntN(len(l.open))
	d := l.open[i]
	if d.QoS == 2 {
		for pid, x := range l.sent {
			switch {
			case x.d.LSN != d.LSN:
			case !x.recorded:
				l.sent[pid] = delivery{d, true}
				record := func(c store.Completer) (bool, error) { return l.s.RecordPubrec(pid, acknowledged, c, 0), nil }
				if err := do(w.t, record); err != nil {
					w.t.Fatal(err)
				}
				return
			default: // the PUBREL of a completed message may be sent again after a crash
				delete(l.sent, pid)
			}
		}
	}
	l.s.Ack(d.LSN)
	l.over[body(d)] = true
	l.open = slices.Delete(l.open, i, i+1)
}

// reopen compares the contents of fs with the expected ones, and continues with that store.
func (w *world) reopen(fs vfs.FS) {
	t := w.t
	expectNoFaults(t, "data", fs)
	e, err := Open(Options{Dir: "data", FS: fs, CacheBytes: 2000})
	if err != nil {
		t.Fatal(err)
	}
	shut(w.e)
	w.e = e
	seen := map[string]*store.StoredSession{}
	if err := e.Recover(func(s *store.StoredSession) bool { seen[s.ClientID] = new(*s); return true }); err != nil {
		t.Fatal(err)
	}
	if len(seen) != len(w.sessions) {
		t.Fatalf("%d sessions, want %d", len(seen), len(w.sessions))
	}
	for id, l := range w.sessions {
		s := seen[id]
		if s == nil {
			t.Fatalf("session %s is gone", id)
		}
		w.compare(id, l, s)
	}
	got := map[string]string{}
	c := e.Retained("#")
	for c.Next(100, func(name string, m *packet.Publish) bool { got[name] = string(m.Payload()); return true }) {
	}
	if fmt.Sprint(got) != fmt.Sprint(w.retained) {
		t.Fatalf("retained %v, want %v", got, w.retained)
	}
}

func (w *world) compare(id string, l *life, s *store.StoredSession) {
	t := w.t
	t.Helper()
	subs := map[string]uint32{}
	for _, x := range s.Subs {
		subs[x.Filter] = x.ID
	}
	if fmt.Sprint(subs) != fmt.Sprint(l.subs) {
		t.Fatalf("%s: subscriptions %v, want %v", id, subs, l.subs)
	}
	inbound := map[uint16]bool{}
	for _, x := range s.Inbound {
		inbound[x] = true
	}
	if fmt.Sprint(inbound) != fmt.Sprint(l.inbound) {
		t.Fatalf("%s: inbound %v, want %v", id, inbound, l.inbound)
	}
	will := ""
	if s.Will != nil {
		will = string(s.Will.Msg.Payload())
	}
	if will != l.will || s.Expiry != l.expiry || (s.Will != nil) != s.WillArmed {
		t.Fatalf("%s: will %q armed %v, expiry %d, want %q, %d", id, will, s.WillArmed, s.Expiry, l.will, l.expiry)
	}
	var open []store.Delivery
	sent := map[uint16]delivery{}
	for _, o := range s.Out {
		x, known := l.sent[o.ID]
		switch i := slices.IndexFunc(l.open, func(d store.Delivery) bool { return d.ID == o.ID }); {
		case o.Delivery.QoS == 1 && i >= 0 && body(l.open[i]) == body(o.Delivery): // it was sent before one with QoS 2
			l.open = slices.Delete(l.open, i, i+1)
			open = append(open, o.Delivery)
			continue
		case o.Delivery.QoS == 1 && len(l.waiting) > 0 && l.waiting[0] == body(o.Delivery): // an earlier crash has queued it again
			l.waiting = l.waiting[1:]
			open = append(open, o.Delivery)
			continue
		case o.Delivery.QoS == 1 && l.over[body(o.Delivery)]: // its PUBACK was received, but that was not written
			s.Session.Ack(o.LSN)
			continue
		case !known && !o.PubrecSeen:
			t.Fatalf("%s: %d is in flight, and was not sent", id, o.ID)
		case !known: // its PUBCOMP was received, but that was not written
			s.Session.Ack(o.LSN)
			continue
		case x.recorded != o.PubrecSeen || (!o.PubrecSeen && body(o.Delivery) != body(x.d)):
			t.Fatalf("%s: %d is %+v, want %+v", id, o.ID, o, x)
		}
		sent[o.ID] = x
		x.d.LSN = o.LSN
		open = append(open, x.d)
	}
	if len(sent) != len(l.sent) {
		t.Fatalf("%s: %d of QoS 2 in flight, want %d", id, len(sent), len(l.sent))
	}
	// The other QoS 1 messages that were delivered are queued again in order, before the rest.
	var again []string
	for _, d := range l.open {
		if d.QoS == 1 {
			again = append(again, body(d))
		}
	}
	l.s = s.Session
	l.online = false
	l.open = open
	l.waiting = append(again, l.waiting...)
}

// TestCrash simulates power failures at random times. Unsynced data is lost completely or in part.
func TestCrash(t *testing.T) {
	for seed := range uint64(max(10, need.Sample(60))) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			r := rand.New(rand.NewPCG(seed, 7))
			fs := vfs.NewCrashableMem()
			e, err := Open(Options{Dir: "data", FS: fs})
			if err != nil {
				t.Fatal(err)
			}
			w := &world{t: t, r: r, e: e, sessions: map[string]*life{}, retained: map[string]string{}}
			defer func() { shut(w.e) }()
			for range 8 {
				for range r.IntN(120) {
					w.step()
				}
				cfg := vfs.CrashCloneCfg{}
				if r.IntN(2) == 0 {
					cfg = vfs.CrashCloneCfg{UnsyncedDataPercent: 50, RNG: rand.New(rand.NewPCG(seed, 8))}
				}
				fs = fs.CrashClone(cfg)
				w.reopen(fs)
				if t.Failed() {
					return
				}
			}
			w.drain()
		})
	}
}

// drain checks that exactly the acknowledged messages are delivered.
func (w *world) drain() {
	for id, l := range w.sessions {
		if !l.online {
			w.claim(id, l)
			l = w.sessions[id]
		}
		for w.next(l) > 0 {
		}
		if len(l.waiting) > 0 {
			w.t.Errorf("%s does not get %s", id, l.waiting)
		}
	}
}

// TestCrashUnderLoad simulates a power failure while publishers are running. Messages acknowledged by then must exist,
// in order.
func TestCrashUnderLoad(t *testing.T) {
	fs := vfs.NewCrashableMem()
	e, err := Open(Options{Dir: "data", FS: fs})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { shut(e) }()
	var to []store.Target
	for i := range 3 {
		to = append(to, store.Target{To: claim(t, e, store.ClaimRequest{ClientID: fmt.Sprint(i), Expiry: 100}).s, QoS: 1})
	}
	const publishers = 4
	for round := range 10 {
		var mu sync.Mutex
		acked := [publishers]int{}
		stop := make(chan struct{})
		var wg sync.WaitGroup
		for p := range publishers {
			wg.Go(func() {
				for i := 1; ; i++ {
					select {
					case <-stop:
						return
					default:
					}
					if err := do(t, func(c store.Completer) (bool, error) {
						return e.Publish(message(t, fmt.Sprintf("%d/%d/%d", round, p, i), "x", 1, false), to, store.Inbound{}, c, 0)
					}); err != nil {
						t.Error(err)
						return
					}
					mu.Lock()
					acked[p] = i
					mu.Unlock()
				}
			})
		}
		time.Sleep(time.Duration(3+round) * time.Millisecond) // the time of the crash is random, the test does not wait for anything
		mu.Lock()
		want := acked
		mu.Unlock()
		clone := fs.CrashClone(vfs.CrashCloneCfg{})
		close(stop)
		wg.Wait()
		shut(e)
		fs = clone
		if e, err = Open(Options{Dir: "data", FS: fs, CacheBytes: 1}); err != nil {
			t.Fatal(err)
		}
		to = to[:0]
		e.Recover(func(s *store.StoredSession) bool {
			to = append(to, store.Target{To: s.Session, QoS: 1})
			last := [publishers]int{}
			buf := make([]store.Delivery, 64)
			for more := true; more; {
				var n int
				n, more = next(s.Session, buf, 0)
				for _, d := range buf[:n] {
					var r, p, i int
					fmt.Sscanf(string(d.Msg.Topic()), "%d/%d/%d", &r, &p, &i)
					s.Session.Ack(d.LSN)
					if r != round { // its cursor was not written
						continue
					}
					if i != last[p]+1 {
						t.Errorf("%s after message %d", d.Msg.Topic(), last[p])
					}
					last[p] = i
				}
			}
			for p := range last {
				if last[p] < want[p] {
					t.Errorf("session %s: publisher %d: %d messages, %d were acknowledged", s.ClientID, p, last[p], want[p])
				}
			}
			return true
		})
		if len(to) != 3 {
			t.Fatalf("got %d sessions, want 3", len(to))
		}
	}
}

// TestWriteFails makes each writing operation fail. After an error of the log, the manifest or a sync, nothing is
// acknowledged; other errors while writing a table are retried.
func TestWriteFails(t *testing.T) {
	step := int64(1)
	if !need.AllCases() {
		step = 7
	}
	for n := int64(1); ; n += step {
		fault := &writeFault{at: n}
		t.Run(fmt.Sprint("operation ", n), func(t *testing.T) { tryWriteFault(t, fault) })
		if fault.hit.Load() == nil { // the run had fewer operations
			return
		}
	}
}

// writeFault fails one writing operation of a file system.
type writeFault struct {
	at    int64 // the number of that operation, counted from when armed is set
	armed atomic.Bool
	count atomic.Int64
	hit   atomic.Pointer[errorfs.Op]
}

func (f *writeFault) inject(op errorfs.Op) error {
	writes := op.Kind.ReadOrWrite() != errorfs.OpIsRead && op.Kind != errorfs.OpFileClose
	if !f.armed.Load() || !writes || f.count.Add(1) != f.at {
		return nil
	}
	f.hit.Store(&op)
	return errors.New("injected")
}

func (f *writeFault) hitSyncOfLog() bool {
	op := f.hit.Load()
	return op != nil && op.Kind == errorfs.OpFileSyncData && strings.HasSuffix(op.Path, ".log")
}

// tryWriteFault publishes during a fault, and checks that the acknowledged messages survive a crash.
func tryWriteFault(t *testing.T, fault *writeFault) {
	fs := vfs.NewCrashableMem()
	faulty := errorfs.Wrap(fs, errorfs.InjectorFunc(fault.inject))
	e, err := Open(Options{Dir: "data", FS: faulty, MemTableBytes: 64 << 10, SegmentMessages: 5, CacheBytes: 1})
	if err != nil {
		t.Fatal(err)
	}
	s := claim(t, e, durableClaim("a")).s
	fault.armed.Store(true)
	acked, failed := publishDuringFault(t, e, s)
	crashed := fs.CrashClone(vfs.CrashCloneCfg{})
	fault.armed.Store(false)
	if failed {
		expectNoAcknowledgement(t, e, s)
	} else if fault.hitSyncOfLog() {
		t.Error("all messages were acknowledged, although a sync of the log failed")
	}
	shut(e)

	if e, err = Open(Options{Dir: "data", FS: crashed}); err != nil {
		t.Fatal(err)
	}
	defer shut(e)
	if got := e.Stats().Queued; got < acked {
		t.Errorf("%d messages are queued after the crash, but %d were acknowledged", got, acked)
	}
}

// publishDuringFault publishes enough to make the engine write a table. No message may succeed after a failure.
func publishDuringFault(t *testing.T, e *Engine, to store.Session) (acked int, failed bool) {
	t.Helper()
	const messages, size = 60, 2000
	for i := range messages {
		switch err := e.push(t, plainMessage(t, strings.Repeat("x", size), packet.AtLeastOnce), to); {
		case errors.Is(err, ErrFailed):
			failed = true
		case err != nil:
			t.Fatalf("message %d: got %v, want ErrFailed", i, err)
		case failed:
			t.Fatalf("message %d was acknowledged after a failure", i)
		default:
			acked++
		}
	}
	return acked, failed
}

// expectNoAcknowledgement checks that a failed engine refuses subscriptions and durable sessions.
func expectNoAcknowledgement(t *testing.T, e *Engine, s store.Session) {
	t.Helper()
	if subscribeAndWait(t, s) == nil {
		t.Error("SUBACK after the failure")
	}
	if claim(t, e, durableClaim("b")).e == nil {
		t.Error("CONNACK after the failure")
	}
}

func TestFormat(t *testing.T) {
	fs := vfs.NewMem()
	e := open(t, Options{Dir: "data", FS: fs}, storetest.Limits{})
	e.db.Set([]byte(keyFormat), []byte{format + 1}, nil)
	shut(e)
	if _, err := Open(Options{Dir: "data", FS: fs}); err == nil {
		t.Error("a newer format is opened")
	} else {
		t.Log(err)
	}
}

// TestLock checks that a directory can be opened only once.
func TestLock(t *testing.T) {
	dir := t.TempDir()
	e := open(t, Options{Dir: dir}, storetest.Limits{})
	defer shut(e)
	if _, err := Open(Options{Dir: dir}); err == nil {
		t.Error("a second engine has the directory")
	} else {
		t.Log(err)
	}
}

// TestOpenFails makes each writing operation of Open fail. Open must return an error, and the contents must be
// unchanged the next time.
func TestOpenFails(t *testing.T) {
	fault := errors.New("injected")
	before := vfs.NewCrashableMem()
	e, err := Open(Options{Dir: "data", FS: before})
	if err != nil {
		t.Fatal(err)
	}
	claim(t, e, store.ClaimRequest{ClientID: "a", Expiry: 100})
	shut(e)
	step := int64(1)
	if !need.AllCases() {
		step = 3
	}
	for _, fresh := range []bool{true, false} {
		for n, hit := int64(1), true; hit; n += step {
			fs := vfs.NewCrashableMem()
			if !fresh {
				fs = before.CrashClone(vfs.CrashCloneCfg{})
			}
			var ops atomic.Int64
			e, err := Open(Options{Dir: "data", FS: errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
				if op.Kind.ReadOrWrite() == errorfs.OpIsWrite && op.Kind != errorfs.OpFileClose && ops.Add(1) == n {
					return fault
				}
				return nil
			}))})
			hit = ops.Load() >= n
			if err == nil {
				shut(e)
			}
			e, err = Open(Options{Dir: "data", FS: fs.CrashClone(vfs.CrashCloneCfg{})})
			if err != nil {
				t.Fatalf("operation %d had failed: %v", n, err)
			}
			if got := e.Stats().Sessions; !fresh && got != 1 {
				t.Errorf("operation %d had failed: %d sessions", n, got)
			}
			shut(e)
		}
	}
}
