package bridge

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// dropsRest is an Authorizer that withholds the topics below rest/ from a bridge's own session, as a full queue would.
type dropsRest struct{ denies }

func (dropsRest) Access(q *broker.AccessRequest, _ func()) broker.Decision {
	if q.Client.ID == "here.b" && strings.Contains(q.Topic, "/rest/") {
		return broker.Deny
	}
	return broker.Allow
}

// crowdedHub returns a broker with as many retained messages as make a bridge suspect that there are more.
func crowdedHub(t *testing.T) site {
	hub := newSite(t, broker.Options{Authorizer: dropsRest{}})
	for i := range usualQueue {
		hub.retain(fmt.Sprint("in/", i), 1, "first")
	}
	return hub
}

// anonymous makes a bridge use MQTT 5.0 without finding out that the remote broker is Myelin.
func anonymous(l *opened) *opened {
	l.steps = []step{plain5}
	l.pause = longer / 100
	return l
}

func TestDroppedRetainedMessagesAreFetched(t *testing.T) {
	t.Parallel()
	edge := newSite(t, broker.Options{})
	hub := crowdedHub(t)
	edge.retain("in/rest/outdated", 1, "local")
	edge.retain("both/rest/contested", 1, "local")
	for _, name := range []string{"both/rest/contested", "both/rest/missing", "in/rest/outdated"} {
		hub.retain(name, 1, "remote")
	}
	hub.retain("in/rest/missing", 0, "remote")
	// An answered ping ends the fetch, and on a busy machine the hub may pause before it has sent everything.
	var isComplete atomic.Bool
	f := hub.front(func(p packet.Packet) verdict {
		if p.Type() == packet.PINGREQ && !isComplete.Load() {
			return swallow
		}
		return pass
	})
	here := edge.watch("#")
	l := anonymous(edge.bridge(Settings{In: rules("in/#"), Both: rules("both/#")}, f.url))
	l.hasFewRetained = true // as after a count that has failed
	run(t, l)
	arrived := map[string]bool{}
	for range usualQueue + 3 {
		m := here.next()
		if arrived[m.Topic] || m.Topic == "both/rest/contested" {
			t.Fatalf("got %s, want each missing message once", m.Topic)
		}
		arrived[m.Topic] = true
	}
	isComplete.Store(true)
	got := edge.retained("both/rest/contested") + " " + edge.retained("both/rest/missing") + " " + edge.retained("in/rest/outdated")
	if got != "local remote remote" {
		t.Errorf("got %q for the contested, the missing and the outdated topic, want local remote remote", got)
	}
	hub.publish("in/end", 1, "end")
	here.expect("end")
}

func (l *opened) awaitWarning(text string) {
	l.site.t.Helper()
	wait.Until(l.site.t, "the warning "+text, func() bool { return strings.Contains(l.report().Warning.What, text) })
}

func TestABridgeThatCannotFetchTheRemainderWarns(t *testing.T) {
	t.Parallel()
	hub := crowdedHub(t)
	old := newSite(t, broker.Options{}).bridge(Settings{In: rules("in/#"), Version: "3.1.1", ClientID: "old"}, hub.url)
	run(t, old)

	f := hub.front(func(p packet.Packet) verdict {
		if k, ok := p.(*packet.Connect); ok && k.ClientID != "here.b" {
			return hangUp
		}
		return pass
	})
	refused := anonymous(newSite(t, broker.Options{}).bridge(Settings{In: rules("in/#")}, f.url))
	run(t, refused)
	old.awaitWarning("may have dropped more: MQTT 3.1.1")
	refused.awaitWarning(`may have dropped more: fetch them as "here.b-`)
	if got := refused.Status().Connects; got != 1 {
		t.Errorf("got %d connections of the bridge's own session, want 1", got)
	}
}
