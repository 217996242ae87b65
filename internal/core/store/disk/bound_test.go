package disk

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/limitfs"
	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/storetest"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// mixture is a store with messages of mixed sizes for mixed sessions. It knows which messages are still needed.
type mixture struct {
	*Engine
	t        *testing.T
	random   *rand.Rand
	noise    *rand.ChaCha8
	options  Options
	sessions []store.Session
	queues   [][]*string // the properties and payloads that each session still needs
}

// The first sleepers sessions of a mixture seldom take their messages.
const sleepers, mixedSessions, mixedSegment = 12, 15, 16

func newMixture(t *testing.T, seed uint64) *mixture {
	x := &mixture{
		t: t, random: rand.New(rand.NewPCG(seed, 0)), noise: rand.NewChaCha8([32]byte{byte(seed)}),
		options:  Options{Dir: "data", FS: vfs.NewMem(), SegmentMessages: mixedSegment, MemTableBytes: smallLogs},
		sessions: make([]store.Session, mixedSessions), queues: make([][]*string, mixedSessions),
	}
	x.start()
	t.Cleanup(func() { shut(x.Engine) })
	return x
}

func (x *mixture) start() {
	x.Engine = open(x.t, x.options, storetest.Limits{})
	for i := range x.sessions {
		x.sessions[i] = claim(x.t, x.Engine, store.ClaimRequest{ClientID: fmt.Sprint(i), Expiry: 100}).s
	}
}

// publish queues bytes that cannot be compressed for the sessions from first to before end. Half of the messages carry
// most of them in a property.
func (x *mixture) publish(size, first, end int) {
	b := make([]byte, size)
	x.noise.Read(b)
	content := packet.Message{Topic: "t", QoS: 1, Payload: b}
	if x.random.IntN(2) == 0 {
		content.Payload = b[:1]
		content.Correlation = b
	}
	m, err := packet.NewPublish(&content, 1000)
	if err != nil {
		x.t.Fatal(err)
	}
	payload := string(m.Props()) + string(m.Payload())
	if err := x.push(x.t, m, x.sessions[first:end]...); err != nil {
		x.t.Fatal(err)
	}
	for i := first; i < end; i++ {
		x.queues[i] = append(x.queues[i], &payload)
	}
}

// take checks and acknowledges the next n messages of a session.
func (x *mixture) take(i, n int) {
	var d [1]store.Delivery
	for _, want := range x.queues[i][:n] {
		if got, _ := next(x.sessions[i], d[:], 0); got != 1 || string(d[0].Msg.Props())+body(d[0]) != *want {
			x.t.Fatalf("session %d does not get its message of %d bytes", i, len(*want))
		}
		x.sessions[i].Ack(d[0].LSN)
	}
	x.queues[i] = x.queues[i][n:]
}

// step publishes or acknowledges at random.
func (x *mixture) step(commandSize int) {
	r := x.random
	switch n := r.IntN(100); {
	case n < 40:
		x.publish(1+r.IntN(30_000), sleepers+r.IntN(mixedSessions-sleepers), mixedSessions)
	case n < 80:
		x.publish(1+r.IntN(commandSize), r.IntN(sleepers), sleepers+r.IntN(2))
	case n < 95:
		i := r.IntN(mixedSessions)
		x.take(i, r.IntN(len(x.queues[i])+1)/2)
	case n < 97:
		i := r.IntN(mixedSessions)
		x.sessions[i] = claim(x.t, x.Engine, store.ClaimRequest{ClientID: fmt.Sprint(i), Expiry: 100, Clean: true}).s
		x.queues[i] = nil
	default:
		x.sweepAndCommit()
	}
}

func (x *mixture) sweepAndCommit() {
	flush(x.t, x.Engine)
	if err := x.sweep(); err != nil {
		x.t.Fatal(err)
	}
	flush(x.t, x.Engine)
}

// needed returns the bytes of the messages that some session needs, with the overhead of each message and target.
func (x *mixture) needed() (n int64) {
	counted := map[*string]bool{}
	for _, queue := range x.queues {
		for _, payload := range queue {
			n += 8
			if !counted[payload] {
				counted[payload] = true
				n += int64(len("t")+len(*payload)) + 32
			}
		}
	}
	return n
}

// compact does what a busy store does when it has thinned out enough. It returns the size of the tables.
func (x *mixture) compact() int64 {
	x.sweepAndCommit()
	x.mu.Lock()
	x.freed.bytes += maxThinnedBytes
	x.freed.thinned += maxThinnedBytes
	x.mu.Unlock()
	wait.Until(x.t, "the tables are compacted", func() bool {
		x.tidy(time.Now())
		x.mu.Lock()
		defer x.mu.Unlock()
		return !x.tidying && len(x.freed.runs) == 0
	})
	if err := x.db.Flush(); err != nil {
		x.t.Fatal(err)
	}
	return x.db.Metrics().Total().TablesSize
}

// checkCounters checks that the segments know the needed bytes exactly.
func (x *mixture) checkCounters() {
	x.mu.Lock()
	defer x.mu.Unlock()
	got := int64(0)
	for _, s := range x.segments {
		got += s.needed
	}
	if want := x.needed(); got != want {
		x.t.Errorf("the segments count %d needed bytes, want %d", got, want)
	}
}

// TestDiskHoldsAtMostFiveTimesWhatIsNeeded also restarts the store before the sweep, or between it and the compaction.
func TestDiskHoldsAtMostFiveTimesWhatIsNeeded(t *testing.T) {
	const constant = 16 << 10
	for seed := range uint64(max(need.Sample(9), 3)) {
		x := newMixture(t, seed)
		commandSize := []int{10, 300, 3000}[seed%3]
		for round := range 3 {
			for range 100 {
				x.step(commandSize)
			}
			for range mixedSegment { // so that the open segment has no large message
				x.publish(1, 0, 1)
			}
			for i := sleepers; i < mixedSessions; i++ {
				x.take(i, len(x.queues[i]))
			}
			if round == 2 {
				if err := x.db.Flush(); err != nil {
					t.Fatal(err)
				}
				x.sweepAndCommit()
			}
			if round > 0 {
				shut(x.Engine)
				x.start()
			}
			if held, needed := x.compact(), x.needed(); held > 5*needed+constant {
				t.Fatalf("seed %d, round %d: the tables have %d bytes, of which %d are needed", seed, round, held, needed)
			}
			x.checkCounters()
		}
		for i := range x.sessions {
			x.take(i, len(x.queues[i]))
		}
		if held := x.compact(); held > constant {
			t.Fatalf("seed %d: the tables have %d bytes, although the queues are empty", seed, held)
		}
	}
}

func TestFinishedTargetsDoNotStayOnTheDisk(t *testing.T) {
	e := openWithLimitedSpace(t, vfs.NewMem(), Options{SegmentMessages: 1, MemTableBytes: smallLogs})
	var all []store.Session
	for i := range 100 {
		all = append(all, claim(t, e, store.ClaimRequest{ClientID: fmt.Sprint(i), Expiry: 100}).s)
	}
	if err := e.push(t, message(t, "t", "x", 1, false), all...); err != nil {
		t.Fatal(err)
	}
	for _, s := range all[1:] {
		take(s, 1)
	}
	if err := e.sweep(); err != nil {
		t.Fatal(err)
	}
	flush(t, e)
	if record, err := getRecord(e.db, string(messageKey(1, kindTargets))); err != nil || len(record) > 2*targetSize {
		t.Errorf("the record of one target has %d bytes, error %v", len(record), err)
	}
}

// awaitRoom waits until a full disk takes messages again, and the tables have fewer than the given bytes.
func (e *Engine) awaitRoom(t *testing.T, tableBytes int64) {
	t.Helper()
	now := time.Now()
	wait.Until(t, "the delivered messages have left the disk", func() bool {
		now = now.Add(idleAfter)
		e.tidy(now)
		e.space.wake()
		return e.sweep() == nil && e.Stats().State == store.Healthy && e.db.Metrics().Total().TablesSize < tableBytes
	})
}

func TestSmallMessagesDoNotKeepTheDiskFull(t *testing.T) {
	e := openWithLimitedSpace(t, limitfs.New(vfs.NewMem(), 16<<20), Options{MinFreeBytes: 6 << 20, MemTableBytes: smallLogs})
	viewer := claim(t, e, store.ClaimRequest{ClientID: "viewer", Expiry: 100}).s
	sleeper := claim(t, e, store.ClaimRequest{ClientID: "sleeper", Expiry: 100}).s
	noise := rand.NewChaCha8([32]byte{})
	picture := make([]byte, 100_000)
	commands := 0
	for e.Stats().State == store.Healthy {
		noise.Read(picture)
		if e.push(t, message(t, "t", "on", 1, false), sleeper) == nil {
			commands++
		}
		_ = e.push(t, message(t, "t", string(picture), 1, false), viewer) // the last one may be refused
		e.space.update()
	}
	takeAll(viewer)
	e.awaitRoom(t, 1<<20)
	if got := takeAll(sleeper); got != commands {
		t.Errorf("the sleeper gets %d commands, want %d", got, commands)
	}
}

// TestCompactionsFitIntoASmallMinFree deletes messages between others that take several times disk.min_free.
func TestCompactionsFitIntoASmallMinFree(t *testing.T) {
	need.Long(t)
	const minFree, kept = 6 << 20, 160
	fs := limitfs.New(vfs.NewMem(), 1<<30)
	e := openWithLimitedSpace(t, fs, Options{MinFreeBytes: minFree, MemTableBytes: smallLogs, SegmentMessages: 16})
	viewer := claim(t, e, store.ClaimRequest{ClientID: "viewer", Expiry: 100}).s
	sleeper := claim(t, e, store.ClaimRequest{ClientID: "sleeper", Expiry: 100}).s
	noise := rand.NewChaCha8([32]byte{})
	picture := make([]byte, 100_000)
	for i := range 2 * kept {
		noise.Read(picture)
		to := viewer
		if i%32 >= 16 {
			to = sleeper
		}
		err := errors.Join(
			e.push(t, message(t, "t", "on", 1, false), sleeper),
			e.push(t, message(t, "t", string(picture), 1, false), to))
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := e.db.Compact(t.Context(), []byte{0}, []byte{0xff}, true); err != nil { // as the database does over time
		t.Fatal(err)
	}
	wait.Until(t, "the old tables are removed", func() bool { return fs.Used() < int64(2*kept*len(picture)+minFree) })
	fs.SetFree(minFree - 1)
	e.awaitState(t, store.Full)

	takeAll(viewer)
	e.awaitRoom(t, int64(kept*len(picture)/4*5))
}

// TestSegmentEndsBeforePostponedMessages lets an idle store end its last segment while the open group has a message.
// That message belongs to the next segment, whose other messages must outlive it.
func TestSegmentEndsBeforePostponedMessages(t *testing.T) {
	e := openWithLimitedSpace(t, vfs.NewMem(), Options{SaveInterval: time.Hour, SegmentMessages: 8, CacheBytes: 1})
	a := claim(t, e, store.ClaimRequest{ClientID: "a", Expiry: 100}).s
	b := claim(t, e, store.ClaimRequest{ClientID: "b", Expiry: 100}).s
	push := func(payload string, to store.Session) {
		t.Helper()
		if err := e.push(t, message(t, "t", payload, 1, false), to); err != nil {
			t.Fatal(err)
		}
	}
	for range 7 {
		push(string(make([]byte, tidyLeast/6)), a)
	}
	take(a, 7)
	flush(t, e)
	e.Publish(message(t, "t", "postponed", 1, false), []store.Target{{To: a, QoS: 1}}, store.Inbound{Unawaited: true}, nil, 0)
	e.tidy(time.Now().Add(time.Hour)) // it notes the writes
	e.tidy(time.Now().Add(2 * time.Hour))
	push("needed", b)
	for range 8 {
		push("filler", a)
	}
	take(a, 9)
	flush(t, e)
	if got := bodies(b); len(got) != 1 {
		t.Errorf("got %q, want the needed message", got)
	}
}
