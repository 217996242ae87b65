package bridge

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/core/privileged"
	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/inprocess"
	"github.com/myelin-mqtt/myelin/test/wait"
)

func twoSites(t *testing.T) (edge, hub site) {
	t.Parallel()
	return newSite(t, broker.Options{}), newSite(t, broker.Options{})
}

func eachProtocol(t *testing.T, test func(t *testing.T, edge, hub site, o Settings)) {
	t.Parallel()
	for name, o := range map[string]Settings{"5.0": {}, "flag": {Version: "3.1.1"}, "3.1.1": {Version: "3.1.1", BridgeFlag: new(false)}} {
		t.Run(name, func(t *testing.T) {
			edge, hub := twoSites(t)
			test(t, edge, hub, o)
		})
	}
}

func TestRoute(t *testing.T) {
	all := rules("a/+/b/#=x/+/#", "a/#=y/#", "s/#=#", "+/+=+/m/+", "#")
	for name, want := range map[string]string{
		"a/1/b/2/3": "x/1/2/3", "a/1/b": "x/1", "a/1/b/": "x/1/", "a//b/2": "x//2", "a/1/c": "y/1/c", "a": "y",
		"s/1": "1", "s//1": "/1", "/": "/m/", "s": "s", "s/$aws/1": "s/$aws/1", "$x": "",
	} {
		if _, got := route(all, Out, name); got != want {
			t.Errorf("%s leaves as %q, want %q", name, got, want)
		}
	}
	if _, got := route(all, In, "x/1/2"); got != "a/1/b/2" {
		t.Errorf("got %q, want a/1/b/2", got)
	}
}

func TestRulesInBothDirections(t *testing.T) {
	eachProtocol(t, func(t *testing.T, edge, hub site, o Settings) {
		o.Out, o.Both, o.Except = rules("a/first=first"), rules("a/#=site/#"), []string{"a/private"}
		here := edge.watch("#")
		there := hub.watch("#")
		l := edge.bridge(o, hub.url)
		edge.publish("a/private", 1, "stays")
		edge.publish("a/first", 0, "waits")
		edge.publish("a/x", 2, "same")
		edge.publish("a/x", 2, "same")
		here.expect("stays", "waits", "same", "same")
		run(t, l)
		if m := there.expect("waits"); m.Topic != "first" || m.QoS != 1 {
			t.Errorf("got %+v, want topic 'first' and QoS 1", m)
		}
		if m := there.expect("same", "same"); m.Topic != "site/x" || m.QoS != 2 {
			t.Errorf("got %+v, want topic site/x and QoS 2", m)
		}
		for _, name := range []string{"site/private", "site/x"} {
			hub.publish(name, 1, "same") // no echo, although it looks like one
		}
		hub.publish("site/y", 1, "last")
		if m := here.expect("same", "last"); m.Topic != "a/y" {
			t.Errorf("got %+v, want topic a/y", m)
		}
		edge.publish("a/z", 1, "end")
		there.expect("same", "same", "last", "end")
	})
}

func TestWhatMustNotArriveLate(t *testing.T) {
	edge, hub := twoSites(t)
	there := hub.watch("#")
	l := edge.bridge(Settings{Out: []Rule{
		{Local: "now", Remote: "now", QoS: new(packet.QoS(0))}, {Local: "soon", Remote: "soon", MaxAge: time.Second},
		{Local: "#", Remote: "#"},
	}}, hub.url)
	edge.publish("now", 2, "late")
	edge.publish("soon", 1, "late")
	edge.retain("now", 1, "state")
	before := time.Now().UnixMilli()
	edge.publish("reading", 1, "old")
	after := time.Now().UnixMilli()
	time.Sleep(longer)
	run(t, l)
	stamps := property(there.expect("state", "old"), forward.TimeProperty)
	if at, _ := strconv.ParseInt(strings.Join(stamps, " "), 10, 64); at < before-100 || at > after+100 {
		t.Errorf("the time is %q, want %d to %d", stamps, before, after)
	}
	edge.publish("now", 2, "live")
	if m := there.expect("live"); m.QoS != 0 || l.report().Drops["too_old"] != 2 {
		t.Errorf("got %+v and drops %v, want QoS 0 and 2 drops for too_old", m, l.report().Drops)
	}
	l.drained()
}

func TestStepDown(t *testing.T) {
	t.Parallel()
	all := []step{withProperty, plain5, withFlag, plain311}
	for i, best := range all {
		for _, refusal := range []verdict{hangUp, refuse311} {
			edge := newSite(t, broker.Options{})
			hub := newSite(t, broker.Options{})
			f := hub.front(func(p packet.Packet) verdict {
				if k, ok := p.(*packet.Connect); ok && slices.Index(all, stepOf(k)) < i {
					return refusal
				}
				return pass
			})
			run(t, edge.bridge(Settings{Out: rules("#")}, f.url))()
			tried := len(seen[*packet.Connect](f))
			again := edge.bridge(Settings{Out: rules("#")}, f.url)
			again.Host = "another"
			run(t, again)
			if got := seen[*packet.Connect](f)[tried:]; len(got) != 1 || stepOf(got[0]) != best || got[0].ClientID != "here.b" {
				t.Errorf("after %v has worked: %v", best, got)
			}
		}
	}
}

func TestOnlyTheProtocolMakesItStepDown(t *testing.T) {
	edge, hub := twoSites(t)
	closed := 0
	f := hub.front(func(packet.Packet) verdict {
		closed++
		if closed <= 3 { // the far end is starting
			return hangUp
		}
		return pass
	})
	l := edge.bridge(Settings{Out: rules("#")}, f.url)
	run(t, l)()
	if all := seen[*packet.Connect](f); stepOf(all[len(all)-1]) != withProperty {
		t.Errorf("got %v, want the last CONNECT to use MQTT 5.0 with Myelin's property", all)
	}

	f = newSite(t, broker.Options{Authenticator: denies("")}).front(passAll)
	l = edge.bridge(Settings{Out: rules("#")}, f.url)
	l.start()
	wait.Until(t, "three attempts", func() bool { return len(seen[*packet.Connect](f)) > 2 })
	if s := l.report(); s.State != forward.Waiting || !strings.Contains(s.Hint, "password") ||
		slices.ContainsFunc(seen[*packet.Connect](f), func(k *packet.Connect) bool { return stepOf(k) != withProperty }) {
		t.Errorf("got %+v, want state waiting, a hint about the password, and no fallback to another protocol", s)
	}
}

func TestSubscriptionsIn311(t *testing.T) {
	edge, hub := twoSites(t)
	loseConnack := false
	f := hub.front(func(p packet.Packet) verdict {
		if p.Type() == packet.CONNECT && loseConnack {
			loseConnack = false
			return passUnanswered
		}
		return pass
	})
	here := edge.watch("#")
	o := Settings{Version: "3.1.1", In: rules(strings.Fields("0 1 2 3 4 5 6 7 8 9")...)}
	hub.retain("0", 1, "old command")
	connect := func(payloads ...string) {
		t.Helper()
		stop := run(t, edge.bridge(o, f.url))
		here.expect(payloads...)
		hub.publish("1", 1, "end")
		here.expect("end")
		wait.Until(t, "the acknowledgement", func() bool { s, _ := hub.Session("here.b"); return s.Inflight+s.Queued == 0 })
		stop()
	}
	connect("old command")
	o.In[9] = Rule{Local: "new", Remote: "new"}
	connect()
	var sizes []int
	for _, s := range seen[*packet.Subscribe](f) {
		sizes = append(sizes, len(s.Filters))
	}
	if gone := seen[*packet.Unsubscribe](f); !slices.Equal(sizes, []int{8, 2, 1}) || len(gone) != 1 || gone[0].Filters[0] != "9" {
		t.Errorf("it has subscribed to %v filters, and sent %v", sizes, gone)
	}
	hub.endSession("here.b")
	f.mu.Lock()
	loseConnack = true
	f.mu.Unlock()
	connect("old command")
}

func (s site) retained(name string) string {
	in := inbox{s.t, make(chan *packet.Message, 16)}
	sub, err := s.Subscribe(name, broker.SubscribeOptions{}, func(m *packet.Message) { in.messages <- m })
	check(s.t, err)
	defer sub.Close()
	return string(in.next().Payload)
}

func TestRetainedMessages(t *testing.T) {
	eachProtocol(t, func(t *testing.T, edge, hub site, o Settings) {
		o.Both = rules("#")
		edge.retain("both", 1, "local")
		edge.retain("removed", 1, "x")
		hub.retain("both", 1, "remote")
		hub.retain("theirs", 1, "remote")
		l := edge.bridge(o, hub.url)
		stop := run(t, l)
		l.drained()
		if got := edge.retained("both") + hub.retained("both") + edge.retained("theirs"); got != "locallocalremote" {
			t.Errorf("got %s, want locallocalremote", got)
		}
		stop()
		there := hub.watch("#")
		edge.retain("removed", 0, "")
		stop = run(t, l)
		edge.publish("end", 1, "no copies")
		there.expect("", "no copies")
		l.drained()
		stop()

		hub.endSession("here.b")
		check(t, hub.ClearRetained(t.Context(), []string{"both", "theirs"}))
		run(t, l)
		if got := hub.retained("both") + hub.retained("theirs"); got != "localremote" {
			t.Errorf("got %s, want localremote", got)
		}
	})
}

func TestLimitsByHand(t *testing.T) {
	edge, hub := twoSites(t)
	edge.retain("a", 1, "not copied")
	there := hub.watch("#")
	f := hub.front(passAll)
	l := edge.bridge(Settings{Out: rules("#"), MaxSize: 10, Rate: 50, StateTopic: "state"}, f.url,
		func(o *Settings) {
			o.Retain = false
			o.Will = false
		})
	edge.retain("a", 1, "plain")
	edge.publish("a", 1, "much too large")
	edge.publishNumbers("a", 1, 0, 20)
	began := time.Now()
	run(t, l)
	if there.expect("plain").Retain || seen[*packet.Connect](f)[0].Will != nil || edge.retained("state") != "1" {
		t.Error("the far end gets a retained message or a will, or the state is wrong")
	}
	there.expectNumbers(20)
	if time.Since(began) < 19*time.Second/50 {
		t.Errorf("20 messages in %v", time.Since(began))
	}
	if all := l.rejected(); len(all) != 1 || !strings.Contains(all[0].Reason, "14 bytes") {
		t.Errorf("got %+v, want one message rejected for its 14 bytes", all)
	}
}

func TestWindowIn311(t *testing.T) {
	edge, hub := twoSites(t)
	n := 0
	f := hub.front(func(p packet.Packet) verdict {
		if p.Type() == packet.PUBLISH {
			n++
			if n > 1 {
				return swallow
			}
		}
		return pass
	})
	l := edge.bridge(Settings{Out: rules("#"), Version: "3.1.1", KeepAlive: time.Second}, f.url)
	edge.publishNumbers("a", 2, 0, 50)
	run(t, l)
	wait.Until(t, "it gives up", func() bool { return l.Status().Connects > 1 })
	all := seen[*packet.Publish](f)
	if last := slices.MaxFunc(all, func(a, b *packet.Publish) int { return int(a.ID) - int(b.ID) }); string(last.Payload()) != "20" {
		t.Errorf("the last message in flight is %v", last)
	}
}

func TestState(t *testing.T) {
	edge, hub := twoSites(t)
	there := hub.watch("#")
	here := edge.watch("state")
	sys := edge.watch("$SYS/broker/connection/oslo/state")
	stop := run(t, edge.bridge(Settings{Both: rules("#"), StateTopic: "state", ClientID: "oslo"}, hub.url))
	edge.publish("a", 1, "end")
	there.expect("1", "end")
	stop()
	there.expect("0")
	here.expect("0", "1", "0")
	sys.expect("0", "1", "0")
}

func TestAnOutageIsPublishedOnce(t *testing.T) {
	edge, hub := twoSites(t)
	here := edge.watch("state")
	away := hub.front(func(packet.Packet) verdict { return hangUp })
	l := edge.bridge(Settings{Out: rules("a"), StateTopic: "state", Version: "5.0"}, away.url)
	l.start()
	var first time.Time
	wait.Until(t, "a second attempt", func() bool {
		at := l.report().ErrorAt
		first = cmp.Or(first, at)
		return at.After(first)
	})
	edge.publish("state", 1, "end")
	here.expect("0", "end")
}

func TestARefusedMessageIsSetAsideAndCanBeRetried(t *testing.T) {
	t.Parallel()
	edge := newSite(t, broker.Options{})
	hub := newSite(t, broker.Options{Authorizer: denies("secret")})
	there := hub.watch("#")
	edge.bridge(Settings{Out: rules("#")}, hub.url)
	edge.publish("former", 1, "without a rule")
	l := edge.bridge(Settings{Out: rules("a/#")}, hub.url)
	run(t, l)
	edge.publish("a/secret", 2, "denied")
	edge.publish("a/b", 2, "good")
	there.expect("good")
	l.drained()
	if all := l.rejected(); len(all) != 2 || !strings.Contains(all[0].Reason, "no longer match") || all[1].Message.Topic != "a/secret" {
		t.Fatalf("got %+v, want 2 rejected messages: one that no longer matches, then a/secret", all)
	}
	l.set.Close()
	l = edge.bridge(Settings{Out: rules("a/secret=a/open", "#")}, hub.url)
	run(t, l)
	q, _ := l.set.Queue("b")
	_, err := q.Retry(t.Context())
	check(t, err)
	there.expect("without a rule", "denied")
}

// The far end hangs up because of one message, or never acknowledges it.
func TestOneMessageBlocksNothing(t *testing.T) {
	t.Parallel()
	for habit, kinds := range map[verdict][]string{hangUp: {"leaf", "5.0", "3.1.1"}, swallow: {"leaf"}} {
		for _, kind := range kinds {
			t.Run(fmt.Sprint(kind, " withholds ", habit == swallow), func(t *testing.T) {
				edge, hub := twoSites(t)
				there := hub.watch("up")
				f := hub.front(func(p packet.Packet) verdict {
					if m, ok := p.(*packet.Publish); ok && string(m.Payload()) == "poison" {
						return habit
					}
					return pass
				})
				var l *opened
				if kind == "leaf" {
					l = edge.open(Leaf{KeepAlive: time.Second}, f.url)
				} else {
					l = edge.bridge(Settings{Out: rules("up"), Version: kind, KeepAlive: time.Second}, f.url)
				}
				qos := map[string]packet.QoS{"leaf": 2, "5.0": 2, "3.1.1": 1}[kind]
				edge.publishNumbers("up", qos, 0, 30)
				edge.publish("up", qos, "poison")
				edge.publishNumbers("up", qos, 30, 60)
				run(t, l)
				there.expectNumbers(60)
				l.drained()
				if all := l.rejected(); len(all) != 1 || string(all[0].Message.Payload) != "poison" {
					t.Errorf("got %+v, want only the poison message rejected", all)
				}
			})
		}
	}
}

func TestAFarEndThatAlwaysHangsUpCostsNoMessage(t *testing.T) {
	edge, hub := twoSites(t)
	there := hub.watch("up")
	connects := 0
	f := hub.front(func(p packet.Packet) verdict {
		if p.Type() == packet.CONNECT {
			connects++
		} else if connects < 10 {
			return hangUp
		}
		return pass
	})
	l := edge.bridge(Settings{Out: rules("up")}, f.url)
	edge.publishNumbers("up", 2, 0, 5)
	run(t, l)
	there.expectNumbers(5)
}

// ring bridges each site to the next one.
func ring(t *testing.T, o Settings, sites ...site) (all []*opened) {
	for i, s := range sites {
		all = append(all, s.bridge(o, sites[(i+1)%len(sites)].url))
		run(t, all[i])
	}
	return all
}

func awaitLoops(t *testing.T, want uint64, links ...*opened) {
	t.Helper()
	wait.Until(t, "the loop ends", func() bool {
		var n uint64
		for _, l := range links {
			n += l.report().Drops["loop"]
		}
		return n == want
	})
}

func TestARingEnds(t *testing.T) {
	a, b := twoSites(t)
	c := newSite(t, broker.Options{})
	atA := a.watch("#")
	atC := c.watch("#")
	links := ring(t, Settings{Out: rules("#")}, a, b, c)
	a.publish("question", 2, "?")
	question := atC.expect("?")
	awaitLoops(t, 1, links...)
	check(t, c.Publish(t.Context(), packet.Message{Topic: "answer", Payload: []byte("!"), QoS: 2, User: question.User}))
	if m := atA.expect("?", "!"); len(property(m, viaProperty)) != 3 {
		t.Errorf("got %+v, want 3 loop marks", m)
	}
	awaitLoops(t, 2, links...)
}

func TestAGrowingPrefixEnds(t *testing.T) {
	a, b := twoSites(t)
	atA := a.watch("#")
	links := ring(t, Settings{Out: rules("#=p/#")}, a, b)
	a.publish("t", 1, "")
	awaitLoops(t, 1, links...)
	if m := atA.expect(make([]string, 9)...); m.Topic != strings.Repeat("p/", maxMarks)+"t" {
		t.Errorf("got %s, want topic t with %d prefixes", m.Topic, maxMarks)
	}
}

func TestARingThrough311IsReported(t *testing.T) {
	a, b := twoSites(t)
	l := ring(t, Settings{Out: rules("#"), Version: "3.1.1"}, a, b)[0]
	a.publish("t", 1, "again")
	wait.Until(t, "the report", func() bool { return strings.Contains(l.report().Error, "probably a loop") })
	if s := l.report(); len(s.Drops) > 0 || s.State != forward.Up {
		t.Errorf("got %+v, want state up and no drops", s)
	}
}

// Other releases compare their marks with ours.
func TestMarksStayTheSame(t *testing.T) {
	if got := fmt.Sprintf("%x", mark(digest([]byte("21.5")), "a/b", "id")); got != "3f12eb2fdcdd04ab" {
		t.Errorf("got %s, want 3f12eb2fdcdd04ab", got)
	}
}

func TestAnotherNodeTakesOver(t *testing.T) {
	t.Parallel()
	hub := newSite(t, broker.Options{})
	nodes := inprocess.Cluster(t, broker.Options{})
	var links []*opened
	for _, n := range nodes {
		s := site{n.Broker, t, n.URL, n.Network.Name()}
		o := Settings{
			Name: "b", URLs: []string{hub.url}, KeepAlive: wait.Patience, Retain: true, LoopMarks: true,
			Out: rules("up"), In: rules("down"),
		}
		l := &opened{Link: New(o, s.environment()), site: s}
		l.Host, links = s.node, append(links, l)
		l.start()
	}
	wait.Until(t, "the line is up", func() bool { return links[0].Status().Up })
	third := links[2].site
	there := hub.watch("up")
	here, _ := third.subscribe("down")
	third.publishNumbers("up", 2, 0, 100)
	hub.publishNumbers("down", 2, 0, 100)
	nodes[0].Network.Cut(true)
	third.publishNumbers("up", 2, 100, 200)
	hub.publishNumbers("down", 2, 100, 200)
	there.expectNumbers(200)
	here.expectNumbers(200)

	nodes[0].Network.Cut(false)
	back := hub.bridge(Settings{Out: rules("up")}, nodes[1].URL) // each node must know the marks of the others
	run(t, back)
	links[1].site.publish("up", 2, "round")
	there.expect("round")
	awaitLoops(t, 1, back)
	if a, b := privileged.Of(nodes[0]).Identity(), privileged.Of(nodes[2]).Identity(); a != b || a == privileged.Of(hub).Identity() {
		t.Errorf("the nodes are %q and %q", a, b)
	}
}

func TestTheStatusNamesADeniedFilterAndTheOwnBroker(t *testing.T) {
	t.Parallel()
	edge := newSite(t, broker.Options{})
	hub := newSite(t, broker.Options{Authorizer: denies("secret")})
	l := edge.bridge(Settings{In: rules("a/secret")}, hub.url)
	run(t, l)
	wait.Until(t, "the warning", func() bool { return strings.Contains(l.report().Warning.What, "a/secret") })
	own := hub.bridge(Settings{Out: rules("#")}, hub.url)
	defer own.start()()
	wait.Until(t, "the refusal", func() bool { return strings.Contains(own.report().Error, "this broker itself") })
}
