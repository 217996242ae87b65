package bridge

import (
	"encoding/base64"
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/cluster"
	"github.com/myelin-mqtt/myelin/internal/core/privileged"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/fault"
	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/simulated"
	"github.com/myelin-mqtt/myelin/test/wait"
)

func TestMessagesCrossUnchangedAndWithoutEcho(t *testing.T) {
	t.Parallel()
	edge := newSite(t, broker.Options{IO: "goroutine"})
	hub := newSite(t, broker.Options{})
	here := edge.watch("#")
	there := hub.watch("#")
	both := []string{"a/+", "#", "+/b"}
	stop := run(t, edge.open(Leaf{Out: both, In: both, Prefix: "oslo/", StateTopic: "oslo/state"}, hub.url))
	there.expect("online")
	for q := range packet.QoS(3) {
		for from, name := range map[site]string{edge: "a/b", hub: "oslo/a/b"} {
			m := packet.Message{
				Topic: name, Payload: []byte(name), QoS: q, Retain: q == 1, PayloadFormat: 1, Expiry: 1000, HasExpiry: true,
				ContentType: "text", ResponseTopic: "r", Correlation: []byte{1}, User: []packet.UserProperty{{Key: "k", Value: "v"}},
			}
			check(t, from.Publish(t.Context(), m))
			for in, name := range map[inbox]string{here: "a/b", there: "oslo/a/b"} {
				got := in.next()
				m.Topic = name
				m.QoS = q
				if from == edge && in == there {
					m.QoS = max(q, 1)
				}
				m.Expiry = min(max(got.Expiry, 900), 1000)
				if !reflect.DeepEqual(*got, m) {
					t.Fatalf("got %+v, want %+v", *got, m)
				}
			}
		}
	}
	stop()
	if !there.expect("offline").Retain {
		t.Error("the state is not retained")
	}
}

func TestALineThatIsCutAgainAndAgain(t *testing.T) {
	need.Long(t)
	t.Parallel()
	const n = 1500
	for _, q := range []packet.QoS{1, 2} {
		edge := newSite(t, broker.Options{MaxInflight: 50})
		hub := newSite(t, broker.Options{MaxInflight: 50, ReceiveMaximum: 20})
		here := edge.watch("down")
		there := hub.watch("up")
		l := edge.open(Leaf{},
			hub.behind(fault.Seeded(1, fault.Mix{Kinds: []fault.Kind{fault.Cut, fault.Reset}, Every: 2000, Spare: 200})))
		edge.publishNumbers("up", q, 0, n)
		run(t, l)
		hub.publishNumbers("down", q, 0, n)
		there.expectNumbers(n)
		here.expectNumbers(n)
		if s := l.Status(); s.Connects < 5 {
			t.Errorf("too few cuts: %+v", s)
		}
	}
}

func TestASilentLineIsGivenUp(t *testing.T) {
	t.Parallel()
	edge := newSite(t, broker.Options{})
	hub := newSite(t, broker.Options{})
	there := hub.watch("up")
	silent := hub.behind(fault.Script(fault.Step{Dir: fault.Down, Fault: fault.Fault{Kind: fault.Stall, At: 200}}))
	run(t, edge.open(Leaf{KeepAlive: time.Second}, silent, hub.url))
	edge.publishNumbers("up", 2, 0, 2000)
	there.expectNumbers(2000)
}

func TestLargeMessagesInBothDirections(t *testing.T) {
	need.Long(t)
	t.Parallel()
	edge := newSite(t, broker.Options{MaxOutboundBytes: 1024})
	hub := newSite(t, broker.Options{MaxOutboundBytes: 1024})
	here := edge.watch("down")
	there := hub.watch("up")
	large := strings.Repeat("x", maxUnsent+1)
	run(t, edge.open(Leaf{}, hub.url))
	for range 2 {
		edge.publish("up", 1, large)
		hub.publish("down", 1, large)
	}
	here.expect(large, large)
	there.expect(large, large)
}

func TestWhatWaitsWhileTheLineIsDown(t *testing.T) {
	t.Parallel()
	for _, dir := range []string{"", t.TempDir()} {
		edge := newSite(t, broker.Options{DataDir: dir, Queue: broker.QueueOptions{MaxMessages: 2}})
		hub := newSite(t, broker.Options{})
		there := hub.watch("#")
		edge.retain("a/b", 0, "before")
		l := edge.open(Leaf{Out: []string{"a/+", "+/b"}}, hub.url)
		edge.publish("a/b", 0, "reading")
		edge.retain("a/b", 0, "state")
		edge.publishNumbers("a/b", 2, 0, 5)
		run(t, l)
		if !there.expect("before", "reading", "state").Retain {
			t.Error("the message is no longer retained")
		}
		there.expectNumbers(5)
	}
}

func TestALeafLimitsItsQueueAndPassesOnTheTime(t *testing.T) {
	edge, hub := twoSites(t)
	there := hub.watch("up")
	l := edge.open(Leaf{MaxQueued: 1000}, hub.url)
	for range 50 {
		edge.publish("up", 0, strings.Repeat("x", 98))
	}
	if got := l.Status().Queued; got != 10 {
		t.Errorf("%d messages are queued, want 10", got)
	}
	time.Sleep(longer)
	run(t, l)
	if m := there.next(); len(property(m, forward.TimeProperty)) != 1 {
		t.Errorf("got the properties %v, want the time of the reading", m.User)
	}
}

func TestALeafCopiesItsOwnStatesAgain(t *testing.T) {
	edge, hub := twoSites(t)
	edge.retain("up/state", 1, "on")
	l := edge.open(Leaf{}, hub.url)
	stop := run(t, l)
	l.drained()
	stop()
	hub.endSession("oslo")
	there := hub.watch("up/#")
	run(t, l)
	there.expect("on")
}

func TestDeniedMessagesNeverBlockALeaf(t *testing.T) {
	t.Parallel()
	const n = 1010
	edge := newSite(t, broker.Options{})
	hub := newSite(t, broker.Options{Authorizer: denies("secret")})
	there := hub.watch("up")
	l := edge.open(Leaf{}, hub.url)
	edge.publishNumbers("up/secret", 0, 0, n)
	edge.publish("up", 1, "good")
	run(t, l)
	there.expect("good")
	wait.Until(t, "the dead letters", func() bool { return l.report().Rejected == n })
}

// denies is an Authorizer that denies the topics with this ending, and an Authenticator that refuses everyone.
type denies string

func (d denies) Epoch() uint32 { return 0 }
func (d denies) Filters() bool { return true }
func (d denies) Access(q *broker.AccessRequest, _ func()) broker.Decision {
	if strings.HasSuffix(q.Topic, string(d)) {
		return broker.Deny
	}
	return broker.Allow
}

func (denies) Auth(_ *broker.AuthRequest, done func(broker.AuthAnswer)) {
	done(broker.AuthAnswer{Code: packet.NotAuthorized})
}

func TestAMessageThatIsRefusedForGoodBlocksNothing(t *testing.T) {
	t.Parallel()
	edge := newSite(t, broker.Options{})
	hub := newSite(t, broker.Options{Authorizer: denies("secret"), MaxPacketSize: 500, MaxPayloadSize: 100, MaxTopicLevels: 2})
	there := hub.watch("#")
	l := edge.open(Leaf{Out: []string{"#"}, In: []string{"secret", "open"}}, hub.url)
	run(t, l)
	for _, q := range []packet.QoS{1, 2} {
		edge.publish("secret", q, "")
		edge.publish("a", q, strings.Repeat("x", 101))
		edge.publish(strings.Repeat("x", 500), q, "")
		edge.publish("a/b/c", q, "")
		edge.publish("a/b", q, "good")
		there.expect("good")
	}
	wait.Until(t, "the queue is empty", func() bool { return l.Status().Queued == 0 })
	want := FlowStatus{Forwarded: 2}
	s := l.Status()
	if s.Flows[Out] != want || len(l.rejected()) != 8 || s.Connects != 1 || !slices.Equal(s.DeniedFilters, []string{"secret"}) {
		t.Errorf("want %+v and 8 dead letters on one connection, and a denied filter", want)
	}

	_, _, err := hub.Reload(broker.Options{NoListeners: true, MaxPayloadSize: 4})
	check(t, err)
	edge.publish("a", 1, "too large now")
	edge.publish("a", 1, "good")
	there.expect("good")
	wait.Until(t, "the new limit applies", func() bool { return l.report().Rejected == 9 })
}

func TestAPassingRefusalIsRetried(t *testing.T) {
	t.Parallel()
	for d, name := range map[Direction]string{Out: "up", In: "down"} {
		from := newSite(t, broker.Options{})
		to := newSite(t, broker.Options{
			Queue: broker.QueueOptions{MaxMessages: 5, Policy: broker.Refuse},
		})
		_, reader := to.subscribe("+")
		reader.Close()
		to.awaitAbsence("reader")
		wait.Until(t, "the reader's queue is full", func() bool { // the store may still count it as connected
			return errors.Is(to.Publish(t.Context(), packet.Message{Topic: "filler", QoS: 1}), broker.ErrQuota)
		})
		edge, hub, got := from, to, to.watch(name)
		if d == In {
			edge = to
			hub = from
		}
		l := edge.open(Leaf{}, hub.url)
		run(t, l)
		from.publishNumbers(name, 2, 0, 50)
		wait.Until(t, "the leaf retries", func() bool { s := l.Status().Flows[d]; return s.Retries > 50 && s.Problem != "" })
		to.endSession("reader")
		got.expectNumbers(50)
	}
}

func TestTheLocalSessionBelongsToTheLink(t *testing.T) {
	t.Parallel()
	edge := newSite(t, broker.Options{
		Authenticator: denies(""), Authorizer: denies(""), MaxSessionExpiry: 1,
		Quotas: []broker.Quota{{Bounds: broker.Bounds{MaxTopicLevels: 1}}},
	})
	hub := newSite(t, broker.Options{})
	here := edge.watch("down/a")
	there := hub.watch("up")
	run(t, edge.open(Leaf{}, hub.url))
	edge.expectReserved()
	edge.publish("up", 1, "out")
	hub.publish("down/a", 1, "in")
	there.expect("out")
	here.expect("in")
	if s, _ := edge.Session(store.LeafID); s.Expiry != 0xFFFFFFFF {
		t.Errorf("the session expires after %d s", s.Expiry)
	}
}

// The backlog may be what fills the memory, and only the line can free it.
func TestABusyLeafStillForwards(t *testing.T) {
	t.Parallel()
	edge := newSite(t, broker.Options{})
	hub := newSite(t, broker.Options{})
	there := hub.watch("up")
	l := edge.open(Leaf{}, hub.url)
	edge.publish("up", 1, "kept")
	_, _, err := edge.Reload(broker.Options{NoListeners: true, MaxMemory: 1})
	check(t, err)
	wait.Until(t, "the leaf is busy", func() bool { return edge.Stats().Load >= broker.Busy })
	run(t, l)
	there.expect("kept")
}

func TestOtherSettingsAfterARestart(t *testing.T) {
	t.Parallel()
	o := broker.Options{DataDir: t.TempDir()}
	edge := newSite(t, o)
	hub := newSite(t, broker.Options{})
	run(t, edge.open(Leaf{}, hub.url))()
	edge.publish("up", 2, "kept")
	hub.publish("down", 2, "no longer wanted")
	hub.retain("new/down", 1, "retained")
	edge.Close()

	edge = newSite(t, o)
	edge.retire()
	edge.publish("up", 2, "while it was no leaf")
	edge.Close()

	o.Authorizer = denies("secret")
	edge = newSite(t, o)
	here := edge.watch("#")
	there := hub.watch("#")
	l := edge.open(Leaf{Out: []string{"new/up"}, In: []string{"new/down"}}, hub.url)
	run(t, l)
	here.expect("retained")
	edge.publish("up", 2, "old filter")
	edge.publish("new/up", 2, "new filter")
	there.expect("kept", "new filter")
	if s, _ := hub.Session("oslo"); s.Subscriptions != 1 || l.Status().Flows[In].Dropped[NoFilter] != 1 {
		t.Errorf("the cluster has %d subscriptions; want one, and one dropped message", s.Subscriptions)
	}
}

// One side loses its session while the other still holds the packet identifier that a new session begins with.
func TestANewSessionIsNotTakenForTheOldOne(t *testing.T) {
	t.Parallel()
	for d, name := range map[Direction]string{Out: "up", In: "down"} {
		edge := newSite(t, broker.Options{DataDir: t.TempDir()})
		hub := newSite(t, broker.Options{})
		l := edge.open(Leaf{}, hub.url)
		run(t, l)()
		from := edge
		id := store.LeafID
		to := hub
		dial := func() (*peer, error) {
			remote, err := l.try(t.Context(), l.servers[0], "oslo", withProperty)
			check(t, err)
			return remote.peer, nil
		}
		if d == In {
			from = hub
			id = "oslo"
			to = edge
			dial = func() (*peer, error) { return l.connectLocal(t.Context(), "oslo") }
		}
		p, err := dial()
		check(t, err)
		p.unsent = packet.AppendMessage(nil, &packet.Message{Topic: "old"}, packet.V5, packet.PublishOpts{QoS: 2, ID: 1})
		_, err = p.await(t.Context(), packet.PUBREC)
		p.close()
		check(t, err)
		from.endSession(id)

		got := to.watch(name)
		run(t, l)
		from.publishNumbers(name, 2, 0, 2)
		got.expectNumbers(2)
	}
}

func newNode(t *testing.T, net cluster.Network) site {
	data, err := cluster.OpenData(t.Context(), t.TempDir(), 1)
	check(t, err)
	t.Cleanup(func() { data.Close() })
	n, err := cluster.Open(t.Context(), net, cluster.Options{
		Broker: broker.Options{Listeners: []broker.Listener{{URL: "tcp://127.0.0.1:0"}}, ShutdownDisconnect: true, Logger: quiet},
		Data:   data, Logger: quiet, Settings: func() map[string]string { return nil },
	})
	check(t, err)
	served := make(chan error)
	go func() { served <- n.Broker.Serve(t.Context()) }()
	t.Cleanup(func() { check(t, <-served) })
	wait.Until(t, "the node is ready", func() bool { return n.Broker.Ready() == nil })
	return site{n.Broker, t, n.Broker.Addresses()[0], ""}
}

func TestALeafMovesBetweenTheNodesOfACluster(t *testing.T) {
	t.Parallel()
	net := simulated.New("log")
	a := newNode(t, net.Join("a"))
	b := newNode(t, net.Join("b"))
	c := newNode(t, net.Join("c"))
	edge := newSite(t, broker.Options{})
	here := edge.watch("down")
	there, _ := c.subscribe("up")
	l := edge.open(Leaf{Out: []string{"#"}, In: []string{"#"}}, a.url, b.url, c.url)
	run(t, l)
	const n = 200
	for i, disturb := range []func(){
		func() { a.Disconnect("oslo", packet.UseAnotherServer) }, b.Close, func() { c.Disconnect("oslo", packet.SessionTakenOver) },
	} {
		c.publishNumbers("down", 2, i*n, (i+1)*n)
		edge.publishNumbers("up", 2, i*n, (i+1)*n)
		disturb()
		wait.Until(t, "the leaf has moved", func() bool { return l.Status().Connects > uint64(i+1) })
	}
	here.expectNumbers(3 * n)
	there.expectNumbers(3 * n)
}

// Notes are stored, so later releases must understand these.
func TestNotesOfVersion1(t *testing.T) {
	t.Parallel()
	edge := newSite(t, broker.Options{})
	l := edge.open(Leaf{Prefix: "p/"}, newSite(t, broker.Options{}).url)
	l.signer.own = 42
	run(t, l)
	got := strings.Split(privileged.Of(edge.Broker).ForwardNotes(store.LeafID), "\x00")
	got = got[:len(got)-1] // without the incarnation
	encoded := func(text string) string { return base64.RawURLEncoding.EncodeToString([]byte(text)) }
	want := []string{
		"$SYS/leaf/v1/in/p/down/#", "$SYS/leaf/v1/joined/oslo",
		"$SYS/leaf/v1/mapping/in/" + encoded(`{"filters":[["down/#","p/down/#"]],"retain":true}`),
		"$SYS/leaf/v1/mapping/out/" + encoded(`{"filters":[["up/#","p/up/#"]],"retain":true}`),
		"$SYS/leaf/v1/signatures/42",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
