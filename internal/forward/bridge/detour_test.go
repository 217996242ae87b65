package bridge

import (
	"sync/atomic"
	"testing"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// crowdedOutage returns a stopped bridge to a broker with many retained messages, where in/state has changed since.
func crowdedOutage(t *testing.T, o Settings, judge func(packet.Packet) verdict) (edge, hub site, l *opened, f *front) {
	edge = newSite(t, broker.Options{})
	hub = crowdedHub(t)
	hub.retain("in/state", 0, "old")
	f = hub.front(judge)
	l = edge.bridge(o, f.url)
	stop := run(t, l)
	wait.Until(t, "the first copies", func() bool {
		s, _ := hub.Session("here.b")
		return l.countRetained("#") == [3]int{1, usualQueue} && s.Inflight == 0
	})
	stop()
	hub.awaitAbsence("here.b")
	hub.retain("in/state", 0, "new")
	return edge, hub, anonymous(l), f
}

func TestManyCopiesStayOutOfTheQueueForLiveMessages(t *testing.T) {
	for name, o := range map[string]Settings{"in": {In: rules("in/#")}, "both": {Both: rules("in/#")}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var isFetching, isComplete atomic.Bool
			edge, hub, l, f := crowdedOutage(t, o, func(p packet.Packet) verdict {
				if k, ok := p.(*packet.Connect); ok && k.ClientID != "here.b" {
					isFetching.Store(true)
				}
				if p.Type() == packet.PINGREQ && isFetching.Load() && !isComplete.Load() { // its answer could end the fetch early
					return swallow
				}
				return pass
			})
			hub.retain("in/1", 1, "pressed")
			hub.retain("in/1", 1, "released")
			here := edge.watch("in/#")
			run(t, l)
			here.expect("pressed", "released", "new")
			isComplete.Store(true)
			hub.retain("in/2", 1, "first") // unchanged, but no copy
			here.expect("first")
			for _, s := range seen[*packet.Subscribe](f) {
				isOwn := s.Filters[0].Options.NoLocal()
				if got := s.Filters[0].Options.RetainHandling(); isOwn && got != 1 {
					t.Errorf("got Retain Handling %d in the bridge's own session, want 1", got)
				}
			}
		})
	}
}

func TestACatchUpWorksWithoutATemporarySession(t *testing.T) {
	t.Parallel()
	_, _, l, _ := crowdedOutage(t, Settings{In: rules("in/#")}, func(p packet.Packet) verdict {
		if k, ok := p.(*packet.Connect); ok && k.ClientID != "here.b" {
			return hangUp
		}
		return pass
	})
	run(t, l)
	wait.Until(t, "the new state", func() bool { return l.retainsPayload("in/state", []byte("new")) })
}

func TestALiveMessageSupersedesItsCopy(t *testing.T) {
	out, in := newFlows(t, packet.Connack{})
	in.link.catchUp.detour = &detour{fetch: new(fetch), superseded: map[string]bool{}}
	check(t, feed("\x31\x05\x00\x01t\x00b", in, out))
	var copies []*packet.Publish
	for name, payload := range map[string]string{"t": "a", "u": "c"} {
		m, err := packet.NewPublish(&packet.Message{Topic: name, Payload: []byte(payload), Retain: true}, 0)
		check(t, err)
		copies = append(copies, m)
	}
	in.onDetourCopies(copies, true)
	in.advance()
	if got := taken(t, in.to); got != "b c" {
		t.Errorf("this broker gets %q, want b c", got)
	}
}
