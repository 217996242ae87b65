package broker

import (
	"slices"
	"sync"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/core/ownclient"
	"github.com/myelin-mqtt/myelin/internal/core/privileged"
	"github.com/myelin-mqtt/myelin/packet"
)

func TestWatchLosses(t *testing.T) {
	eachSite(t, []int{1}, func(t *testing.T, x *site) {
		x.start()
		b := x.nodes[0].Broker
		var mu sync.Mutex
		var got []string
		stop := privileged.Of(b).WatchLosses(func(clientID string, why DropReason) {
			mu.Lock()
			defer mu.Unlock()
			got = append(got, clientID+": "+why.String())
		})
		defer stop()
		reading := pub(packet.Message{Topic: "a", QoS: 1}, 1)
		for _, why := range DropReasons() {
			b.recordDrop(newSession("backend"), reading, why)
			b.recordDrop(newSession("QoS 0"), pub(packet.Message{Topic: "a"}, 0), why)
			b.recordDrop(newSession(ownclient.NewCtl()), reading, why)
			b.recordDrop(nil, reading, why)
			b.recordRefusal(newSession("publisher"), reading, why, "")
		}
		b.recordDrop(newSession("on disk"), nil, DropQueueFull)
		b.recordOversized(newSession("viewer"), reading)
		mu.Lock()
		defer mu.Unlock()
		want := []string{"backend: queue full", "backend: unreadable", "on disk: queue full", "viewer: too large"}
		if !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestWatchUnretained(t *testing.T) {
	t.Parallel()
	r := start(t, Options{SysInterval: -1, Retain: RetainOptions{MaxMessages: 1}})
	lost := make(chan DropReason, 10)
	stop := privileged.Of(r.Broker).WatchUnretained(func(why DropReason) { lost <- why })
	defer stop()
	retained := pub(packet.Message{Topic: "a", Retain: true}, 0)
	r.recordDrop(nil, retained, DropExpired)
	r.recordDrop(newSession("subscriber"), retained, DropDiskFull)
	r.recordNotRetained(nil, retained)
	for _, name := range []string{"a", "b"} {
		_ = r.Publish(t.Context(), Message{Topic: name, Payload: []byte("1"), QoS: 1, Retain: true}) // the second is not retained
	}
	if got, want := []DropReason{<-lost, <-lost}, []DropReason{DropTooLarge, DropRetainFull}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if !privileged.Of(r.Broker).NearlyFullOfRetained() {
		t.Error("the retained messages are at their limit, but not nearly full")
	}
}
