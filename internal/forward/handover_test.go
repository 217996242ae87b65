package forward

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/test/inprocess"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// way leads from one node to a destination.
type way struct {
	*site
	blocked atomic.Bool
	starts  atomic.Int64 // of the worker
	tests   atomic.Int64
}

func (w *way) pass() error {
	if w.blocked.Load() {
		return errors.New("no route")
	}
	return nil
}

// startWays runs a forward on the first of three nodes. adjust may change it for each node.
func startWays(t *testing.T, d *destination, adjust func(*way, *Spec)) (ways []*way) {
	for _, n := range inprocess.PipedCluster(t, broker.Options{}) {
		w := new(way)
		spec := d.spec("a/#")
		spec.Work = func(ctx context.Context, q *Queue) error {
			w.starts.Add(1)
			return q.Batches(ctx, BatchOptions{}, func(_ context.Context, b Batch) error {
				all := b.Messages()
				if err := w.pass(); err != nil {
					return err
				}
				return d.write(all)
			})
		}
		spec.Reach = func(context.Context) (int, error) {
			w.tests.Add(1)
			if err := w.pass(); err != nil {
				return 0, err
			}
			return 1, nil
		}
		if adjust != nil {
			adjust(w, &spec)
		}
		w.site = attach(t, n, spec)
		ways = append(ways, w)
	}
	return ways
}

// expectWaiting lets two rounds of questions pass, and checks that the first node has waited all that time.
func expectWaiting(t *testing.T, ways []*way) {
	t.Helper()
	const period = 2 * askPeriod
	time.Sleep(period + checkPeriod)
	x := ways[0].status()
	if x.State != Waiting || x.Node != "node1" || x.Error == "" || time.Since(x.Since) < period || ways[0].starts.Load() != 1 {
		t.Fatalf("after %d starts: %+v", ways[0].starts.Load(), x)
	}
}

func TestAForwardMovesToTheNodeThatReachesItsDestination(t *testing.T) {
	inprocess.Bubble(t, func(t *testing.T) {
		d := new(destination)
		ways := startWays(t, d, nil)
		ways[1].publish(2, "1")
		d.expect(t, "1")
		ways[0].blocked.Store(true)
		ways[1].blocked.Store(true)
		ways[1].publish(2, "2 3")
		d.expect(t, "2 3")
		wait.Until(t, "the third node works", func() bool { return ways[2].status().State == Up })
		if x := ways[0].status(); x.State != Elsewhere || x.Node != "node3" || ways[1].starts.Load() > 0 {
			t.Errorf("the second node has started %d workers; the first says %+v", ways[1].starts.Load(), x)
		}

		ways[2].blocked.Store(true)
		ways[0].blocked.Store(false)
		ways[1].publish(2, "4")
		d.expect(t, "4")
	})
}

func TestAForwardStaysWhileNoNodeReachesItsDestination(t *testing.T) {
	inprocess.Bubble(t, func(t *testing.T) {
		d := new(destination)
		ways := startWays(t, d, nil)
		for _, w := range ways {
			w.blocked.Store(true)
		}
		ways[1].publish(2, "1")
		expectWaiting(t, ways)
		if n := ways[1].tests.Load(); n < 1 || n > 3 {
			t.Errorf("another node has made %d tests", n)
		}
		ways[1].blocked.Store(false)
		d.expect(t, "1")
	})
}

func TestAForwardStaysIfItsDestinationFailsAfterTheTest(t *testing.T) {
	inprocess.Bubble(t, func(t *testing.T) {
		d := new(destination)
		d.away.Store(true)
		ways := startWays(t, d, func(w *way, spec *Spec) {
			reach := spec.Reach
			spec.Reach = func(ctx context.Context) (int, error) {
				defer w.blocked.Store(false) // the destination returns just after the first test
				return reach(ctx)
			}
		})
		ways[0].blocked.Store(true)
		ways[1].publish(2, "1")
		expectWaiting(t, ways)
		if n := ways[1].tests.Load(); n != 1 {
			t.Errorf("another node has made %d tests, want 1", n)
		}
	})
}

func TestTheForwardOfANodeNeverMoves(t *testing.T) {
	inprocess.Bubble(t, func(t *testing.T) {
		ways := startWays(t, new(destination), func(_ *way, spec *Spec) { spec.EachNode = true })
		ways[0].blocked.Store(true)
		ways[1].publish(2, "1")
		expectWaiting(t, ways)
	})
}
