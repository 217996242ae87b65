package bridge

import (
	"context"
	"log/slog"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// twin returns the options of a leaf that has its name from the machine.
func twin(prefix string) Leaf {
	o := Leaf{Prefix: prefix, DefaultName: true, DefaultStateTopic: true}
	o.StateTopic = o.StateTopicOf("oslo")
	return o
}

func TestTwinLeavesKeepTheirOwnMessages(t *testing.T) {
	t.Parallel()
	hub := newSite(t, broker.Options{})
	first := newSite(t, broker.Options{})
	second := newSite(t, broker.Options{})
	atFirst := first.watch("down")
	atSecond := second.watch("down")
	states := hub.watch("b/leaf/+/state")
	run(t, first.open(twin("a/"), hub.url))()
	hub.publishNumbers("a/down", 1, 0, 5)

	l := second.open(twin("b/"), hub.url)
	stop := run(t, l)
	substitute := l.Status().Name
	if got := states.expect("online").Topic; !strings.HasPrefix(substitute, "oslo-") || got != "b/leaf/"+substitute+"/state" {
		t.Fatalf("the second leaf is %s, with its state on %s; want a substitute name in both", substitute, got)
	}
	stop()
	hub.publishNumbers("b/down", 1, 0, 5)

	// A new Link knows only what is stored, as after a restart.
	for name, s := range map[string]struct {
		site
		prefix string
	}{"oslo": {first, "a/"}, substitute: {second, "b/"}} {
		l := s.open(twin(s.prefix), hub.url)
		run(t, l)
		if got := l.Status().Name; got != name {
			t.Fatalf("after a restart the leaf is %s, want %s", got, name)
		}
	}
	atFirst.expectNumbers(5)
	atSecond.expectNumbers(5)
}

// A leaf that has lost its data gets the messages that wait for it, if its name is set or it never stores anything.
func TestALeafTakesAnUnknownSession(t *testing.T) {
	t.Parallel()
	for _, volatile := range []bool{false, true} {
		hub := newSite(t, broker.Options{})
		run(t, newSite(t, broker.Options{}).open(Leaf{}, hub.url))()
		hub.publish("down", 1, "kept")

		edge := newSite(t, broker.Options{})
		here := edge.watch("down")
		l := edge.open(Leaf{DefaultName: volatile}, hub.url)
		l.Volatile = volatile
		var log strings.Builder
		spec := l.Spec()
		spec.Work = func(ctx context.Context, q *forward.Queue) error {
			q.Log = slog.New(slog.NewTextHandler(&log, nil))
			return l.work(ctx, q)
		}
		set, err := edge.apply(spec)
		check(t, err)
		here.expect("kept")
		set.Close()
		if warned := strings.Contains(log.String(), "already has a session"); warned == volatile {
			t.Errorf("volatile: %v; got the log %q, want a warning only with a data directory", volatile, log.String())
		}
	}
}

func (l *opened) awaitTwinWarning(sign string) {
	l.site.t.Helper()
	wait.Until(l.site.t, "the forward warns of a twin", func() bool {
		w := l.set.Statuses()[0].Warning
		return strings.Contains(w.What, sign) && strings.Contains(w.What, `connects as "oslo"`) && strings.Contains(w.Hint, "leaf.name")
	})
}

func volatileTwin(t *testing.T, prefix string, hub site) *opened {
	l := newSite(t, broker.Options{}).open(twin(prefix), hub.url)
	l.Volatile = true
	return l
}

func TestTwinsThatDisplaceEachOtherWarn(t *testing.T) {
	t.Parallel()
	hub := newSite(t, broker.Options{})
	first := volatileTwin(t, "a/", hub)
	second := volatileTwin(t, "a/", hub)
	run(t, first)
	second.start()
	first.awaitTwinWarning(packet.SessionTakenOver.String())
	second.awaitTwinWarning(packet.SessionTakenOver.String())
}

func TestALeafWarnsOfAMessageForItsTwin(t *testing.T) {
	t.Parallel()
	hub := newSite(t, broker.Options{})
	run(t, volatileTwin(t, "a/", hub))()
	hub.publish("a/down", 1, "open")
	second := volatileTwin(t, "b/", hub)
	run(t, second)
	second.awaitTwinWarning(`"a/down"`)
}

// A copy of a leaf that gets another prefix ends the subscriptions of the original. An edit of leaf.in is no such sign.
func TestALeafWarnsOfASubscriptionOfItsTwin(t *testing.T) {
	t.Parallel()
	hub := newSite(t, broker.Options{})
	edge := newSite(t, broker.Options{})
	run(t, edge.open(Leaf{Prefix: "a/", In: []string{"old/#"}}, hub.url))()
	edited := edge.open(twin("a/"), hub.url)
	stop := run(t, edited)
	if got := edited.set.Statuses()[0].Warning.What; got != "" {
		t.Errorf("after an edit of leaf.in: got the warning %q, want none", got)
	}
	stop()
	copied := edge.open(twin("b/"), hub.url)
	run(t, copied)
	copied.awaitTwinWarning(`"a/down/#"`)
}

// Mosquitto 2.0, and any broker with MQTT 3.1.1, displaces a twin without a DISCONNECT.
func TestAHangUpWithoutAReasonHintsAtATwin(t *testing.T) {
	edge, hub := twoSites(t)
	f := hub.front(func(x packet.Packet) verdict {
		if _, ok := x.(*packet.Subscribe); ok {
			return hangUp
		}
		return pass
	})
	l := edge.bridge(Settings{In: rules("#")}, f.url)
	l.start()
	wait.Until(t, "the error", func() bool { return l.report().Error != "" })
	if s := l.report(); !strings.Contains(s.Hint, `connects as "here.b"`) || s.Warning.What != "" {
		t.Errorf("got %+v, want a hint with the client identifier, and no warning", s)
	}
}
