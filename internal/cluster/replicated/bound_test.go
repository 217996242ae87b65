package replicated

import (
	"crypto/rand"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/limitfs"
	"github.com/myelin-mqtt/myelin/test/need"
)

// TestDiskHoldsAtMostFiveTimesWhatIsNeeded puts commands for a sleeper between pictures for a viewer. Node a keeps
// running, node b restarts before the pictures are delivered, and node c restarts before it has compacted them.
func TestDiskHoldsAtMostFiveTimesWhatIsNeeded(t *testing.T) {
	need.Long(t)
	const pictures, constant = 80, 64 << 10
	picture := make([]byte, 60_000)
	for name, m := range map[string]packet.Message{"payload": {Payload: picture}, "property": {Correlation: picture}} {
		m.Topic = "picture"
		m.QoS = 1
		withNodes(t, func(t *testing.T, a, b, c *testNode) {
			expectBound := func(needed int64) {
				t.Helper()
				time.Sleep(10 * time.Second)
				for _, n := range []*testNode{a, b, c} {
					if held := n.db.Metrics().Total().TablesSize; held > 5*needed+constant {
						t.Errorf("%s: the tables of %s have %d bytes, of which %d are needed", name, n.name, held, needed)
					}
				}
			}
			a.subscriber("sleeper").Detach(3600, false, nil, 0)
			viewer, err := a.claim(store.ClaimRequest{ClientID: "viewer", Expiry: 3600})
			a.must(err)
			a.must(a.call(t.Context(), record{kind: kindSubscribe, epoch: viewer.epoch, subs: []store.Sub{{Filter: m.Topic, Options: 1}}}))
			for range pictures {
				rand.Read(picture)
				a.must(a.call(t.Context(), record{kind: kindPublish, msg: publishOf(m)}))
				a.publish(text("on"))
			}
			time.Sleep(3 * time.Second)
			b.crash()
			b.must(b.start())

			if got := len(viewer.read()); got != pictures {
				t.Fatalf("%s: the viewer gets %d pictures, want %d", name, got, pictures)
			}
			a.must(a.Audit(t.Context())) // all nodes save the deletions
			time.Sleep(tick)
			c.crash()
			c.must(c.start())
			expectBound(pictures * int64(len("t")+len("on")))

			c.subscriber("sleeper").expect(slices.Repeat([]string{"on"}, pictures)...)
			expectBound(0)
		})
	}
}

// TestCompactionsFitIntoASmallMinFree deletes messages between others that take several times disk.min_free.
func TestCompactionsFitIntoASmallMinFree(t *testing.T) {
	need.Long(t)
	const diskSize, minFree, pairs, size = 32 << 20, 8 << 20, 96, 128 << 10
	withNodes(t, func(t *testing.T, a, b, _ *testNode) {
		a.crash()
		a.disk = vfs.NewCrashableMem()
		a.memory = 64 << 20
		a.tune = func(o *Options) {
			o.FS = limitfs.New(a.disk, diskSize)
			o.MinFree = minFree
		}
		a.must(a.start())
		b.subscriber("sleeper").Detach(3600, false, nil, 0)
		viewer, err := b.claim(store.ClaimRequest{ClientID: "viewer", Expiry: 3600})
		b.must(err)
		b.must(b.call(t.Context(), record{kind: kindSubscribe, epoch: viewer.epoch, subs: []store.Sub{{Filter: "picture", Options: 1}}}))
		payload := make([]byte, size)
		for range pairs {
			for _, topic := range []string{"picture", "t"} {
				rand.Read(payload)
				m := publishOf(packet.Message{Topic: topic, QoS: 1, Payload: payload})
				b.must(b.call(t.Context(), record{kind: kindPublish, msg: m}))
			}
			time.Sleep(200 * time.Millisecond)
		}
		time.Sleep(3 * time.Second)
		if a.ownShortage() == nil {
			t.Fatal("the messages do not fill the disk")
		}

		viewer.read()
		time.Sleep(time.Minute)
		if held := a.db.Metrics().Total().TablesSize; held > pairs*size/4*5 || a.ownShortage() != nil {
			t.Errorf("the tables have %d bytes, of which %d are needed; shortage: %v", held, pairs*size, a.ownShortage())
		}
	})
}
