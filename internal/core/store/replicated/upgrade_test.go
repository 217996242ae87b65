package replicated

import (
	"bytes"
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/test/simulated"
)

// oldNode does not answer the question for its format, like the release with format 1.
type oldNode struct{ Network }

func (n oldNode) Handle(kind string, handler func([]byte) ([]byte, error)) error {
	if kind == "format" {
		return nil
	}
	return n.Network.Handle(kind, handler)
}

func TestTheFormatChangesWhenAllNodesCanReadIt(t *testing.T) {
	withOldNodes(t, true, func(t *testing.T, a, b, c *testNode) {
		expect := func(when string, want uint8) {
			t.Helper()
			time.Sleep(3 * askPeriod)
			a.mu.Lock()
			defer a.mu.Unlock()
			if got := a.state.Load().format; got != want {
				t.Fatalf("%s: the format is %d, want %d", when, got, want)
			}
		}
		a.subscriber("s").Detach(3600, false, nil, 0)
		a.publish(text("old"))
		for _, n := range []*testNode{a, b} {
			n.crash()
			n.old = false
			n.must(n.start())
			expect("after the upgrade of "+n.name, oldestFormat)
		}
		a.subscriber("early").Announce()
		c.crash()
		expect("while the last old node is away", oldestFormat)
		if m := b.RetainedMessage(store.PresenceTopic("early")); m != nil {
			t.Fatalf("the old format has %v", m)
		}
		c.old = false
		c.must(c.start())
		expect("after the last upgrade", format)
		if m := c.RetainedMessage(store.PresenceTopic("early")); !store.SaysOnline(m) {
			t.Fatalf("a client that has connected before the upgrade has %v", m)
		}
		b.publish(text("new"))
		c.subscriber("s").expect("old", "new")
	})
}

// An empty node does not know the format yet, so its first block has no wall clock.
func TestTheClientsOfAReplacedNodeGoOfflineNow(t *testing.T) {
	withNodes(t, func(t *testing.T, a, _, c *testNode) {
		time.Sleep(time.Minute)
		c.subscriber("lamp").Announce()
		time.Sleep(time.Second)
		c.crash()
		hello := encodeRecords(record{kind: kindGoodbye})
		c.cluster.Join("c").Append(encodeBlock(header{node: "c", incarnation: 1, number: 1}, hello))
		time.Sleep(time.Second)
		m := a.RetainedMessage(store.PresenceTopic("lamp"))
		if m == nil || store.SaysOnline(m) || bytes.Contains(m.Payload(), []byte("1970-")) {
			t.Fatalf("the presence message is %v", m)
		}
		c.must(c.start())
	})
}

// A founder that has not written to the log yet may run an older release.
func TestANewClusterAsksEachFounderForItsFormat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := simulated.New("log")
		early := newTestNode(t, cluster, "early")
		late := newTestNode(t, cluster, "late")
		members := func() []string { return []string{"early", "late"} }
		var lateRuns atomic.Bool
		early.tune = func(o *Options) {
			o.Members = members
			o.Import = func(_ context.Context, e *Engine) error {
				if e.writes(format) && !lateRuns.Load() {
					t.Error("the cluster has the newest format before all founders have answered")
				}
				return nil
			}
		}
		late.tune = func(o *Options) { o.Members = members }
		opened := make(chan error, 1)
		go func() { opened <- early.start() }()
		time.Sleep(30 * time.Second) // a starting node first waits for the clocks of its peers
		lateRuns.Store(true)
		late.must(late.start())
		defer late.crash()
		early.must(<-opened)
		defer early.crash()
		if !early.writes(format) {
			t.Errorf("the cluster has format %d, want %d", early.writtenFormat(), format)
		}
	})
}
