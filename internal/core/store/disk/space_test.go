package disk

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/limitfs"
	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/wait"
)

const (
	diskBytes    = 100 << 20 // the size of a file system with enough space
	minFreeBytes = 1 << 20
)

// openWithLimitedSpace opens an engine on a file system with limited space.
func openWithLimitedSpace(t testing.TB, fs vfs.FS, o Options) *Engine {
	t.Helper()
	o.Dir = "data"
	o.FS = fs
	o.pause = time.Millisecond
	if o.MinFreeBytes == 0 {
		o.MinFreeBytes = minFreeBytes
	}
	if o.ReserveBytes == 0 {
		o.ReserveBytes = 100_000
	}
	e, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { shut(e) })
	return e
}

// awaitState waits for a state of the engine.
func (e *Engine) awaitState(t testing.TB, h store.Health) {
	t.Helper()
	wait.Until(t, "the store is "+h.String(), func() bool {
		e.space.wake()
		return e.Stats().State == h
	})
}

func (e *Engine) push(t testing.TB, m *packet.Publish, to ...store.Session) error {
	t.Helper()
	var all []store.Target
	for _, s := range to {
		all = append(all, store.Target{To: s, QoS: min(m.QoS(), 1)})
	}
	return do(t, func(c store.Completer) (bool, error) { return e.Publish(m, all, store.Inbound{}, c, 0) })
}

// logged collects the log.
type logged struct {
	mu sync.Mutex
	b  strings.Builder
}

func (l *logged) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *logged) count(s string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.b.String(), s)
}

// bodies returns the payloads of all messages queued for a session.
func bodies(s store.Session) (all []string) {
	buf := make([]store.Delivery, 64)
	for more := true; more; {
		var n int
		n, more = next(s, buf, 1000)
		for _, d := range buf[:n] {
			all = append(all, body(d))
		}
	}
	return all
}

// fullDisk is an engine whose disk has filled up. The topics r/1 and r/2 have retained messages.
type fullDisk struct {
	*Engine
	files     *limitfs.FS
	connected store.Session // has a will, and the messages "first", "second" and "third"
	absent    store.Session
}

func durableClaim(id string) store.ClaimRequest { return store.ClaimRequest{ClientID: id, Expiry: 100} }

func plainMessage(t *testing.T, payload string, qos packet.QoS) *packet.Publish {
	return message(t, "t", payload, qos, false)
}

func retainedOn(t *testing.T, topic, payload string, qos packet.QoS) *packet.Publish {
	return message(t, topic, payload, qos, true)
}

func openFullDisk(t *testing.T, o Options) fullDisk {
	t.Helper()
	fs := limitfs.New(vfs.NewMem(), diskBytes)
	e := openWithLimitedSpace(t, fs, o)
	withWill := durableClaim("connected")
	withWill.Will = &store.Will{Msg: plainMessage(t, "will", packet.AtLeastOnce)}
	connected := claim(t, e, withWill).s
	if err := errors.Join(
		e.push(t, plainMessage(t, "first", packet.AtLeastOnce), connected),
		e.push(t, retainedOn(t, "r/1", "second", packet.AtLeastOnce), connected),
		e.push(t, retainedOn(t, "r/2", "third", packet.AtLeastOnce), connected),
	); err != nil {
		t.Fatal(err)
	}
	request := durableClaim("absent")
	absent := claim(t, e, request).s
	absent.Detach(request.Expiry, false, nil, 0)
	fs.SetFree(minFreeBytes - 1)
	e.awaitState(t, store.Full)
	return fullDisk{Engine: e, files: fs, connected: connected, absent: absent}
}

func (d fullDisk) freeSpace(t *testing.T) {
	t.Helper()
	d.files.SetLimit(diskBytes)
	d.awaitState(t, store.Healthy)
}

// expectAfterRestart checks the stored queue of a client.
func (d fullDisk) expectAfterRestart(t *testing.T, id string, want ...string) {
	t.Helper()
	shut(d.Engine)
	e := openWithLimitedSpace(t, d.files, Options{})
	if got := bodies(claim(t, e, durableClaim(id)).s); !slices.Equal(got, want) {
		t.Errorf("after a restart: got %q, want %q", got, want)
	}
}

func TestOpenCreatesTheReserve(t *testing.T) {
	fs := limitfs.New(vfs.NewMem(), diskBytes)
	openWithLimitedSpace(t, fs, Options{})
	if _, err := fs.Stat("data/" + reserveName); err != nil {
		t.Errorf("there is no reserve: %v", err)
	}
}

func TestDiskFullRejectsWhatNeedsSpace(t *testing.T) {
	d := openFullDisk(t, Options{})
	for what, err := range map[string]error{
		"an absent target":    d.push(t, plainMessage(t, "new", packet.AtLeastOnce), d.connected, d.absent),
		"a large message":     d.push(t, plainMessage(t, strings.Repeat("x", minFreeBytes), packet.AtLeastOnce), d.connected),
		"retained":            d.push(t, retainedOn(t, "r/1", strings.Repeat("x", 2*store.RetainedGrowth), packet.AtLeastOnce)),
		"QoS 0 with a target": d.push(t, plainMessage(t, "new", packet.AtMostOnce), d.connected),
	} {
		if err != store.ErrFull || !errors.Is(err, store.ErrQuota) {
			t.Errorf("%s: got %v, want ErrFull", what, err)
		}
	}
	if got := bodies(d.connected); !slices.Equal(got, []string{"first", "second", "third"}) {
		t.Errorf("delivered %q, want the three earlier messages", got)
	}
}

func TestDiskFullAcceptsWhatNeedsNoSpace(t *testing.T) {
	d := openFullDisk(t, Options{})
	for what, err := range map[string]error{
		"no target":       d.push(t, plainMessage(t, "new", packet.AtLeastOnce)),
		"clear":           d.push(t, retainedOn(t, "r/1", "", packet.AtLeastOnce)),
		"QoS 0, retained": d.push(t, retainedOn(t, "r/2", "new", packet.AtMostOnce)),
	} {
		if err != nil {
			t.Errorf("%s: %v", what, err)
		}
	}
	if n, m := d.Stats().Retained, d.RetainedMessage("r/2"); n != 1 || m == nil || string(m.Payload()) != "new" {
		t.Errorf("%d messages are retained, r/2 is %v; want only its update", n, m)
	}
}

func TestDiskFullCountsProperties(t *testing.T) {
	d := openFullDisk(t, Options{})
	large := packet.UserProperty{Key: "k", Value: strings.Repeat("x", 60_000)}
	m, err := packet.NewPublish(&packet.Message{Topic: "t", QoS: 1, User: slices.Repeat([]packet.UserProperty{large}, 5)}, 0)
	if err != nil {
		t.Fatal(err)
	}
	if err := d.push(t, m, d.connected); !errors.Is(err, store.ErrFull) {
		t.Errorf("got %v, want %v", err, store.ErrFull)
	}
}

func TestDiskFullDropsLargeRetainedQoS0(t *testing.T) {
	drops := new(logged)
	d := openFullDisk(t, Options{OnDrop: func(_ string, m *packet.Publish, why store.Reason) {
		fmt.Fprintln(drops, string(m.Topic()), why)
	}})
	if err := d.push(t, retainedOn(t, "r/3", strings.Repeat("x", store.RetainedGrowth), packet.AtMostOnce)); err != nil {
		t.Fatal(err)
	}
	if d.RetainedMessage("r/3") != nil {
		t.Error("the message is retained")
	}
	if want := fmt.Sprintln("r/3", store.DiskFull); drops.count(want) != 1 || drops.count("\n") != 1 {
		t.Errorf("got %d drops, want only %q", drops.count("\n"), want)
	}
}

func TestDiskFullStoresAWillForANewSession(t *testing.T) {
	d := openFullDisk(t, Options{})
	late := claim(t, d.Engine, durableClaim("late"))
	if late.e != nil {
		t.Fatalf("claim: %v", late.e)
	}
	if err := subscribeAndWait(t, late.s); err != nil {
		t.Errorf("subscribe: %v", err)
	}
	will := plainMessage(t, "will", packet.AtLeastOnce)
	if err := do(t, func(c store.Completer) (bool, error) {
		return d.Publish(will, []store.Target{{To: late.s, QoS: 1}}, store.Inbound{WillOf: d.connected}, c, 0)
	}); err != nil {
		t.Errorf("will: %v", err)
	}
	d.freeSpace(t)
	d.expectAfterRestart(t, "late", "will")
}

func subscribeAndWait(t *testing.T, s store.Session) error {
	t.Helper()
	return do(t, func(c store.Completer) (bool, error) { return s.Subscribe([]store.Sub{{Filter: "t"}}, c, 0), nil })
}

func TestDiskFullEndsWithFreeSpace(t *testing.T) {
	d := openFullDisk(t, Options{})
	d.freeSpace(t)
	if err := d.push(t, plainMessage(t, "new", packet.AtLeastOnce), d.connected, d.absent); err != nil {
		t.Fatal(err)
	}
	d.expectAfterRestart(t, "absent", "new")
}

func TestDiskFullIsLoggedOnce(t *testing.T) {
	log := new(logged)
	d := openFullDisk(t, Options{Logger: slog.New(slog.NewTextHandler(log, nil))})
	if err := d.push(t, plainMessage(t, "new", packet.AtLeastOnce), d.absent); err != store.ErrFull {
		t.Fatalf("got %v, want ErrFull", err)
	}
	d.freeSpace(t)
	for _, text := range []string{"disk has free space again", "disk is full; durable messages are rejected", "level=ERROR"} {
		wait.Until(t, text, func() bool { return log.count(text) > 0 })
		if n := log.count(text); n != 1 {
			t.Errorf("logged %d times, want once: %s", n, text)
		}
	}
}

// TestDiskFullHysteresis checks that slightly more free space than the minimum is not enough.
func TestDiskFullHysteresis(t *testing.T) {
	fs := limitfs.New(vfs.NewMem(), 100<<20)
	e := openWithLimitedSpace(t, fs, Options{})
	fs.SetFree(1<<20 - 1)
	e.awaitState(t, store.Full)
	fs.SetFree(1<<20 + 1<<18 - 1)
	e.space.update()
	if e.Stats().State != store.Full {
		t.Error("it has recovered too early")
	}
	fs.SetFree(1<<20 + 1<<18)
	e.awaitState(t, store.Healthy)
}

// delayRecorder is a DelayObserver.
type delayRecorder struct {
	done chan error
	late chan struct{}
}

func (p *delayRecorder) Done(_ uint64, err error) { p.done <- err }
func (p *delayRecorder) Delayed(uint64) {
	select {
	case p.late <- struct{}{}:
	default:
	}
}

// publishWithoutSpace publishes a message while there is no space at all.
func publishWithoutSpace(t *testing.T, e *Engine, fs *limitfs.FS, s store.Session) *delayRecorder {
	t.Helper()
	fs.FailAfter(1)
	p := &delayRecorder{make(chan error, 2), make(chan struct{}, 1)}
	if done, err := e.Publish(message(t, "t", "stuck", 2, false), []store.Target{{To: s, QoS: 1}},
		store.Inbound{From: s, ID: 5}, p, 0); done {
		t.Fatalf("publish: done, %v", err)
	}
	wait.Until(t, "the log has no room", func() bool { return e.space.log.Load() > 0 })
	return p
}

// TestStuck checks that while a commit is waiting for space, calls that would have to wait are rejected, waiting
// callers are notified, and everything continues when there is space.
func TestStuck(t *testing.T) {
	fs := limitfs.New(vfs.NewMem(), 100<<20)
	e := openWithLimitedSpace(t, fs, Options{})
	a := claim(t, e, store.ClaimRequest{ClientID: "a", Expiry: 100})
	if err := e.push(t, message(t, "t", "1", 1, false), a.s); err != nil {
		t.Fatal(err)
	}
	p := publishWithoutSpace(t, e, fs, a.s)
	if _, err := fs.Stat("data/" + reserveName); err == nil {
		t.Error("the reserve is there")
	}
	if err := e.push(t, message(t, "t", "2", 1, false), a.s); err != store.ErrFull {
		t.Errorf("publish: got %v, want ErrFull", err)
	}
	if c := claim(t, e, store.ClaimRequest{ClientID: "b", Expiry: 100}); c.e != store.ErrFull {
		t.Errorf("claim: got %v, want ErrFull", c.e)
	}
	if c := claim(t, e, store.ClaimRequest{ClientID: "b"}); c.e != nil {
		t.Errorf("claim of what is not stored: %v", c.e)
	}
	if err := do(t, func(c store.Completer) (bool, error) {
		return a.s.Subscribe([]store.Sub{{Filter: "t"}}, c, 0),
			nil
	}); err != store.ErrFull {
		t.Errorf("subscribe: got %v, want ErrFull", err)
	}
	if got := bodies(a.s); !slices.Equal(got, []string{"1", "stuck"}) {
		t.Errorf("delivered %q, want [1 stuck]", got)
	}
	released := make(answer, 1)
	if done := a.s.RecordPubrel(5, released, 0); done {
		t.Error("the identifier is not held")
	}
	e.mu.Lock()
	e.sealed = e.sealed.Add(-reportAfter)
	e.mu.Unlock()
	wait.Receive(t, "the late answer", p.late)
	select {
	case err := <-p.done:
		t.Errorf("done without room: %v", err)
	default:
	}
	fs.FailAfter(0)
	if err := wait.Receive(t, "the completion", p.done); err != nil {
		t.Errorf("room again: %v", err)
	}
	if err := wait.Receive(t, "the release", released); err != nil {
		t.Errorf("release: %v", err)
	}
	e.awaitState(t, store.Healthy)
	if err := e.push(t, message(t, "t", "3", 1, false), a.s); err != nil {
		t.Errorf("publish: %v", err)
	}
	select {
	case err := <-p.done:
		t.Errorf("done twice: %v", err)
	default:
	}
}

// TestStuckClose closes an engine that is waiting for space. Waiting messages must not be acknowledged, and the next
// engine must have all acknowledged ones.
func TestStuckClose(t *testing.T) {
	mem := vfs.NewCrashableMem()
	fs := limitfs.New(mem, 100<<20)
	e := openWithLimitedSpace(t, fs, Options{})
	a := claim(t, e, store.ClaimRequest{ClientID: "a", Expiry: 100})
	if err := e.push(t, message(t, "t", "1", 1, false), a.s); err != nil {
		t.Fatal(err)
	}
	p := publishWithoutSpace(t, e, fs, a.s)
	if err := e.Close(timeoutContext()); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("close: %v", err)
	}
	if err := wait.Receive(t, "the completion", p.done); !errors.Is(err, ErrFailed) {
		t.Errorf("publish: %v", err)
	}
	e = openWithLimitedSpace(t, mem.CrashClone(vfs.CrashCloneCfg{}), Options{})
	if got := bodies(claim(t, e, store.ClaimRequest{ClientID: "a", Expiry: 100}).s); !slices.Equal(got, []string{"1"}) {
		t.Errorf("after a restart %q", got)
	}
}

// TestSyncFindsNoRoom checks that nothing is acknowledged after a failed sync, even if the reason is a full disk.
func TestSyncFindsNoRoom(t *testing.T) {
	fs := limitfs.New(vfs.NewMem(), 100<<20)
	e := openWithLimitedSpace(t, fs, Options{})
	a := claim(t, e, store.ClaimRequest{ClientID: "a", Expiry: 100})
	fs.FailSyncs(syscall.ENOSPC)
	if err := e.push(t, message(t, "t", "1", 1, false), a.s); !errors.Is(err, ErrFailed) {
		t.Errorf("publish: %v", err)
	}
	fs.FailSyncs(nil)
	if err := e.push(t, message(t, "t", "2", 1, false), a.s); !errors.Is(err, ErrFailed) {
		t.Errorf("publish: %v", err)
	}
	if h := e.Stats().State; h != store.Failed {
		t.Errorf("the state is %v, want failed", h)
	}
	if got := bodies(a.s); !slices.Equal(got, []string{"1"}) {
		t.Errorf("delivered %q, want [1]", got)
	}
}

// TestTableSyncFails checks the same for a failed sync of a table in the background.
func TestTableSyncFails(t *testing.T) {
	var broken bool
	var mu sync.Mutex
	fs := &syncFS{FS: vfs.NewMem(), fail: func(name string) bool {
		mu.Lock()
		defer mu.Unlock()
		return broken && strings.HasSuffix(name, ".sst")
	}}
	e := openWithLimitedSpace(t, fs, Options{MemTableBytes: 64 << 10})
	a := claim(t, e, store.ClaimRequest{ClientID: "a", Expiry: 100})
	mu.Lock()
	broken = true
	mu.Unlock()
	var err error
	for range 1000 {
		if err = e.push(t, message(t, "t", strings.Repeat("x", 1000), 1, false), a.s); err != nil {
			break
		}
	}
	// The database repeats the sync at once. If that fails first, the store also counts as blocked.
	if !errors.Is(err, ErrFailed) && !errors.Is(err, store.ErrBlocked) {
		t.Errorf("publish: %v", err)
	}
	e.awaitState(t, store.Failed)
	mu.Lock()
	broken = false
	mu.Unlock()
	err = e.push(t, message(t, "t", "later", 1, false), a.s)
	if err == nil {
		t.Error("the store has acknowledged a message after it failed")
	}
}

// syncFS makes the syncs of some files fail.
type syncFS struct {
	vfs.FS
	fail func(name string) bool
}

func (f *syncFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	x, err := f.FS.Create(name, c)
	return &syncFile{x, f, name}, err
}

type syncFile struct {
	vfs.File
	fs   *syncFS
	name string
}

func (f *syncFile) Sync() error { return f.SyncData() }

func (f *syncFile) SyncData() error {
	if f.fs.fail(f.name) {
		return syscall.EIO
	}
	return f.File.SyncData()
}

// TestHiddenQuota checks that the disk counts as full until the reserve can be created again, if the reported free
// space does not include the user's quota.
func TestHiddenQuota(t *testing.T) {
	fs := limitfs.New(vfs.NewMem(), 100<<20)
	fs.Hide(true)
	e := openWithLimitedSpace(t, fs, Options{})
	a := claim(t, e, store.ClaimRequest{ClientID: "a", Expiry: 100})
	fs.SetFree(10_000)
	big := strings.Repeat("x", 20_000)
	if err := e.push(t, message(t, "t", big, 1, false), a.s); err != nil { // uses the space of the reserve
		t.Fatal(err)
	}
	if err := e.push(t, message(t, "t", big, 1, false), a.s); err != store.ErrFull {
		t.Errorf("publish: %v", err)
	}
	e.space.hit.Store(0)
	e.space.update()
	if h := e.Stats().State; h != store.Full {
		t.Errorf("the state is %v", h)
	}
	fs.SetLimit(100 << 20)
	e.awaitState(t, store.Healthy)
	if err := e.push(t, message(t, "t", "small", 1, false), a.s); err != nil {
		t.Error(err)
	}
}

// TestOpenOnAFullDisk checks that the reserve allows opening the store. Without it, Open must return the reason.
func TestOpenOnAFullDisk(t *testing.T) {
	mem := vfs.NewMem()
	fs := limitfs.New(mem, 100<<20)
	e := openWithLimitedSpace(t, fs, Options{})
	a := claim(t, e, store.ClaimRequest{ClientID: "a", Expiry: 100})
	if err := e.push(t, message(t, "t", "1", 1, false), a.s); err != nil {
		t.Fatal(err)
	}
	shut(e)
	fs.SetFree(0)
	e = openWithLimitedSpace(t, fs, Options{})
	if h := e.Stats().State; h != store.Full {
		t.Errorf("the state is %v, want full", h)
	}
	if got := bodies(claim(t, e, store.ClaimRequest{ClientID: "a", Expiry: 100}).s); !slices.Equal(got, []string{"1"}) {
		t.Errorf("delivered %q, want [1]", got)
	}
	shut(e)
	fs.SetFree(0)
	mem.Remove("data/" + reserveName)
	if _, err := Open(Options{Dir: "data", FS: fs, pause: time.Millisecond}); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("open: %v", err)
	}
	fs.SetLimit(100 << 20)
	wait.Until(t, "the directory is free", func() bool {
		e, err := Open(Options{Dir: "data", FS: fs})
		if err == nil {
			shut(e)
		}
		return err == nil
	})
}

// TestOtherDisk checks that a failed write outside of the data directory, for example of a backup, is returned as an
// error and does not make the disk count as full.
func TestOtherDisk(t *testing.T) {
	fs := limitfs.New(vfs.NewMem(), 100<<20)
	e := openWithLimitedSpace(t, fs, Options{})
	fs.FailAfter(1)
	if _, err := e.space.wrap().Create("database/x", vfs.WriteCategoryUnspecified); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("create: %v", err)
	}
	if e.space.full.Load() {
		t.Error("the disk is full")
	}
}

// TestNoRoomAnywhere lets the disk become full at the n-th operation, and frees space later. Everything must continue,
// and acknowledged messages must survive a crash.
func TestNoRoomAnywhere(t *testing.T) {
	const last = 400
	passed := 0
	for n := 1; n <= last; n += 1 + n/max(2, need.Sample(20)) {
		if !noRoomFrom(t, n) {
			break
		}
		passed++
	}
	t.Logf("%d places without room", passed)
	if passed < 10 {
		t.Error("too few")
	}
}

// tally records which messages were acknowledged.
type tally struct {
	mu    sync.Mutex
	acked []uint64
	other []error
	open  int
}

func (y *tally) Done(tok uint64, err error) {
	y.mu.Lock()
	defer y.mu.Unlock()
	y.open--
	if err == nil {
		y.acked = append(y.acked, tok)
	} else {
		y.other = append(y.other, err)
	}
}

func (y *tally) count() (acked, open int) {
	y.mu.Lock()
	defer y.mu.Unlock()
	return len(y.acked), y.open
}

// noRoomFrom runs the test once. It returns false if there are fewer than n operations.
func noRoomFrom(t *testing.T, n int) bool {
	mem := vfs.NewCrashableMem()
	fs := limitfs.New(mem, 1<<40)
	e := openWithLimitedSpace(t, fs, Options{MemTableBytes: 64 << 10})
	a := claim(t, e, store.ClaimRequest{ClientID: "a", Expiry: 100})
	fs.FailAfter(n)
	y := new(tally)
	refused := 0
	made := uint64(0)
	publish := func() {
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
			refused++
			if err != store.ErrFull {
				t.Fatalf("%d: publish: %v", n, err)
			}
		}
	}
	for made < 2000 && refused == 0 {
		publish()
		if made%8 == 0 {
			wait.Until(t, "no room, or it goes on", func() bool {
				_, open := y.count()
				return open < 64 || e.space.full.Load()
			})
		}
	}
	fs.FailAfter(0) // needed by Close, too: the database ends the process if it cannot create a new log
	if refused == 0 {
		return false
	}
	e.awaitState(t, store.Healthy)
	before, _ := y.count()
	for range 100 {
		publish()
	}
	wait.Until(t, "all are acknowledged", func() bool { _, open := y.count(); return open == 0 })
	if after, _ := y.count(); after < before+100 || len(y.other) > 0 {
		t.Fatalf("%d: %d acknowledged, then %d; %v", n, before, after, y.other)
	}
	acked := y.acked // in the order of publishing
	again := openWithLimitedSpace(t, mem.CrashClone(vfs.CrashCloneCfg{}), Options{})
	var got []uint64
	for _, s := range bodies(claim(t, again, store.ClaimRequest{ClientID: "a", Expiry: 100}).s) {
		var k uint64
		fmt.Sscan(s, &k)
		got = append(got, k)
	}
	if !slices.Equal(got, acked) {
		t.Fatalf("%d: after a crash %d messages, want %d", n, len(got), len(acked))
	}
	shut(again)
	shut(e)
	return true
}
