package bridge

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/wait"
)

const deep = "a/b/c/d/e/f/g/h/i"

// picky returns a front that has a habit for some messages.
func (s site) picky(habit verdict, dislikes func(*packet.Publish) bool) *front {
	return s.front(func(p packet.Packet) verdict {
		if m, ok := p.(*packet.Publish); ok && dislikes(m) {
			return habit
		}
		return pass
	})
}

func isDeep(m *packet.Publish) bool { return strings.HasPrefix(string(m.Topic()), deep) }

func TestATopicThatEndsEachConnection(t *testing.T) {
	t.Parallel()
	const n = 30
	for name, x := range map[string]struct {
		habit    verdict
		connects uint64
	}{"silent": {hangUp, maxStrikes + 5}, "code": {nameTheFault, 6}, "text": {nameTheTopic, 4}} {
		t.Run(name, func(t *testing.T) {
			edge, hub := twoSites(t)
			there := hub.watch("good")
			l := edge.bridge(Settings{Out: rules("#")}, hub.picky(x.habit, isDeep).url)
			for i := range n {
				edge.publish(deep, 1, "x")
				edge.publish("good", 1, strconv.Itoa(i))
			}
			run(t, l)
			there.expectNumbers(n)
			l.drained()
			if got, connects := len(l.rejected()), l.Status().Connects; got != n || connects > x.connects {
				t.Errorf("%d messages are set aside, after %d connections", got, connects)
			}
		})
	}
}

// A weak line can fail several times in a row while the same message is on its way.
func TestBadLuckKeepsTheOrderAndSetsNothingAside(t *testing.T) {
	const n, cuts = 5, 8
	edge, hub := twoSites(t)
	there := hub.watch("up")
	var tries atomic.Int32
	unlucky := func(m *packet.Publish) bool { return string(m.Payload()) == "0" && tries.Add(1) <= cuts }
	l := edge.bridge(Settings{Out: rules("up")}, hub.picky(hangUp, unlucky).url)
	edge.publishNumbers("up", 2, 0, n)
	run(t, l)
	there.expectNumbers(n)
	l.drained()
	if all := l.rejected(); len(all) > 0 {
		t.Errorf("these are set aside: %+v", all)
	}
}

func TestAGoodMessageBehindManyBadOnes(t *testing.T) {
	edge, hub := twoSites(t)
	there := hub.watch("good")
	l := edge.bridge(Settings{Out: rules("#")}, hub.picky(hangUp, isDeep).url)
	for i := range 60 {
		edge.publish(fmt.Sprint(deep, i%3), 2, "x")
	}
	run(t, l)
	wait.Until(t, "some attempts", func() bool { return l.Status().Connects > maxStrikes+3 })
	if all := l.rejected(); len(all) > 0 {
		t.Fatalf("no message has got through, but these are set aside: %+v", all)
	}
	edge.publishNumbers("good", 2, 0, 5)
	there.expectNumbers(5)
	l.drained()
	if got := len(l.rejected()); got != 60 {
		t.Errorf("%d messages are set aside", got)
	}
}

func TestAReasonNeedsNoTestMessage(t *testing.T) {
	t.Parallel()
	for _, habit := range []verdict{nameTheFault, nameTheTopic} {
		edge := newSite(t, broker.Options{})
		hub := newSite(t, broker.Options{})
		l := edge.bridge(Settings{Out: rules("#")}, hub.picky(habit, isDeep).url)
		edge.publish(deep, 1, "x")
		run(t, l)
		l.drained()
		if all := l.rejected(); len(all) != 1 || !strings.Contains(all[0].Reason, "disconnected") {
			t.Errorf("got %+v, want one message rejected because of the DISCONNECT", all)
		}
	}
}

func TestAFarEndThatHangsUpAtEveryMessage(t *testing.T) {
	edge, hub := twoSites(t)
	var broken atomic.Bool
	there := hub.watch("up")
	l := edge.bridge(Settings{Out: rules("up")}, hub.picky(hangUp, func(*packet.Publish) bool { return broken.Load() }).url)
	run(t, l)
	edge.publish("up", 2, "before")
	there.expect("before")
	l.drained()
	broken.Store(true)
	edge.publishNumbers("up", 2, 0, 5)
	wait.Until(t, "further attempts", func() bool { return l.Status().Connects > maxStrikes+15 })
	broken.Store(false)
	var got []string
	for range 5 {
		got = append(got, string(there.next().Payload))
	}
	l.drained()
	slices.Sort(got)
	if strings.Join(got, "") != "01234" || len(l.rejected()) > 0 {
		t.Errorf("%v have arrived, and %+v are set aside", got, l.rejected())
	}
}

func TestATestMessageThatIsRefusedIsSetAsideOnce(t *testing.T) {
	edge, hub := twoSites(t)
	l := edge.bridge(Settings{Out: rules("#"), MaxSize: 4}, hub.picky(hangUp, isDeep).url)
	edge.publish(deep, 1, "x")
	edge.publish("a", 1, "too large")
	run(t, l)
	wait.Until(t, "the first rejection", func() bool { return l.report().Rejected > 0 })
	before := l.Status().Connects
	wait.Until(t, "further attempts", func() bool { return l.Status().Connects > before+3 })
	if all := l.rejected(); len(all) != 1 || all[0].Message.Topic != "a" {
		t.Errorf("got %+v, want one rejected message, with topic a", all)
	}
}

func TestAMessageThatCannotBeSetAsideIsSentAgain(t *testing.T) {
	out, in := newFlows(t, packet.Connack{})
	out.reject = func(*forward.Message, error) error { return errors.New("no room") }
	out.link.doubt = doubt{suspect: key{0, 7}, strikes: maxStrikes, asideReason: errWithheld}
	check(t, feed("\x32\x07\x00\x01t\x00\x07\x00a", out, in))
	check(t, out.check())
	out.advance()
	if far, local := taken(t, out.to), taken(t, out.from); far != "a" || local != "" {
		t.Errorf("the far end gets %q, and this broker %q", far, local)
	}
}

func TestABarredTopicIsTriedNowAndThen(t *testing.T) {
	var p badTopics
	now := time.Now()
	m := publishOf(t, deep, "1234")
	for range barAfter {
		if p.bar(m, now) != nil {
			t.Fatal("it is barred too early")
		}
		p.addFailure(m, errWithheld, now)
	}
	for _, pause := range []time.Duration{firstBar, 2 * firstBar} {
		if p.bar(m, now.Add(pause-1)) == nil || p.bar(m, now.Add(pause)) != nil {
			t.Errorf("it is not barred for %v", pause)
		}
		p.addFailure(m, errWithheld, now)
	}
	if p.bar(publishOf(t, deep, "123"), now) != nil || p.bar(publishOf(t, "other", "1234"), now) != nil {
		t.Error("a smaller message or another topic is barred")
	}
	p.forget(m)
	if p.bar(m, now) != nil {
		t.Error("it is barred although a message has got through")
	}
}

// barTopic records enough failures to bar a topic.
func (l *Link) barTopic(t *testing.T, name string) {
	for range barAfter {
		l.doubt.badTopics.addFailure(publishOf(t, name, "x"), errWithheld, time.Now())
	}
}

func TestABarredTopicWaitsWhileNothingGetsThrough(t *testing.T) {
	for name, outage := range map[string]func(*doubt, *flow, *flow){
		"silence": func(d *doubt, _, _ *flow) { d.acceptedAt = time.Now().Add(-worksFor) },
		"another message ends a connection": func(d *doubt, out, _ *flow) {
			other := publishOf(t, "other", "x")
			other.alone = true
			d.end(&flow{link: out.link, to: out.to, pongs: 1, unanswered: map[uint16]*transfer{1: other}}, lost{errWithheld, out.to})
		},
	} {
		out, in := newFlows(t, packet.Connack{})
		aside := 0
		out.reject = func(*forward.Message, error) error { aside++; return nil }
		out.link.barTopic(t, "t")
		out.link.doubt.acceptedAt = time.Now()
		outage(&out.link.doubt, out, in)
		check(t, feed("\x32\x07\x00\x01t\x00\x07\x00x\x32\x07\x00\x01u\x00\x08\x00y", out, in))
		check(t, out.check())
		if far := taken(t, out.to); aside > 0 || far != "y" {
			t.Fatalf("%s: %d are set aside, and the far end gets %q", name, aside, far)
		}
		check(t, feed("\x40\x02\x00\x08", in, out))
		if aside != 1 {
			t.Errorf("%s: %d are set aside after a test message", name, aside)
		}
	}
}

func TestABarredTopicThatFillsTheWindowStopsNothing(t *testing.T) {
	t.Parallel()
	edge := newSite(t, broker.Options{})
	hub := newSite(t, broker.Options{})
	there := hub.watch("good")
	l := edge.bridge(Settings{Out: rules("#")}, hub.picky(hangUp, isDeep).url)
	l.barTopic(t, deep)
	for range maxInflight + 1 {
		edge.publish(deep, 0, "x")
	}
	edge.publish("good", 2, "behind")
	run(t, l)
	there.expect("behind")
}

func publishOf(t *testing.T, name, payload string) *transfer {
	p, err := packet.NewPublish(&packet.Message{Topic: name, Payload: []byte(payload)}, 0)
	check(t, err)
	return &transfer{Publish: p}
}

func TestNamesTopic(t *testing.T) {
	for text, want := range map[string]bool{
		"a/b": true, `topic "a/b" is too deep`: true, "not allowed: a/b.": true, "a/b/c and a/b": true,
		"a/b/c": false, "x/a/b": false, "a/bc": false, "a/b.c": false, "": false,
	} {
		if namesTopic(text, "a/b") != want {
			t.Errorf("%q: want %v", text, want)
		}
	}
	if namesTopic("internal error", "error") {
		t.Error("a word counts as a topic")
	}
}
