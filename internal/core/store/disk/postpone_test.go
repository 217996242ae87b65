package disk

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/limitfs"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// card is an engine whose power can be cut, with a SaveInterval of a minute.
type card struct {
	*Engine
	t    *testing.T
	mem  *vfs.MemFS
	disk *limitfs.FS
}

func onCard(t *testing.T, name string, o Options, f func(c *card)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			c := &card{t: t, mem: vfs.NewCrashableMem()}
			c.disk = limitfs.New(c.mem, 100<<20)
			o.SaveInterval = time.Minute
			c.Engine = openWithLimitedSpace(t, c.disk, o)
			f(c)
		})
	})
}

// send publishes a message that no one waits for.
func (e *Engine) send(t *testing.T, m *packet.Publish, to ...store.Target) {
	t.Helper()
	if done, err := e.Publish(m, to, store.Inbound{Unawaited: true}, make(answer, 1), 0); !done || err != nil {
		t.Fatalf("done %v, error %v; want it done at once", done, err)
	}
}

func (c *card) set(topic, payload string) { c.send(c.t, message(c.t, topic, payload, 0, true)) }

func (c *card) acknowledged(topic, payload string) {
	if err := c.push(c.t, message(c.t, topic, payload, 1, true)); err != nil {
		c.t.Fatal(err)
	}
}

func (c *card) writes() uint64 {
	synctest.Wait()
	return c.Commits().Took.Count
}

// cut returns the store as a power cut leaves it.
func (c *card) cut() *Engine {
	synctest.Wait()
	return openWithLimitedSpace(c.t, c.mem.CrashClone(vfs.CrashCloneCfg{}), Options{})
}

func (c *card) survives(want string) {
	c.t.Helper()
	if got := retainedIn(c.cut()); got != want {
		c.t.Errorf("after a power cut %q is retained, want %q", got, want)
	}
}

func retainedIn(e *Engine) string {
	var all []string
	e.Retained("").Next(100, func(name string, m *packet.Publish) bool {
		all = append(all, name+"="+string(m.Payload()))
		return true
	})
	return strings.Join(all, " ")
}

func TestPostponedRetained(t *testing.T) {
	for name, d := range map[string]Durability{"fsync": Fsync, "async": Async} {
		onCard(t, "once a minute with "+name, Options{Durability: d}, func(c *card) {
			for i := range 5 * 58 {
				c.set("a", fmt.Sprint(i))
				time.Sleep(200 * time.Millisecond)
			}
			c.survives("")
			time.Sleep(2 * time.Second)
			c.survives("a=289")
			time.Sleep(5 * time.Minute)
			if n, bytes := c.writes(), c.db.Metrics().WAL.BytesIn; n != 1 || bytes > 200 {
				c.t.Errorf("%d writes with %d bytes, want one with the last message", n, bytes)
			}
		})
	}
	onCard(t, "an acknowledged message replaces it", Options{}, func(c *card) {
		c.set("a", "old")
		c.set("b", "earlier")
		c.acknowledged("a", "new")
		c.survives("a=new b=earlier")
		time.Sleep(2 * time.Minute)
		c.survives("a=new b=earlier")
	})
	onCard(t, "removal", Options{}, func(c *card) {
		c.acknowledged("a", "1")
		c.set("a", "")
		time.Sleep(time.Second)
		c.survives("")
	})
	onCard(t, "a removal that finds nothing", Options{}, func(c *card) {
		c.set("b", "postponed")
		c.set("a", "")
		time.Sleep(2 * time.Second)
		c.survives("")
	})
	onCard(t, "an acknowledged removal finds nothing left to remove", Options{}, func(c *card) {
		c.acknowledged("a", "1")
		c.set("a", "")
		c.mu.Lock()
		c.commitSoon()
		c.mu.Unlock()
		synctest.Wait()
		c.acknowledged("a", "")
		c.survives("")
	})
	onCard(t, "expiry", Options{}, func(c *card) {
		c.acknowledged("a", "1")
		c.ExpireRetained(c.RetainedMessage("a"))
		c.survives("a=1")
		time.Sleep(time.Minute)
		c.survives("")
	})
	onCard(t, "a clean stop", Options{}, func(c *card) {
		c.set("a", "1")
		shut(c.Engine)
		c.survives("a=1")
	})
	onCard(t, "a full disk", Options{}, func(c *card) {
		c.disk.SetLimit(c.disk.Used() + 500_000)
		c.awaitState(c.t, store.Full)
		c.set("a", "1")
		c.survives("")
		time.Sleep(time.Minute)
		c.survives("a=1")
	})
	onCard(t, "a flood", Options{}, func(c *card) {
		const n, size = 200, 20_000
		for i := range n {
			c.set(fmt.Sprint(i), strings.Repeat("x", size))
			synctest.Wait()
		}
		if lost := n - c.cut().Stats().Retained; lost*size > maxPostponed {
			c.t.Errorf("%d messages of %d bytes were not written, want at most %d bytes", lost, size, maxPostponed)
		}
	})
}

func TestPostponedQueue(t *testing.T) {
	onCard(t, "absent", Options{}, func(c *card) {
		s := claim(c.t, c.Engine, store.ClaimRequest{ClientID: "s", Expiry: 1000}).s
		before := c.writes()
		for range 50 {
			c.send(c.t, message(c.t, "t", "x", 0, false), store.Target{To: s})
			time.Sleep(time.Second)
		}
		time.Sleep(10 * time.Second)
		if n, queued := c.writes()-before, c.cut().Stats().Queued; n != 1 || queued != 50 {
			c.t.Errorf("%d writes have stored %d messages, want 1 and 50", n, queued)
		}
		for _, d := range deliveries(s) {
			s.Ack(d.LSN)
		}
		time.Sleep(time.Second)
		if queued := c.cut().Stats().Queued; queued != 0 {
			c.t.Errorf("%d stored messages would be sent again a second after their delivery", queued)
		}
	})
	onCard(t, "connected", Options{}, func(c *card) {
		s := claim(c.t, c.Engine, store.ClaimRequest{ClientID: "s", Expiry: 1000}).s
		before := c.writes()
		for range 50 {
			c.send(c.t, message(c.t, "t", "x", 0, true), store.Target{To: s})
			s.Ack(deliveries(s)[0].LSN)
			time.Sleep(time.Second)
		}
		time.Sleep(10 * time.Second)
		if n, queued := c.writes()-before, c.cut().Stats().Queued; n != 1 || queued != 0 {
			c.t.Errorf("%d writes have stored %d messages, want 1 and 0", n, queued)
		}
	})
}

const sinkID = store.ForwardPrefix + "sink"

func withForwards() Options {
	forwards := new(store.Forwards)
	forwards.Set(sinkID, 1<<20)
	forwards.Set(store.HistoryID, 1<<20)
	forwards.History.Store(true)
	return Options{Forwards: forwards}
}

func TestPostponedHistory(t *testing.T) {
	type home struct {
		*card
		history, sink store.Session
		before        uint64 // writes
	}
	run := func(name string, f func(h home, send func(to ...store.Session))) {
		onCard(t, name, withForwards(), func(c *card) {
			h := home{card: c}
			h.history = claim(c.t, c.Engine, store.ClaimRequest{ClientID: store.HistoryID, Expiry: 1000}).s
			h.sink = claim(c.t, c.Engine, store.ClaimRequest{ClientID: sinkID, Expiry: 1000}).s
			time.Sleep(time.Minute + time.Second/2)
			h.before = c.writes()
			f(h, func(to ...store.Session) {
				var targets []store.Target
				for _, s := range to {
					targets = append(targets, store.Target{To: s})
				}
				c.send(c.t, store.Stamp{Millis: 1}.On(message(c.t, "t", "x", 0, false)), targets...)
			})
		})
	}
	expect := func(h home, writes uint64, queued int) {
		h.t.Helper()
		if n, got := h.writes()-h.before, h.cut().Stats().Queued; n != writes || got != queued {
			h.t.Errorf("%d writes have stored %d messages, want %d and %d", n, got, writes, queued)
		}
	}
	run("once a minute, beside a sink that keeps up", func(h home, send func(...store.Session)) {
		for range 50 {
			send(h.history, h.sink)
			h.sink.Ack(deliveries(h.sink)[0].LSN)
			time.Sleep(time.Second)
		}
		time.Sleep(10 * time.Second)
		expect(h, 1, 50)
	})
	run("a sink that is down", func(h home, send func(...store.Session)) {
		send(h.history, h.sink)
		time.Sleep(time.Second)
		expect(h, 1, 2)
	})
	run("an acknowledged message takes it along", func(h home, send func(...store.Session)) {
		send(h.history)
		h.acknowledged("a", "1")
		expect(h, 1, 1)
	})
	run("before the history writes a file", func(h home, send func(...store.Session)) {
		send(h.history)
		if h.AwaitCommit(deliveries(h.history)[0].LSN, make(answer, 1)) {
			h.t.Error("the message counts as committed")
		}
		time.Sleep(time.Second)
		expect(h, 1, 1)
	})
}

// TestForwardWritesOnePage sends ten messages a second to a forward that keeps them. They fill two thirds of a page.
func TestForwardWritesOnePage(t *testing.T) {
	onCard(t, "steady", withForwards(), func(c *card) {
		s := claim(c.t, c.Engine, store.ClaimRequest{ClientID: sinkID, Expiry: 1000}).s
		time.Sleep(time.Second / 2)
		const seconds = 40
		pages := int64(0)
		for i := range seconds {
			begin := c.space.logEnd.Load()
			for range 10 {
				m := message(c.t, "t", strings.Repeat("x", 200+i), 0, false)
				c.send(c.t, store.Stamp{Millis: 1}.On(m), store.Target{To: s})
			}
			time.Sleep(time.Second)
			pages += (c.space.logEnd.Load()-1)/pageSize - begin/pageSize + 1
		}
		if queued := c.cut().Stats().Queued; queued != 10*seconds || pages > seconds+2 {
			c.t.Errorf("%d pages have stored %d messages in %d seconds", pages, queued, seconds)
		}
	})
}

func deliveries(s store.Session) []store.Delivery {
	buf := make([]store.Delivery, 64)
	n, _ := next(s, buf, 1000)
	return buf[:n]
}

func TestBackupHasPostponedChanges(t *testing.T) {
	e, err := Open(Options{Dir: t.TempDir(), SaveInterval: time.Hour, ReserveBytes: -1})
	if err != nil {
		t.Fatal(err)
	}
	defer shut(e)
	e.send(t, message(t, "a", "1", 0, true))
	dir := filepath.Join(t.TempDir(), "backup")
	if err := e.Backup(t.Context(), dir); err != nil {
		t.Fatal(err)
	}
	copied, err := Open(Options{Dir: dir, ReserveBytes: -1})
	if err != nil {
		t.Fatal(err)
	}
	defer shut(copied)
	if got := retainedIn(copied); got != "a=1" {
		t.Errorf("the backup has %q, want a=1", got)
	}
}

// A stop calls SavePostponed in a goroutine, which Close may overtake.
func TestSavePostponedAfterClose(t *testing.T) {
	e, err := Open(Options{Dir: t.TempDir(), ReserveBytes: -1})
	if err != nil {
		t.Fatal(err)
	}
	shut(e)
	returned := make(chan struct{})
	go func() {
		e.SavePostponed()
		close(returned)
	}()
	wait.Receive(t, "the return of SavePostponed", returned)
}

// commitSoon requests a commit that no caller waits for. The caller holds mu.
func (e *Engine) commitSoon() {
	e.open.due = true
	e.commitDue.Signal()
}
