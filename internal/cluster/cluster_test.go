package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/core/privileged"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/core/store/disk"
	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/internal/dial/raw"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/simulated"
	"github.com/myelin-mqtt/myelin/test/storetest"
	"github.com/myelin-mqtt/myelin/test/wait"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func brokerOptions(driver string) broker.Options {
	return broker.Options{
		Listeners: []broker.Listener{{URL: "tcp://127.0.0.1:0"}}, IO: driver, SysInterval: -1, ShutdownDisconnect: true,
		Logger: slog.New(slog.DiscardHandler),
	}
}

func serve(t *testing.T, b *broker.Broker) {
	served := make(chan error, 1)
	go func() { served <- b.Serve(t.Context()) }()
	t.Cleanup(func() { check(t, <-served) })
	wait.Until(t, "the broker is ready", func() bool { return b.Ready() == nil })
}

func startNode(t *testing.T, net Network, dir, driver string, changes ...func(*broker.Options)) *Node {
	data, err := OpenData(t.Context(), dir, 1)
	check(t, err)
	t.Cleanup(func() { check(t, data.Close()) })
	o := brokerOptions(driver)
	for _, change := range changes {
		change(&o)
	}
	n, err := Open(t.Context(), net, Options{
		Broker: o, Data: data, PublicAddress: net.Name() + ".example", Logger: o.Logger,
		Settings: func() map[string]string { return map[string]string{"io": driver} },
	})
	check(t, err)
	serve(t, n.Broker)
	return n
}

// twoNodes returns nodes with different connection drivers.
func twoNodes(t *testing.T) (a, b *Node) {
	net := simulated.New("log")
	return startNode(t, net.Join("a"), t.TempDir(), "auto"), startNode(t, net.Join("b"), t.TempDir(), "goroutine")
}

type client struct {
	*raw.Conn
	t *testing.T
}

func connect(t *testing.T, to *broker.Broker, id string) client {
	return connectWith(t, to, packet.Connect{ClientID: id, SessionExpiry: 3600})
}

func connectWith(t *testing.T, to *broker.Broker, k packet.Connect) client {
	t.Helper()
	server, err := dial.Parse(to.Addresses()[0])
	check(t, err)
	v := raw.Client{
		Server: server, Version: packet.V5, ConnectTimeout: wait.Patience, Timeout: wait.Patience, MaxPacket: 1 << 20, MaxQoS: 2,
	}
	c, err := v.TryConnect(t.Context(), k)
	check(t, err)
	t.Cleanup(c.Abort)
	return client{c, t}
}

func (c client) subscribe(q packet.QoS, filter string) client {
	c.t.Helper()
	_, err := c.Subscribe(c.t.Context(), q, filter)
	check(c.t, err)
	return c
}

func (c client) publish(q packet.QoS, retain bool, payload any) {
	c.t.Helper()
	check(c.t, c.Publish(c.t.Context(), &packet.Message{Topic: "t", QoS: q, Retain: retain, Payload: fmt.Append(nil, payload)}))
}

func (c client) expect(payload any) *packet.Publish {
	c.t.Helper()
	m, err := c.Expect(c.t.Context(), fmt.Sprint(payload))
	check(c.t, err)
	return m
}

func (c client) unacknowledged() *packet.Publish {
	c.t.Helper()
	m, err := c.NextMessage(c.t.Context())
	check(c.t, err)
	return m
}

func (c client) expectEnd(code packet.Reason) *packet.Disconnect {
	c.t.Helper()
	end, err := c.AwaitClose(c.t.Context(), "the test")
	if err != nil || end.Disconnect == nil || end.Disconnect.Code != code {
		c.t.Fatalf("the connection ends with %v, %v; want %v", end, err, code)
	}
	return end.Disconnect
}

func TestASessionMovesWithItsClient(t *testing.T) {
	a, b := twoNodes(t)
	old := connect(t, a.Broker, "s").subscribe(2, "t")
	publisher := connect(t, b.Broker, "p")
	publisher.publish(2, false, "in flight")
	first := old.unacknowledged()
	moved := connect(t, b.Broker, "s")
	old.expectEnd(packet.SessionTakenOver)
	if again := moved.expect("in flight"); !moved.Connack.SessionPresent || again.ID != first.ID || !again.Dup() {
		t.Errorf("session present: %v; got %v after %v", moved.Connack.SessionPresent, again, first)
	}

	publisher.publish(1, false, "acknowledged")
	moved.expect("acknowledged")
	publisher.publish(1, false, "not acknowledged")
	first = moved.unacknowledged()
	moved.Close(t.Context())
	wait.Until(t, "the client is absent", func() bool { s, _ := a.Broker.Session("s"); return !s.Connected })
	if again := connect(t, a.Broker, "s").expect("not acknowledged"); again.ID != first.ID || !again.Dup() {
		t.Errorf("got %v after %v", again, first)
	}
	_, err := a.Verify(t.Context())
	check(t, err)
}

func TestQoS0StaysInOrderWithRetainedMessages(t *testing.T) {
	a, b := twoNodes(t)
	subscribers := []client{connect(t, a.Broker, "near").subscribe(0, "t"), connect(t, b.Broker, "far").subscribe(1, "#")}
	publisher := connect(t, a.Broker, "p")
	for i := range 100 {
		publisher.publish(0, i%10 == 5, i)
	}
	for _, s := range subscribers {
		for i := range 100 {
			s.expect(i)
		}
	}
	connect(t, b.Broker, "late").subscribe(1, "t").expect(95)
}

func TestAPublishWaitsForTheSubscribeBeforeIt(t *testing.T) {
	a, _ := twoNodes(t)
	c := connect(t, a.Broker, "c")
	publish, err := c.Encode(&packet.Message{Topic: "t", Payload: []byte("echo")}, packet.PublishOpts{})
	check(t, err)
	subscribe := packet.Subscribe{ID: 1, Filters: []packet.Subscription{{Filter: "t"}}}
	check(t, c.Write(t.Context(), append(subscribe.Append(nil, packet.V5), publish...)))
	c.expect("echo")
}

func TestAPingWaitsForThePublishBeforeIt(t *testing.T) {
	link := simulated.New("log").Join("a")
	a := startNode(t, link, t.TempDir(), "auto")
	c := connect(t, a.Broker, "c")
	link.Lag(100 * time.Millisecond)
	c.publish(0, true, "kept")
	check(t, c.Ping(t.Context()))
	if a.engine.RetainedMessage("t") == nil {
		t.Error("the PINGRESP has come before the message was retained")
	}
}

func TestSharedSubscriptionsAndWills(t *testing.T) {
	a, b := twoNodes(t)
	will := &packet.Will{Message: packet.Message{Topic: "t/will", QoS: 1, Payload: []byte("gone")}}
	one := connectWith(t, a.Broker, packet.Connect{ClientID: "one", Will: will}).subscribe(1, "$share/g/t")
	two := connect(t, b.Broker, "two").subscribe(1, "$share/g/t").subscribe(1, "t/will")
	publisher := connect(t, a.Broker, "p")
	for q := range packet.QoS(2) {
		publisher.publish(q, false, "for one")
		publisher.publish(q, false, "for two")
		one.unacknowledged()
		two.expect("for two")
	}
	one.Abort()
	two.expect("gone")
	two.expect("for one")
}

func TestEachNodeControlsAllSessions(t *testing.T) {
	a, b := twoNodes(t)
	c := connect(t, b.Broker, "c").subscribe(1, "t")
	connect(t, a.Broker, "d")
	var got []string
	a.Broker.Sessions(0, func(s broker.SessionInfo) bool { got = append(got, s.ClientID+" at "+s.Node); return true })
	a.Broker.Subscriptions(0, "", func(s broker.SubscriptionInfo) bool { got = append(got, s.ClientID+" wants "+s.Filter); return true })
	if want := []string{"c at b", "d at a", "c wants t"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if err := a.Broker.EndSession("c"); !errors.Is(err, broker.ErrConnected) {
		t.Errorf("got %v, want %v", err, broker.ErrConnected)
	}
	if !a.Broker.Disconnect("c", packet.AdministrativeAction) {
		t.Error("the client is not found")
	}
	c.expectEnd(packet.AdministrativeAction)
	c.Abort()
	wait.Until(t, "the session is ended", func() bool { return a.Broker.EndSession("c") == nil })
	if connect(t, b.Broker, "c").Connack.SessionPresent {
		t.Error("the session is still there")
	}
}

func TestDrain(t *testing.T) {
	net := simulated.New("log")
	a := startNode(t, net.Join("a"), t.TempDir(), "auto")
	b := startNode(t, net.Join("b"), t.TempDir(), "goroutine")
	link := net.Join("c")
	startNode(t, link, t.TempDir(), "auto")
	refused := func(err error, why string) {
		t.Helper()
		if err == nil || !strings.HasSuffix(err.Error(), why) {
			t.Errorf("got %v, want a refusal because %s", err, why)
		}
	}
	link.Cut(true)
	refused(a.Drain(t.Context(), "b", 100, false), "c is unreachable")
	link.Cut(false)
	isOther := func(server string) bool { return server == "a.example" || server == "c.example" }
	for permanent, code := range map[bool]packet.Reason{false: packet.UseAnotherServer, true: packet.ServerMoved} {
		c := connect(t, b.Broker, "c")
		check(t, c.Accepted())
		check(t, a.Drain(t.Context(), "b", 100, permanent))
		if got := c.expectEnd(code).ServerReference; !isOther(got) {
			t.Errorf("the client is sent to %q", got)
		}
		c.Abort()
		if got := connect(t, b.Broker, "new").Connack; got.Code != code || !isOther(got.ServerReference) {
			t.Errorf("a new client gets %+v", got)
		}
		wait.Until(t, "the node is drained", func() bool { return a.Members(t.Context())[1].State == Drained })
		refused(b.Drain(t.Context(), "a", 100, false), "b is drained")
		refused(b.askToDrain(t.Context(), "c", &broker.Redirection{Rate: 1}), "b is drained") // as if b had just been ready
		check(t, a.Resume(t.Context(), "b"))
	}
}

func TestWaitingNodesTellEachOtherWhy(t *testing.T) {
	net := simulated.New("log")
	var w *Waiting
	for name, other := range map[string]string{"a": "b", "b": "a"} {
		w = &Waiting{Net: net.Join(name), Obstacle: func() (string, []string, map[string]string) {
			return name + " found no cluster", []string{other}, nil
		}}
		check(t, w.Serve())
	}
	if m := w.Members(t.Context()); m[0].Problem != "a found no cluster" || m[1].Problem != "b found no cluster" {
		t.Errorf("got %+v, want a and b each to report that it found no cluster", m)
	}
}

func TestDifferencesAreReported(t *testing.T) {
	a, _ := twoNodes(t)
	members, err := a.Verify(t.Context())
	check(t, err)
	if len(members[0].Differs) != 0 || !slices.Equal(members[1].Differs, []string{"io"}) {
		t.Errorf("got %+v, want io to differ at b", members)
	}
	members[1].Digest.Hash = "other"
	if err := compareDigests(members, members[0].Digest.Position); !errors.Is(err, ErrDiverged) {
		t.Errorf("got %v, want %v", err, ErrDiverged)
	}
}

func TestNodesAgreeOnlyOnTheSameValue(t *testing.T) {
	a, _ := twoNodes(t)
	var c Comparison
	t.Cleanup(background.Start(t.Context(), func(ctx context.Context) { check(t, a.Watch(ctx, &c)) }))
	wait.Until(t, "the first comparison", func() bool { return c.Agreed("other", time.Time{}) })
	now := time.Now()
	if c.Agreed("other", now) || c.Agreed("io", time.Time{}) {
		t.Error("the nodes agree before they have been asked, or on different values")
	}
	wait.Until(t, "the next comparison", func() bool { return c.Agreed("other", now) })
}

func TestABackupDoesNotReplaceANode(t *testing.T) {
	o := brokerOptions("auto")
	o.DataDir = t.TempDir()
	single, err := broker.New(o)
	check(t, err)
	serve(t, single)
	connect(t, single, "deleted").subscribe(1, "t")
	single.Close()

	net := simulated.New("log")
	a := startNode(t, net.Join("a"), t.TempDir(), "auto")
	t.Run("the node before", func(t *testing.T) { startNode(t, net.Join("b"), t.TempDir(), "auto") })
	data, err := OpenData(t.Context(), o.DataDir, 1)
	check(t, err)
	defer data.Close()
	_, err = Open(t.Context(), net.Join("b"), Options{Broker: brokerOptions("auto"), Data: data, Logger: o.Logger})
	if sessions := a.engine.Stats().Sessions; err == nil || !strings.Contains(err.Error(), "a node of this name") || sessions != 0 {
		t.Errorf("got %v, and the cluster has %d sessions", err, sessions)
	}
}

func TestTheFirstNodeKeepsItsData(t *testing.T) {
	o := brokerOptions("auto")
	o.DataDir = t.TempDir()
	privileged.OptionsOf(&o).UseCatalog = func(c store.Catalog) error {
		_, err := c.Change(t.Context(), store.Change{Edits: []store.Edit{storetest.Put("user", "ada", 0)}})
		return err
	}
	single, err := broker.New(o)
	check(t, err)
	serve(t, single)
	s := connect(t, single, "s").subscribe(2, "t")
	publisher := connect(t, single, "p")
	publisher.publish(2, true, "in flight")
	first := s.unacknowledged()
	s.Close(t.Context())
	for i := range 300 {
		publisher.publish(1, false, i)
	}
	publisher.Close(t.Context())
	single.Close()

	t.Run("in the cluster", func(t *testing.T) {
		net := simulated.New("log")
		found := ""
		startNode(t, net.Join("a"), o.DataDir, "auto", func(o *broker.Options) {
			privileged.OptionsOf(o).UseCatalog = func(c store.Catalog) error { found = storetest.Follow(t, c, "").Take(); return nil }
		})
		if found != "user=ada@1" {
			t.Errorf("the program finds %q in the catalog", found)
		}
		b := startNode(t, net.Join("b"), t.TempDir(), "auto")
		s := connect(t, b.Broker, "s")
		if again := s.expect("in flight"); again.ID != first.ID {
			t.Errorf("got %v after %v", again, first)
		}
		connect(t, b.Broker, "p").publish(1, false, 300)
		for i := range 301 {
			s.expect(i)
		}
		connect(t, b.Broker, "new").subscribe(1, "t").expect("in flight")
	})
	if _, err := disk.Check(t.Context(), o.DataDir, nil, func(disk.Fault) {}); !errors.Is(err, disk.ErrInCluster) {
		t.Errorf("the check says %v, want %v", err, disk.ErrInCluster)
	}
	if _, err := broker.New(o); !errors.Is(err, disk.ErrInCluster) {
		t.Errorf("the outdated store opens with %v, want %v", err, disk.ErrInCluster)
	}
}
