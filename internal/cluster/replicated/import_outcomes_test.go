package replicated

import (
	"context"
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/core/store/disk"
	"github.com/myelin-mqtt/myelin/packet"
)

func allOutcomes(l *outcome.Ledger) outcome.Page { return l.Query(outcome.Query{Limit: 1000}) }

// backUpOutcomes makes backups of a cluster that has pruned, published, unpublished and waiting rows.
func backUpOutcomes(t *testing.T, dirs ...string) (had outcome.Page) {
	withNodes(t, func(t *testing.T, a, b, c *testNode) {
		done := a.subscriber("done")
		a.subscriber("away").Detach(neverExpires, false, nil, 0)
		a.subscriber("twin").Detach(neverExpires, false, nil, 0)
		for i, m := range []packet.Message{text("1"), text("2"), {QoS: 1, Retain: true, Payload: []byte("3")}} {
			keys, _ := a.Ledger().Unpublished()
			a.must(a.Prune(t.Context(), a.Ledger().Garbage(math.MaxInt64, math.MaxInt64)))
			a.must(a.MarkPublished(t.Context(), keys))
			b.must(b.track(uint64(1+i), m))
			done.expect(string(m.Payload))
			expectFates(uint64(1+i), "away: waiting, done: acknowledged, twin: waiting", a)
		}
		a.must(a.Prune(t.Context(), outcome.Garbage{Rows: []outcome.Key{{ID: idOf(1), Client: "done"}}}))
		had = allOutcomes(a.Ledger())
		for _, dir := range dirs {
			c.backUp(dir)
		}
	})
	if !had.Incomplete || len(had.Items) != 8 {
		t.Fatalf("got %+v, want 8 rows and a pruned one", had)
	}
	return had
}

func (n *testNode) backUp(dir string) {
	ctx := n.t.Context()
	_, err := disk.Import(ctx, dir, func(_ disk.Contents, yield func(any) error) error { return n.Dump(ctx, yield) })
	n.must(err)
}

func (n *testNode) openBackup(dir string) *disk.Engine {
	backup, err := disk.Open(disk.Options{Dir: dir, ReserveBytes: -1})
	n.must(err)
	return backup
}

func TestOutcomesOutlastABackupAndItsImport(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "backup")
	want := backUpOutcomes(t, dir)
	if _, err := disk.Check(t.Context(), dir, nil, func(f disk.Fault) { t.Errorf("the backup has the fault %+v", f) }); err != nil {
		t.Error(err)
	}
	withNodes(t, func(t *testing.T, a, b, c *testNode) {
		backup := a.openBackup(dir)
		if got := allOutcomes(backup.Ledger()); !reflect.DeepEqual(got, want) {
			t.Errorf("the backup has\n%+v\nwant\n%+v", got, want)
		}
		_, err := a.Import(t.Context(), backup, 0)
		a.must(errors.Join(err, backup.Close(t.Context())))
		c.crash()
		c.must(c.start())
		c.must(c.SyncLedger(t.Context()))
		if got := allOutcomes(c.Ledger()); !reflect.DeepEqual(got, want) {
			t.Errorf("the cluster has\n%+v\nwant\n%+v", got, want)
		}
		if keys, _ := c.Ledger().Unpublished(); fmt.Sprint(keys) != fmt.Sprint([]outcome.Key{{ID: idOf(3), Client: "done"}}) {
			t.Errorf("%v are to be published, want the answer to message 3", keys)
		}
		b.subscriber("away").expect("1", "2", "3")
		late := b.subscriber("late")
		b.must(b.call(t.Context(), record{kind: kindQueueRetained, epoch: late.epoch, name: "t", options: deliveryOptions{qos: 1}}))
		expectFates(1, "away: acknowledged, twin: waiting", a, b, c)
		expectFates(3, "away: acknowledged, done: acknowledged, late: waiting, twin: waiting", a, b, c)
	})
}

// interruptedSource is a store whose import ends when a queue is about to be read.
type interruptedSource struct {
	store.Engine
	interrupt context.CancelFunc
}

func (s interruptedSource) Claim(store.ClaimRequest, store.Sink) { s.interrupt() }

func TestRepeatedImportClosesOnlyTheRowsOfSkippedSessions(t *testing.T) {
	first := filepath.Join(t.TempDir(), "first")
	second := filepath.Join(t.TempDir(), "second")
	backUpOutcomes(t, first, second)
	withNodes(t, func(t *testing.T, a, b, c *testNode) {
		a.subscriber("twin").Detach(neverExpires, false, nil, 0)
		ctx, interrupt := context.WithCancel(t.Context())
		backup := b.openBackup(first)
		if _, err := b.Import(ctx, interruptedSource{backup, interrupt}, 0); !errors.Is(err, context.Canceled) {
			t.Errorf("the first import has ended with %v", err)
		}
		b.must(backup.Close(t.Context()))
		b.crash()
		time.Sleep(2 * lease * time.Millisecond)
		b.must(b.start())
		backup = b.openBackup(second)
		_, err := b.Import(t.Context(), backup, 0)
		b.must(errors.Join(err, backup.Close(t.Context())))
		expectFates(2, "away: waiting, done: acknowledged, twin: dropped unknown uncertain", a, b, c)
		c.subscriber("away").expect("1", "2", "3")
		expectFates(2, "away: acknowledged, done: acknowledged, twin: dropped unknown uncertain", a, b, c)
	})
}

func TestAnImportedMessageThatHasExpiredSaysSo(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "backup")
	withNodes(t, func(t *testing.T, a, _, _ *testNode) {
		a.subscriber("away").Detach(neverExpires, false, nil, 0)
		a.must(a.track(1, packet.Message{QoS: 1, Expiry: 100, HasExpiry: true}))
		a.backUp(dir)
	})
	withNodes(t, func(t *testing.T, a, b, _ *testNode) {
		backup := a.openBackup(dir)
		_, err := a.Import(t.Context(), backup, time.Now().Add(24*time.Hour).Unix())
		a.must(errors.Join(err, backup.Close(t.Context())))
		expectFates(1, "away: dropped expired", a, b)
	})
}
