package broker

import (
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/myelin-mqtt/myelin/internal/core/store/disk"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// If connections outlast the grace period, the program exits without closing the store.
func TestUnfinishedShutdownSavesPostponedMessages(t *testing.T) {
	t.Parallel()
	fs := vfs.NewCrashableMem()
	hangs := make(chan struct{})
	release := make(chan struct{})
	defer close(release)
	o := Options{DataDir: "data", dataFS: fs, SysInterval: -1, SaveInterval: time.Hour, ShutdownGrace: 10 * time.Millisecond}
	o.tuneDisk = func(d *disk.Options) { d.ReserveBytes = 256 << 10 }
	o.OnPublish = func(_ *Client, m *Message) packet.Reason {
		if m.Topic == "hang" {
			close(hangs)
			<-release
		}
		return packet.Success
	}
	r := start(t, o)
	sensor := r.client("sensor")
	sensor.send(pub(packet.Message{Topic: "reading", Payload: []byte("21"), Retain: true}, 0))
	sensor.send(message("hang", "", 0, 0))
	wait.Receive(t, "the hook", hangs)
	r.Close()
	r.logs.await(t, "raise shutdown_grace")

	wait.Until(t, "the retained message on the disk", func() bool { // a slow machine may commit after Close has given up
		o.dataFS = fs.CrashClone(vfs.CrashCloneCfg{})
		restarted, err := New(o)
		if err != nil {
			t.Fatal(err)
		}
		defer restarted.Close()
		return restarted.store.RetainedMessage("reading") != nil
	})
}
