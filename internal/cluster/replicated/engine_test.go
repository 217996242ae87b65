package replicated

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/myelin-mqtt/myelin/internal/base/budget"
	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/simulated"
)

func TestMain(m *testing.M) {
	defer runtime.KeepAlive(make([]byte, 32<<20)) // with a larger heap, the garbage is collected less often
	m.Run()
}

type testNode struct {
	*Engine
	t       *testing.T
	name    string
	cluster *simulated.Cluster
	link    *simulated.Node
	disk    *vfs.MemFS
	skew    time.Duration // of its clock
	wrongBy time.Duration // the error of its wall clock
	arrived chan string   // payloads with QoS 0
	used    *atomic.Int64 // of a disk of 1 GiB
	memory  budget.Memory
	wrap    func(Network) Network // may be nil
	tune    func(*Options)        // likewise
}

// withNodes runs a test with three nodes, whose clocks differ by hours. Afterwards their states must be equal.
func withNodes(t *testing.T, test func(t *testing.T, a, b, c *testNode)) {
	synctest.Test(t, func(t *testing.T) {
		cluster := simulated.New("log")
		var nodes []*testNode
		for i, name := range []string{"a", "b", "c"} {
			n := &testNode{t: t, name: name, cluster: cluster, disk: vfs.NewCrashableMem(), skew: time.Duration(i) * time.Hour}
			n.arrived = make(chan string, 100)
			n.used = new(atomic.Int64)
			n.must(n.start())
			defer n.crash()
			nodes = append(nodes, n)
		}
		test(t, nodes[0], nodes[1], nodes[2])
		nodes[0].must(nodes[0].Audit(t.Context()))
		checkHashes(t, nodes...)
		for _, n := range nodes {
			if got, want := n.Status().Digest, nodes[0].Status().Digest; got != want || got.Hash == "" {
				t.Errorf("%s has the digest %v, want %v", n.name, got, want)
			}
			if stray := n.Status().StrayCopies; stray > 0 {
				t.Errorf("%s has %d stray copies", n.name, stray)
			}
		}
	})
}

func (n *testNode) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatalf("node %s: %v", n.name, err)
	}
}

func (n *testNode) start() (err error) {
	n.link = n.cluster.Join(n.name)
	ctx, cancel := context.WithTimeout(n.t.Context(), time.Minute)
	defer cancel()
	var link Network = n.link
	if n.wrap != nil {
		link = n.wrap(link)
	}
	fs := gauge{n.disk, cmp.Or(n.used, new(atomic.Int64))}
	quiet := slog.New(slog.DiscardHandler)
	o := Options{Dir: "/state", FS: fs, MinFree: 256 << 20, CacheBytes: 1, Logger: quiet, Node: store.Node{
		Now: func() int64 { return time.Now().Add(n.skew).UnixNano() }, Memory: n.memory,
		Wall: func(at int64) time.Time { return time.Unix(0, at).AddDate(30, 0, 0).Add(n.wrongBy) },
		Deliver: func(all []store.Arrival) {
			for _, a := range all {
				if a.Msg.QoS() == 0 {
					n.arrived <- string(a.Msg.Payload())
				}
			}
		},
		Dropped: func(string, *packet.Publish, store.Reason) {}, Expired: func() {},
	}}
	if n.tune != nil {
		n.tune(&o)
	}
	n.Engine, err = Open(ctx, link, o)
	return err
}

// crash cuts the power of the node.
func (n *testNode) crash() {
	n.link.Cut(true)
	if n.Engine != nil {
		n.disk = n.disk.CrashClone(vfs.CrashCloneCfg{})
		n.stop(errClosed)
		n.must(n.Close(context.Background()))
		n.Engine = nil
	}
}

func (n *testNode) wait(result <-chan error) error {
	ctx, cancel := context.WithTimeout(n.t.Context(), 5*time.Minute)
	defer cancel()
	return n.await(ctx, result)
}

// begin publishes a message to the topic t without waiting.
func (n *testNode) begin(m packet.Message, from store.Inbound) <-chan error {
	m.Topic = "t"
	result := make(chan error, 1)
	_, err := n.Publish(publishOf(m), nil, from, completion(func(err error) { result <- err }), 0)
	n.must(err)
	return result
}

func text(payload string) packet.Message { return packet.Message{QoS: 1, Payload: []byte(payload)} }

func (n *testNode) publish(m packet.Message) {
	n.t.Helper()
	n.must(n.wait(n.begin(m, store.Inbound{})))
}

type testClient struct {
	*handle
	n       *testNode
	state   *store.State
	claimed chan error
	evicted atomic.Bool
	hungUp  bool
}

func (c *testClient) Claimed(s store.Session, st *store.State, err error) {
	c.handle, _ = s.(*handle)
	c.state = st
	c.claimed <- err
}

func (c *testClient) Ready()       {}
func (c *testClient) HungUp() bool { return c.hungUp }
func (c *testClient) Evict()       { c.evicted.Store(true) }

func (n *testNode) claim(r store.ClaimRequest) (*testClient, error) {
	c := &testClient{n: n, claimed: make(chan error, 1)}
	n.Claim(r, c)
	return c, n.wait(c.claimed)
}

// subscriber connects a client that gets the topic t.
func (n *testNode) subscriber(id string) *testClient {
	n.t.Helper()
	c, err := n.claim(store.ClaimRequest{ClientID: id, Expiry: 3600})
	n.must(err)
	n.must(n.call(n.t.Context(), record{kind: kindSubscribe, epoch: c.epoch, subs: []store.Sub{{Filter: "t", Options: 2}}}))
	synctest.Wait()
	return c
}

// read acknowledges the queued messages, and returns their payloads.
func (c *testClient) read() (payloads []string) {
	synctest.Wait()
	buf := make([]store.Delivery, 1000)
	for left, idle := 1, 0; left > 0 && idle < 3; left, _ = c.Queued() {
		n, _ := c.Next(buf, uint32(c.e.now()/1000))
		for _, d := range buf[:n] {
			payloads = append(payloads, string(d.Msg.Payload()))
			idle = 0
			c.Ack(d.LSN)
		}
		idle++
		synctest.Wait() // for the readers
	}
	return payloads
}

func (c *testClient) expect(want ...string) {
	c.n.t.Helper()
	if got := c.read(); !slices.Equal(got, want) {
		c.n.t.Errorf("the client gets %.20q, want %.20q", got, want)
	}
}

func TestMessagesCountOnceAndInOrderInADisturbedLog(t *testing.T) {
	withNodes(t, func(t *testing.T, a, b, c *testNode) {
		s := c.subscriber("s")
		a.cluster.Disturb(1)
		var publishers sync.WaitGroup
		for _, n := range []*testNode{a, b} {
			publishers.Go(func() {
				for i := range 199 {
					n.begin(text(fmt.Sprint(n.name, i)), store.Inbound{})
					time.Sleep(50 * time.Millisecond)
				}
				n.publish(text(n.name + "199"))
			})
		}
		publishers.Wait()
		a.cluster.Disturb(0)
		time.Sleep(5 * time.Second)
		s.Detach(3600, false, nil, 0)
		next := map[string]int{}
		for _, got := range b.subscriber("s").read() {
			if want := fmt.Sprint(got[:1], next[got[:1]]); got != want {
				t.Fatalf("got %s, want %s", got, want)
			}
			next[got[:1]]++
		}
		if next["a"] != 200 || next["b"] != 200 {
			t.Errorf("got %v messages, want 200 of each", next)
		}
	})
}

func TestPowerCutOfAllNodes(t *testing.T) {
	withNodes(t, func(t *testing.T, a, b, c *testNode) {
		s := a.subscriber("s")
		b.publish(text("delivered"))
		s.expect("delivered")
		b.publish(text("in a checkpoint"))
		position := b.Status().Position
		time.Sleep(11 * time.Second)
		if got := a.cluster.Truncated(); got < position {
			t.Errorf("the log is truncated to %d, want at least %d", got, position)
		}
		b.publish(text("only in the log"))
		for _, n := range []*testNode{a, b, c} {
			n.crash()
		}
		for _, n := range []*testNode{a, b, c} {
			n.must(n.start())
		}
		c.subscriber("s").expect("in a checkpoint", "only in the log")
	})
}

func TestAnEmptyNodeCopiesTheState(t *testing.T) {
	withNodes(t, func(t *testing.T, a, b, c *testNode) {
		a.subscriber("s").Detach(3600, false, nil, 0)
		large := strings.Repeat("x", copyPortion)
		b.publish(text(large))
		b.publish(packet.Message{QoS: 1, Payload: []byte("expires"), HasExpiry: true, Expiry: 5})
		b.publish(packet.Message{QoS: 1, Payload: []byte("stays"), HasExpiry: true, Expiry: 100, Retain: true})
		time.Sleep(11 * time.Second)
		c.crash()
		c.disk = vfs.NewCrashableMem()
		c.must(c.start())
		if left, _ := c.RetainedMessage("t").Left(uint32(c.now() / 1000)); left < 87 || left > 90 {
			t.Errorf("the retained message expires in %d s, want 89", left)
		}
		c.subscriber("s").expect(large, "stays")
	})
}

func TestANodeThatIsCutOffCannotChangeItsSessions(t *testing.T) {
	for _, cut := range []time.Duration{time.Second, 15 * time.Second, 45 * time.Second} { // the last outlasts the log
		withNodes(t, func(t *testing.T, a, b, c *testNode) {
			old := c.subscriber("s")
			a.publish(text("first"))
			synctest.Wait()
			c.link.Cut(true)
			old.expect("first")
			late := c.begin(text("late"), store.Inbound{From: old.handle})
			moved := b.subscriber("s")
			time.Sleep(cut)
			if long := cut > lease*time.Millisecond; (c.Available() != nil) != long || old.CutOff() != long {
				t.Errorf("after %v: available: %v, client cut off: %v", cut, c.Available(), old.CutOff())
			}
			c.link.Cut(false)
			if err := c.wait(late); err != store.ErrSessionLost || !old.evicted.Load() {
				t.Errorf("after %v: the old connection publishes with %v, evicted: %v", cut, err, old.evicted.Load())
			}
			time.Sleep(5 * time.Second)
			c.publish(text("second"))
			moved.expect("first", "second")
			old.expect()
		})
	}
}

func TestALateClaimDoesNotEvictTheClient(t *testing.T) {
	withNodes(t, func(t *testing.T, a, b, c *testNode) {
		c.link.Cut(true)
		givenUp := &testClient{claimed: make(chan error, 1)}
		c.Claim(store.ClaimRequest{ClientID: "s", Clean: true}, givenUp)
		time.Sleep(time.Second)
		s := b.subscriber("s")
		a.publish(text("kept"))
		c.link.Cut(false)
		if err := c.wait(givenUp.claimed); err != errOvertaken || s.evicted.Load() {
			t.Errorf("the late claim ends with %v; the client is evicted: %v", err, s.evicted.Load())
		}
		s.expect("kept")
	})
}

func TestAClientThatHasHungUpGetsOnlyAFreeSession(t *testing.T) {
	withNodes(t, func(t *testing.T, a, b, _ *testNode) {
		s := b.subscriber("s")
		claim := func() error {
			c := &testClient{claimed: make(chan error, 1), hungUp: true}
			a.Claim(store.ClaimRequest{ClientID: "s"}, c)
			return a.wait(c.claimed)
		}
		if err := claim(); err != errOvertaken || s.evicted.Load() {
			t.Errorf("the claim ends with %v; the connected client is evicted: %v", err, s.evicted.Load())
		}
		s.Detach(3600, false, nil, 0)
		synctest.Wait()
		a.must(claim())
	})
}

func TestASubscriptionWaitsForTheOtherNodes(t *testing.T) {
	withNodes(t, func(t *testing.T, a, b, _ *testNode) {
		a.link.Lag(300 * time.Millisecond)
		b.subscriber("s")
		a.NewRelay().Send(publishOf(packet.Message{Topic: "t"}), "")
		synctest.Wait()
		if len(b.arrived) != 1 {
			t.Error("a message that was published after the SUBACK has not arrived")
		}
		a.link.Lag(barrierTime + time.Second)
		began := time.Now()
		b.subscriber("waits in vain")
		b.subscriber("does not wait")
		if took := time.Since(began); took != barrierTime {
			t.Errorf("a slow node has cost %v, want %v", took, barrierTime)
		}
		a.link.Lag(0)
	})
}

func TestWillAndExpiryAfterANodeHasFailed(t *testing.T) {
	withNodes(t, func(t *testing.T, a, b, c *testNode) {
		s := a.subscriber("s")
		will := &store.Will{Msg: publishOf(packet.Message{Topic: "t", QoS: 1, Payload: []byte("will")}), Delay: 5}
		_, err := c.claim(store.ClaimRequest{ClientID: "device", Expiry: 10, Will: will})
		c.must(err)
		c.crash()
		time.Sleep(14 * time.Second)
		s.expect()
		time.Sleep(3 * time.Second)
		s.expect("will")
		_, before := b.Session("device")
		time.Sleep(5 * time.Second)
		if _, after := b.Session("device"); !before || after {
			t.Errorf("the session exists before its expiry: %v, and after it: %v", before, after)
		}
		c.must(c.start())
		s.expect()
	})
}

func TestQoS2StateSurvivesItsNode(t *testing.T) {
	withNodes(t, func(t *testing.T, a, b, c *testNode) {
		s := c.subscriber("s")
		for _, id := range []uint16{7, 8} {
			c.must(c.wait(c.begin(packet.Message{QoS: 2}, store.Inbound{From: s.handle, ID: id})))
		}
		var d [2]store.Delivery
		s.Next(d[:], 0)
		s.RecordPublish(d[0].LSN, 1, nil, 0)
		s.RecordPublish(d[1].LSN, 2, nil, 0)
		s.RecordPubrec(1, outcome.Answer(0), nil, 0)
		s.RecordPubrel(7, nil, 0)
		synctest.Wait()
		c.crash()
		got := a.subscriber("s").state
		if !slices.Equal(got.Inbound, []uint16{8}) || got.Queued != 0 || len(got.Out) != 2 ||
			!got.Out[0].PubrecSeen || got.Out[1].PubrecSeen {
			t.Errorf("got %+v, want 8 unreleased, 1 received and 2 sent", got)
		}
		c.must(c.start())
	})
}

func TestASessionBelongsToItsUser(t *testing.T) {
	withNodes(t, func(t *testing.T, a, b, _ *testNode) {
		owner, err := a.claim(store.ClaimRequest{ClientID: "x", User: "one", CheckUser: true})
		a.must(err)
		_, err = b.claim(store.ClaimRequest{ClientID: "x", User: "other", CheckUser: true, Clean: true})
		synctest.Wait()
		if err != store.ErrOtherUser || owner.evicted.Load() {
			t.Errorf("another user gets %v; the owner is evicted: %v", err, owner.evicted.Load())
		}
	})
}

func TestQoS0GoesOnlyWhereItIsWanted(t *testing.T) {
	withNodes(t, func(t *testing.T, a, b, c *testNode) {
		s := b.subscriber("s")
		f := a.NewRelay()
		forward := func() {
			f.Send(publishOf(packet.Message{Topic: "t"}), "")
			synctest.Wait()
		}
		forward()
		b.link.Cut(true)
		forward()
		b.link.Cut(false)
		forward()
		s.Detach(9, false, nil, 0)
		synctest.Wait()
		forward()
		got := fmt.Sprintf("sent %d, lost %d, at b %d, at c %d", a.Status().Relayed, b.Status().Lost, len(b.arrived), len(c.arrived))
		if want := "sent 3, lost 1, at b 2, at c 0"; got != want {
			t.Errorf("%s; want %s", got, want)
		}
	})
}

func TestTwoNodesWithOneName(t *testing.T) {
	withNodes(t, func(t *testing.T, _, _, c *testNode) {
		first := *c
		c.disk = vfs.NewCrashableMem()
		c.must(c.start())
		synctest.Wait()
		if first.Err() == nil {
			t.Error("the first node goes on")
		}
		first.crash()
	})
}

func TestTheStateOfAnotherClusterIsRefused(t *testing.T) {
	withNodes(t, func(t *testing.T, a, _, c *testNode) {
		time.Sleep(3 * time.Second)
		c.crash()
		c.cluster = simulated.New("other")
		if err := c.start(); !errors.Is(err, ErrOtherCluster) {
			t.Errorf("got %v, want %v", err, ErrOtherCluster)
		}
		c.cluster = a.cluster
		c.must(c.start())
	})
}
