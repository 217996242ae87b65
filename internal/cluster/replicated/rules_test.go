package replicated

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/core/store/mem"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/simulated"
)

func limits(messages, retained int) store.Rules {
	return store.Rules{Queue: sess.Limits{Messages: messages}, MaxRetained: retained}
}

func (n *testNode) restartWith(r store.Rules) {
	n.t.Helper()
	n.crash()
	n.tune = func(o *Options) { o.Rules = r }
	n.must(n.start())
}

func (n *testNode) expectRules(when string, want store.Rules) {
	n.t.Helper()
	time.Sleep(3 * askPeriod)
	if got, _ := n.Rules(); got != want {
		n.t.Errorf("%s: the rules are %+v, want %+v", when, got, want)
	}
}

func newTestNode(t *testing.T, cluster *simulated.Cluster, name string) *testNode {
	return &testNode{t: t, name: name, cluster: cluster, link: cluster.Join(name), disk: vfs.NewCrashableMem()}
}

func TestARuleChangesWhenAllNodesWantIt(t *testing.T) {
	withNodes(t, func(t *testing.T, a, b, c *testNode) {
		a.restartWith(limits(5, 1))
		b.restartWith(limits(5, 2))
		a.expectRules("after two of three", store.Rules{})
		c.restartWith(limits(5, 1))
		a.expectRules("after the last", limits(5, 0))

		d := newTestNode(t, a.cluster, "d")
		d.restartWith(limits(1, 7))
		d.expectRules("after a node has joined", limits(5, 0))
		d.crash()
		b.restartWith(limits(5, 1))
		a.expectRules("while that node is down", limits(5, 0))
		a.must(a.RemoveNode(t.Context(), "d"))
		a.expectRules("after its removal", limits(5, 1))
	})
}

func TestANewClusterWaitsForTheDataOfItsFirstNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := simulated.New("log")
		first := newTestNode(t, cluster, "first")
		early := newTestNode(t, cluster, "early")
		members := func() []string { return []string{"early", "first"} }
		var reason atomic.Value
		early.tune = func(o *Options) {
			o.Members, o.Rules, o.Awaits = members, limits(1, 0), func(s string) { reason.Store(s) }
		}
		opened := make(chan error, 1)
		go func() { opened <- early.start() }()
		expectClosed := func(when string) {
			time.Sleep(12 * time.Second)
			if len(opened) > 0 || !strings.HasSuffix(fmt.Sprint(reason.Load()), "data of first") {
				t.Errorf("%s: the other node is open: %v, and says: %v", when, len(opened) > 0, reason.Load())
			}
		}
		expectClosed("before the first node starts")

		fault := errors.New("the power is cut")
		first.tune = func(o *Options) {
			o.Members, o.Rules = members, limits(5, 0)
			o.Import = func(ctx context.Context, e *Engine) error {
				_, err := e.Import(ctx, mem.Open(mem.Options{}), 0)
				expectClosed("during the import")
				if fault != nil {
					first.link.Cut(true)
				}
				return errors.Join(err, fault)
			}
		}
		if err := first.start(); !errors.Is(err, fault) {
			t.Errorf("got %v, want %v", err, fault)
		}
		expectClosed("after the crash")
		fault = nil
		first.must(first.start())
		defer first.crash()
		early.must(<-opened)
		defer early.crash()
		early.expectRules("after the import", limits(5, 0))
	})
}

func TestImportRefusesTooManyRetainedMessages(t *testing.T) {
	withNodes(t, func(t *testing.T, a, b, c *testNode) {
		rules := store.Rules{MaxRetained: 2, MaxRetainedBytes: 10}
		for _, n := range []*testNode{a, b, c} {
			n.restartWith(rules)
		}
		a.expectRules("before the import", rules)
		for _, x := range []struct{ messages, size, imported int }{{3, 1, 0}, {1, 10, 0}, {2, 4, 2}} {
			from := mem.Open(mem.Options{})
			for i := range x.messages {
				m, err := packet.NewPublish(&packet.Message{Topic: fmt.Sprint(i), Payload: make([]byte, x.size), Retain: true}, 0)
				a.must(err)
				from.SetRetained(m)
			}
			_, err := a.Import(t.Context(), from, 0)
			refused := err != nil && strings.Contains(err.Error(), "retained messages")
			if got := a.Stats().Retained; got != x.imported || refused != (x.imported == 0) {
				t.Errorf("%+v: %d messages are imported, and the error is %v", x, got, err)
			}
		}
	})
}

func TestPropertiesCountAsRetainedBytesFromFormat11(t *testing.T) {
	for written, want := range map[uint8]int{format9: 3, format11: 1} {
		r := newReplica("a")
		apply := func(x record) {
			h := r.next("a", 1)
			h.format = written
			r.apply(h, encodeRecords(x))
		}
		apply(record{kind: kindImposeRules, rules: &store.Rules{MaxRetainedBytes: 1500}})
		for _, name := range []string{"a", "a", "b", "c"} {
			m := packet.Message{Topic: name, Payload: []byte("x"), Correlation: make([]byte, 1000), Retain: true}
			apply(record{kind: kindPublish, msg: publishOf(m)})
			r.restart(t)
		}
		if len(r.retained) != want {
			t.Errorf("format %d retains %d messages, want %d", written, len(r.retained), want)
		}
	}
}

func TestRetainedUpdatesHaveAMarginFromFormat15(t *testing.T) {
	for written, want := range map[uint8]int{format14: 0, format15: 1} {
		r := newReplica("a")
		apply := func(x record) {
			h := r.next("a", 1)
			h.format = written
			r.apply(h, encodeRecords(x))
		}
		apply(record{kind: kindImposeRules, rules: &store.Rules{MaxRetainedBytes: 100}})
		for _, size := range []int{99, 105} {
			apply(record{kind: kindPublish, msg: publishOf(packet.Message{Topic: "a", Payload: make([]byte, size), Retain: true})})
			r.restart(t)
		}
		if len(r.retained) != want {
			t.Errorf("format %d retains %d messages, want %d", written, len(r.retained), want)
		}
	}
}
