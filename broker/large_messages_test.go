package broker

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/myelin-mqtt/myelin/packet"
)

// TestPublisherWaitsForSlowDisk sends a stream that no window limits, and leaves without waiting for an answer.
func TestPublisherWaitsForSlowDisk(t *testing.T) {
	const stream, most = 8 << 20, 3 << 20
	for _, m := range []packet.Message{
		{Payload: make([]byte, 256<<10)},
		{Payload: make([]byte, 256<<10), Retain: true},
		{Payload: make([]byte, 32<<10)},
		{Payload: make([]byte, 32<<10), QoS: 1},
	} {
		t.Run(fmt.Sprint(len(m.Payload), m.QoS, m.Retain), func(t *testing.T) {
			eachSite(t, []int{1}, func(t *testing.T, x *site) {
				var slow atomic.Bool
				x.disks[0] = errorfs.Wrap(x.disks[0], errorfs.InjectorFunc(func(op errorfs.Op) error {
					if op.Kind == errorfs.OpFileSyncData && slow.CompareAndSwap(true, false) {
						time.Sleep(time.Second)
					}
					return nil
				}))
				x.o.Queue.QoS0 = true
				x.o.MaxPartialBytes = storeShare << 20
				x.start()
				if !m.Retain {
					sub := x.connect(0, packet.Connect{ClientID: "away", SessionExpiry: 3600})
					sub.subscribe("#", 1)
					x.drop(sub)
				}
				p := x.connect(0, packet.Connect{ClientID: "camera", CleanStart: true})
				slow.Store(true)
				go func() {
					for i := range stream / len(m.Payload) {
						m := m
						m.Topic = fmt.Sprint(i)
						_, _ = p.c.Write(pub(m, uint16(i+1)*uint16(m.QoS)).Append(nil, p.v)) // a loss shows below
					}
					if m.QoS == 0 {
						p.c.Close()
					}
				}()
				taken := func() int64 {
					s := x.nodes[0].store.Stats()
					return s.QueuedBytes + s.RetainedBytes
				}
				time.Sleep(time.Second / 2)
				if got := taken(); got > most {
					t.Errorf("the store has taken %d bytes during one sync, want %d at most", got, most)
				}
				for i := 0; m.QoS > 0 && i < stream/len(m.Payload); i++ {
					expect[*packet.Ack](p)
				}
				time.Sleep(2 * time.Second)
				if got := taken(); got < stream {
					t.Errorf("the store has %d bytes in the end, want %d", got, stream)
				}
			})
		})
	}
}

// TestLargeMessageGetsItsTurn sends one large message while many streams of smaller ones keep the disk behind.
func TestLargeMessageGetsItsTurn(t *testing.T) {
	const streams, syncTime = 24, 100 * time.Millisecond
	eachSite(t, []int{1}, func(t *testing.T, x *site) {
		var slowDisk atomic.Bool
		x.disks[0] = errorfs.Wrap(x.disks[0], errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpFileSyncData && slowDisk.Load() {
				time.Sleep(syncTime)
			}
			return nil
		}))
		x.o.MaxPartialBytes = storeShare << 20
		x.start()
		camera := x.connect(0, packet.Connect{ClientID: "camera", CleanStart: true})
		var all []*peer
		for i := range streams {
			all = append(all, x.connect(0, packet.Connect{ClientID: fmt.Sprint(i), CleanStart: true}))
		}
		slowDisk.Store(true)
		var writers sync.WaitGroup
		for i, p := range all {
			b := pub(packet.Message{Topic: fmt.Sprint(i), Payload: make([]byte, 60<<10), Retain: true}, 0).Append(nil, p.v)
			writers.Go(func() {
				for err := error(nil); err == nil && slowDisk.Load(); {
					_, err = p.c.Write(b)
				}
			})
		}
		time.Sleep(2 * syncTime)
		picture := pub(packet.Message{Topic: "picture", Payload: make([]byte, 256<<10), Retain: true}, 0)
		writers.Go(func() { _, _ = camera.c.Write(picture.Append(nil, camera.v)) }) // a loss shows below
		for syncs := 0; x.nodes[0].store.RetainedMessage("picture") == nil; syncs++ {
			if syncs == 10*maxStoreWaits { // a commit can take several
				t.Errorf("the large message still waits after %d syncs", syncs)
				break
			}
			time.Sleep(syncTime)
		}
		slowDisk.Store(false)
		writers.Wait()
	})
}
