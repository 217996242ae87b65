package bridge

import (
	"slices"
	"sync"
	"testing"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// copyRequests counts the subscriptions of a bridge's own session that have asked for retained messages.
func copyRequests(f *front) (n int) {
	for _, s := range seen[*packet.Subscribe](f) {
		if o := s.Filters[0].Options; o.NoLocal() && o.RetainHandling() != 2 {
			n++
		}
	}
	return n
}

func TestALargeFirstCopyStaysOutOfTheQueueForLiveMessages(t *testing.T) {
	t.Parallel()
	edge := newSite(t, broker.Options{})
	hub := crowdedHub(t)
	f := hub.front(passAll)
	l := anonymous(edge.bridge(Settings{In: rules("in/#")}, f.url))
	l.pause = longer / 10 // a busy machine must not end the count early
	run(t, l)
	wait.Until(t, "the copies", func() bool { return l.countRetained("#")[1] == usualQueue })
	if n := copyRequests(f); n > 0 {
		t.Errorf("the bridge's own session has asked for the copies %d times, want never", n)
	}
	if !slices.Contains(l.notes(), copyNote+"in/#") {
		t.Errorf("got the notes %q, want one that repeats an interrupted copy", l.notes())
	}
}

func TestASmallFirstCopyNeedsNoTemporarySession(t *testing.T) {
	t.Parallel()
	for _, other := range []verdict{pass, hangUp} {
		edge := newSite(t, broker.Options{})
		hub := newSite(t, broker.Options{})
		hub.retain("in/state", 1, "on")
		here := edge.watch("in/#")
		f := hub.front(func(p packet.Packet) verdict {
			if k, ok := p.(*packet.Connect); ok && k.ClientID != "here.b" {
				return other
			}
			return pass
		})
		run(t, anonymous(edge.bridge(Settings{In: rules("in/#")}, f.url)))
		here.expect("on")
		hub.publish("in/event", 1, "pressed")
		here.expect("pressed")
	}
}

func TestALiveMessageDuringTheCountIsNotRepeatedAsItsCopy(t *testing.T) {
	t.Parallel()
	edge := newSite(t, broker.Options{})
	hub := newSite(t, broker.Options{})
	here := edge.watch("in/#")
	var once sync.Once
	f := hub.front(func(p packet.Packet) verdict {
		if k, ok := p.(*packet.Connect); ok && k.ClientID != "here.b" { // the connection that counts
			once.Do(func() { hub.retain("in/payment", 2, "paid") })
		}
		return pass
	})
	run(t, anonymous(edge.bridge(Settings{In: rules("in/#")}, f.url)))
	here.expect("paid")
	hub.retain("in/payment", 2, "refunded")
	here.expect("refunded")
}

func TestAnImportedBridgeExpectsItsSession(t *testing.T) {
	l := &Link{Settings: Settings{ExpectSession: true}}
	l.Broker = newSite(t, broker.Options{}).Broker
	if l.isUnknownSession(&line{peer: &peer{connack: &packet.Connack{SessionPresent: true}}}, nil) {
		t.Error("the session counts as another broker's")
	}
}
