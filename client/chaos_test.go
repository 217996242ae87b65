package client_test

import (
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/chaos"
	"github.com/myelin-mqtt/myelin/test/fault"
	"github.com/myelin-mqtt/myelin/test/need"
)

// The tests in this file break connections. Package chaos chooses their seeds and lengths.

func TestChaosCuts(t *testing.T) {
	for _, l := range []chaos.Load{
		{Name: "5.0", Version: packet.V5, QoS: 2},
		{Name: "3.1.1", Version: packet.V311, QoS: 2},
		{Name: "at least once", Version: packet.V5, QoS: 1},
		{Name: "at least once 3.1.1", Version: packet.V311, QoS: 1},
	} {
		l.Mix, l.Faults = chaos.Cuts(), faults(100)
		t.Run(l.Name, func(t *testing.T) { l.Test(t, inMemory) })
	}
}

func TestChaosCutsStored(t *testing.T) {
	for _, l := range []chaos.Load{
		{Name: "5.0", Version: packet.V5, QoS: 2},
		{Name: "at least once 3.1.1", Version: packet.V311, QoS: 1},
	} {
		l.Mix, l.Faults = chaos.Cuts(), faults(50)
		t.Run(l.Name, func(t *testing.T) { l.Test(t, onDisk) })
	}
}

// Clients die suddenly, and new clients open their Stores.
func TestChaosDeaths(t *testing.T) {
	need.Long(t)
	for _, l := range []chaos.Load{
		{Name: "5.0", Version: packet.V5, QoS: 2},
		{Name: "3.1.1", Version: packet.V311, QoS: 2},
		{Name: "at least once", Version: packet.V5, QoS: 1},
	} {
		l.Mix = chaos.Cuts()
		l.Faults = 60
		l.Graves = 60
		t.Run(l.Name, func(t *testing.T) { l.Test(t, inMemory) })
	}
}

// Packets arrive twice.
func TestChaosDuplicates(t *testing.T) {
	need.Long(t)
	for _, l := range []chaos.Load{
		{Name: "5.0", Version: packet.V5, QoS: 2},
		{Name: "3.1.1", Version: packet.V311, QoS: 2},
		{Name: "at least once", Version: packet.V5, QoS: 1},
	} {
		l.Mix = fault.Mix{Kinds: []fault.Kind{fault.Duplicate, fault.Duplicate, fault.Duplicate, fault.Cut}, Every: 1000}
		l.Faults = 100
		t.Run(l.Name, func(t *testing.T) { l.Test(t, inMemory) })
	}
}

// A direction falls silent: the keep-alive has to notice.
func TestChaosStalls(t *testing.T) {
	for _, l := range []chaos.Load{
		{Name: "5.0", Version: packet.V5, QoS: 2},
		{Name: "3.1.1", Version: packet.V311, QoS: 2},
	} {
		l.Mix = fault.Mix{Kinds: []fault.Kind{fault.Stall, fault.Cut}, Every: 10_000}
		l.Faults = 6
		l.Most = 60
		l.KeepAlive = time.Second
		t.Run(l.Name, func(t *testing.T) {
			t.Parallel() // they mostly wait
			l.Test(t, inMemory)
		})
	}
}

// Bytes are corrupted. Messages may then be lost or damaged, because a payload has no checksum. But the clients must
// survive, stay within their memory limits, reconnect, and work correctly when the corruption ends.
func TestChaosDamage(t *testing.T) {
	need.Long(t)
	for _, l := range []chaos.Load{
		{Name: "5.0", Version: packet.V5, QoS: 2},
		{Name: "3.1.1", Version: packet.V311, QoS: 1},
	} {
		l.Mix = fault.Mix{Kinds: []fault.Kind{fault.Corrupt, fault.Corrupt, fault.Corrupt, fault.Cut}, Every: 1500}
		l.Faults = 40
		l.KeepAlive = time.Second
		l.Damaged = true
		t.Run(l.Name, func(t *testing.T) {
			t.Parallel() // they wait now and then
			l.Test(t, inMemory)
		})
	}
}

// faults returns how many of n faults a test injects.
func faults(n int) int {
	if need.All() {
		return n
	}
	return n / 3
}

// inMemory starts a broker that has everything in memory.
func inMemory(t *testing.T) (url string) {
	_, url = serve(t, broker.Options{Queue: broker.QueueOptions{MaxMessages: -1, MaxBytes: -1}})
	return url
}

// onDisk starts a broker with a data directory.
func onDisk(t *testing.T) (url string) {
	_, url = serve(t, broker.Options{
		DataDir: filepath.Join(t.TempDir(), "data"), Queue: broker.QueueOptions{MaxMessages: -1, MaxBytes: -1},
	})
	return url
}

// A message that arrives twice before its handler returns is acknowledged once, and does not block later messages.
func TestTwiceBeforeAck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, got := inbox()
		_, c, p := connectToFake(t, client.Options{ManualAck: true, OnMessage: h}, packet.Connack{})
		first := client.Message{Topic: "x", QoS: 2}
		p.sendMessage(first, packet.PublishOpts{ID: 1})
		p.sendMessage(first, packet.PublishOpts{ID: 1})
		p.sendMessage(client.Message{Topic: "y", QoS: 2}, packet.PublishOpts{ID: 2})
		(<-got).Ack()
		(<-got).Ack()
		synctest.Wait()
		none(t, got)
		for id := uint16(1); id <= 2; id++ {
			if a := expect[*packet.Ack](p); a.Kind != packet.PUBREC || a.ID != id {
				t.Errorf("%s came, want the PUBREC of %d", a, id)
			}
		}
		c.Close()
	})
}
