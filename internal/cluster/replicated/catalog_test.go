package replicated

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/test/storetest"
)

func TestCatalogContract(t *testing.T) {
	storetest.RunCatalog(t, func(t *testing.T) (here, there store.Catalog) {
		x := openTrio(t, sess.Limits{})
		t.Cleanup(func() { x.Close(t.Context()) })
		return x.nodes[0].Catalog(), x.nodes[1].Catalog()
	})
}

func (n *testNode) edit(key, value string, expect uint64) {
	n.t.Helper()
	storetest.Change(n.t, n.Catalog(), key, storetest.Put(key, value, expect))
}

func (n *testNode) follower() *storetest.Follower { return storetest.Follow(n.t, n.Catalog(), "") }

// Applied twice, these changes would give other records and versions. Node a has them on its disk without a checkpoint.
func TestCatalogAfterAPowerCut(t *testing.T) {
	withNodes(t, func(t *testing.T, a, b, c *testNode) {
		a.edit("saved", "1", 0)
		time.Sleep(3 * time.Second)
		b.edit("x", "1", 0)
		if _, err := a.Catalog().Change(t.Context(), store.Change{Edits: []store.Edit{storetest.Put("x", "stale", 0)}}); err == nil {
			t.Error("a stale change is made")
		}
		c.edit("x", "", 2)
		a.edit("y", "1", 0)
		a.must(a.db.LogData(nil, pebble.Sync))
		synctest.Wait()
		if a.saved.Load() >= a.catalog.applied.position {
			t.Fatal("the changes are in a checkpoint")
		}
		for _, n := range []*testNode{a, b, c} {
			n.crash()
		}
		for _, n := range []*testNode{a, b, c} {
			n.must(n.start())
			n.follower().Expect(t, "saved=1@1 y=1@4")
			storetest.ExpectAudit(t, n.Catalog(), 0, "y@4", "x@3", "x@2")
		}
	})
}

func TestCatalogIsCopied(t *testing.T) {
	withNodes(t, func(t *testing.T, a, b, c *testNode) {
		storetest.Change(t, a.Catalog(), "", storetest.Put("a", "1", 0), storetest.Put("changed", "1", 0), storetest.Put("gone", "1", 0),
			storetest.Put("same", "1", 0), storetest.Put("z", "1", 0))
		f := c.follower()
		f.Take()
		position := c.Status().Position
		c.link.Cut(true)
		storetest.Change(t, b.Catalog(), "", storetest.Put("a", "", 1), storetest.Put("changed", "2", 1), storetest.Put("gone", "", 1),
			storetest.Put("new", "2", 0), storetest.Put("z", "", 1))
		time.Sleep(45 * time.Second)
		if a.cluster.Truncated() <= position+2 {
			t.Fatal("the log still has what the node misses")
		}
		if _, err := c.Catalog().Change(t.Context(), store.Change{}); !errors.Is(err, errNoMajority) {
			t.Errorf("a change on a node that is cut off: %v", err)
		}
		a.edit("late", "3", 0)
		c.link.Cut(false)
		time.Sleep(5 * time.Second)
		f.Expect(t, "a=@3 changed=2@2 gone=@3 late=3@3 new=2@2 z=@3")
		c.edit("late", "", 3)
		f.Expect(t, "late=@4")

		time.Sleep(11 * time.Second)
		b.crash()
		b.disk = vfs.NewCrashableMem()
		b.must(b.start())
		b.follower().Expect(t, "changed=2@2 new=2@2 same=1@1")
		storetest.ExpectAudit(t, b.Catalog(), 0, "late@4", "late@3")
	})
}

func TestCatalogInADisturbedLog(t *testing.T) {
	withNodes(t, func(t *testing.T, a, b, c *testNode) {
		a.cluster.Disturb(1)
		for i := range uint64(30) {
			if version := storetest.Change(t, []*testNode{a, b}[i%2].Catalog(), "note"); version != i+1 {
				t.Fatalf("change %d has version %d", i+1, version)
			}
		}
		a.cluster.Disturb(0)
		time.Sleep(5 * time.Second)
	})
}

func TestCatalogWaitsForTheOtherNodes(t *testing.T) {
	withNodes(t, func(t *testing.T, a, b, _ *testNode) {
		f := b.follower()
		b.link.Lag(300 * time.Millisecond)
		a.edit("x", "1", 0)
		f.Expect(t, "x=1@1")
		b.link.Lag(0)
	})
}

func TestCatalogIsInTheDigest(t *testing.T) {
	withNodes(t, func(t *testing.T, a, b, _ *testNode) {
		a.edit("x", "1", 0)
		b.link.Sever("c", true) // else b would stop, because it is in the minority
		agree := func(value string) bool {
			b.must(b.db.Set([]byte("crx"), []byte("\x01"+value), pebble.Sync))
			a.must(a.Audit(t.Context()))
			time.Sleep(time.Second)
			return a.Status().Digest == b.Status().Digest
		}
		if agree("2") || !agree("1") {
			t.Error("the digests do not show whether a record differs")
		}
	})
}

func TestAccessRulesAreNotAskedBeforeRecover(t *testing.T) {
	withNodes(t, func(t *testing.T, a, b, c *testNode) {
		for _, n := range []*testNode{a, b, c} {
			n.o.Filters = func() bool { return true }
			n.o.Forbidden = func(_ []byte, all []*store.Reader) []*store.Reader { return all }
		}
		s := a.subscriber("s")
		a.must(a.call(t.Context(), record{kind: kindIdentify, epoch: s.epoch, connection: store.Connection{Username: "u"}}))
		a.must(a.call(t.Context(), record{kind: kindSubscribe, epoch: s.epoch, subs: []store.Sub{{Filter: store.AllPresence, Options: 1}}}))
		s.Detach(3600, false, nil, 0)
		a.subscriber("device").Announce()
		time.Sleep(1500 * time.Millisecond)
		before := a.Stats().Queued
		for _, n := range []*testNode{a, b, c} {
			n.must(n.Recover(nil))
		}
		synctest.Wait()
		if before != 1 || a.Stats().Queued != 0 {
			t.Errorf("%d forbidden messages are queued before Recover, and %d after it", before, a.Stats().Queued)
		}
	})
}

// Every release must write a change like this, and make these rows of it.
func TestCatalogFormat(t *testing.T) {
	withNodes(t, func(t *testing.T, a, _, _ *testNode) {
		c := store.Change{Edits: []store.Edit{storetest.Put("k", "v", 0)}, Audit: []byte("why")}
		if got, want := string(encodeRecords(record{kind: kindChange, change: &c})), "\x0c\x1a\x00\x03why\x01\x01k\x01v\x00"; got != want {
			t.Errorf("the record is %q, want %q", got, want)
		}
		storetest.Change(t, a.Catalog(), "why", c.Edits...)
		got := ""
		a.must(eachRow(a.db, []byte("c"), func(key, value []byte) error {
			got += string(key) + "=" + string(value) + " "
			return nil
		}))
		if want := "ca\x00\x00\x00\x00\x00\x00\x00\x01=why crk=\x01v cv=\x01 "; got != want {
			t.Errorf("the rows are %q, want %q", got, want)
		}
	})
}
