package broker

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/myelin-mqtt/myelin/packet"
)

// onLogSync calls f before each sync of the store's log.
func onLogSync(fs vfs.FS, f func()) vfs.FS {
	return errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileSyncData && strings.HasSuffix(op.Path, ".log") {
			f()
		}
		return nil
	}))
}

// withSlowSync returns a flag that delays the next sync of the first node's log. Call it before start.
func (x *site) withSlowSync() *atomic.Bool {
	slow := new(atomic.Bool)
	x.disks[0] = onLogSync(x.disks[0], func() {
		if slow.Swap(false) {
			time.Sleep(10 * time.Millisecond)
		}
	})
	return slow
}

func TestAWillIsOnTheDiskAtTheConnack(t *testing.T) {
	t.Parallel()
	for _, lamp := range []packet.Connect{forget("lamp"), durable("lamp"), {Version: packet.V311, ClientID: "lamp", CleanStart: true}} {
		eachSite(t, []int{1}, func(t *testing.T, x *site) {
			var slow atomic.Bool
			fs := vfs.NewCrashableMem()
			x.o.SaveInterval = time.Minute
			x.disks[0] = onLogSync(fs, func() {
				if slow.Swap(false) { // an early CONNACK would overtake the sync
					time.Sleep(10 * time.Millisecond)
				}
			})
			x.start()
			x.settle()
			slow.Store(true)
			lamp.Will = &packet.Will{Message: packet.Message{Topic: "state", Payload: []byte("gone"), Retain: true}}
			x.connect(0, lamp)
			crashed := fs.CrashClone(vfs.CrashCloneCfg{})
			x.stop()
			x.disks[0] = crashed
			x.start()
			time.Sleep(time.Hour / 6) // the lamp does not return
			if x.nodes[0].RetainedLevel("state").Message == nil {
				t.Errorf("the power cut has lost the will of %+v", lamp)
			}
		})
	}
}

func TestOnlyASubscriptionThatChangesSomethingIsSynced(t *testing.T) {
	t.Parallel()
	eachSite(t, []int{1}, func(t *testing.T, x *site) {
		var syncs atomic.Int32
		x.disks[0] = onLogSync(x.disks[0], func() { syncs.Add(1) })
		x.start()
		lamp := x.connect(0, durable("lamp"))
		subscribe := func(what string, qos packet.SubOptions, wantsSync bool) {
			time.Sleep(3*time.Second + time.Millisecond)
			before := syncs.Load()
			lamp.send(&packet.Subscribe{ID: 1, Filters: []packet.Subscription{{Filter: "a", Options: qos}}})
			expect[*packet.Suback](lamp)
			if synced := syncs.Load() > before; synced != wantsSync {
				t.Errorf("%s: synced is %v", what, synced)
			}
		}
		subscribe("a new subscription", 1, true)
		subscribe("the same again", 1, false)
		subscribe("another QoS", 2, true)
		x.connect(0, forget("app")).publishAcked(pub(packet.Message{Topic: "a", Payload: []byte("1"), QoS: 1, Retain: true}, 1))
		expect[*packet.Publish](lamp)
		subscribe("the same, with a retained message", 2, true)
	})
}

func TestASubscriptionAfterAnUnansweredUnsubscribeIsStored(t *testing.T) {
	t.Parallel()
	eachSite(t, []int{1}, func(t *testing.T, x *site) {
		slow := x.withSlowSync()
		x.start()
		lamp := x.connect(0, durable("lamp"))
		lamp.subscribe("a", 0)
		slow.Store(true)
		lamp.send(&packet.Unsubscribe{ID: 2, Filters: []string{"a"}})
		lamp.send(&packet.Disconnect{})
		time.Sleep(time.Second)
		x.connect(0, durable("lamp")).subscribe("a", 0)
		x.restart()
		if got := x.nodes[0].Stats().Subscriptions; got != 1 {
			t.Errorf("%d subscriptions are left, want 1", got)
		}
	})
}

func TestAnUnansweredUnsubscribeEndsTheSubscription(t *testing.T) {
	t.Parallel()
	eachSite(t, []int{1}, func(t *testing.T, x *site) {
		slow := x.withSlowSync()
		x.start()
		lamp := x.connect(0, durable("lamp"))
		lamp.subscribe("ends", 1)
		lamp.subscribe("returns", 1)
		slow.Store(true)
		lamp.send(&packet.Unsubscribe{ID: 2, Filters: []string{"ends", "returns"}})
		lamp.send(&packet.Subscribe{ID: 3, Filters: []packet.Subscription{{Filter: "returns", Options: 1}}})
		lamp.send(&packet.Disconnect{})
		time.Sleep(time.Second)
		app := x.connect(0, forget("app"))
		app.publishAcked(pub(packet.Message{Topic: "ends", QoS: 1}, 1))
		app.publishAcked(pub(packet.Message{Topic: "returns", QoS: 1}, 2))
		if got := expect[*packet.Publish](x.connect(0, durable("lamp"))).Topic(); string(got) != "returns" {
			t.Errorf("the first message has the topic %s, want returns", got)
		}
	})
}

func TestARetainedStateIsOnTheDiskWithinFiveSeconds(t *testing.T) {
	t.Parallel()
	eachSite(t, []int{1}, func(t *testing.T, x *site) {
		fs := vfs.NewCrashableMem()
		x.disks[0] = fs
		x.start()
		lock := x.connect(0, forget("lock"))
		time.Sleep(2 * time.Minute) // the writes of the start are over
		lock.send(pub(packet.Message{Topic: "door", Payload: []byte("UNLOCKED"), Retain: true}, 0))
		time.Sleep(5*time.Second + time.Millisecond)
		crashed := fs.CrashClone(vfs.CrashCloneCfg{})
		x.stop()
		x.disks[0] = crashed
		x.start()
		if x.nodes[0].RetainedLevel("door").Message == nil {
			t.Error("the power cut has lost a retained message that was five seconds old")
		}
	})
}
