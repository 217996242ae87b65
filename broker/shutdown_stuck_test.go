package broker

import (
	"io"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/core/store/disk"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// startStuck starts a broker that has postponed the retained message "reading", and has a connection that hangs until
// the test ends. awaitSaved waits until the retained message of a topic would survive a crash.
func startStuck(t *testing.T, grace time.Duration, log *slog.Logger) (r *running, awaitSaved func(topic string)) {
	fs := vfs.NewCrashableMem()
	hangs := make(chan struct{})
	o := Options{DataDir: "data", dataFS: fs, SysInterval: -1, SaveInterval: time.Hour, ShutdownGrace: grace, Logger: log}
	o.tuneDisk = func(d *disk.Options) { d.ReserveBytes = 256 << 10 }
	o.OnPublish = func(_ *Client, m *Message) packet.Reason {
		if m.Topic == "hang" {
			close(hangs)
			<-t.Context().Done()
		}
		return packet.Success
	}
	r = start(t, o)
	sensor := r.client("sensor")
	sensor.send(pub(packet.Message{Topic: "reading", Payload: []byte("21"), Retain: true}, 0))
	sensor.send(message("hang", "", 0, 0))
	wait.Receive(t, "the hook", hangs)
	return r, func(topic string) {
		wait.Until(t, "the retained message on the disk", func() bool {
			o.dataFS = fs.CrashClone(vfs.CrashCloneCfg{})
			o.Logger = slog.New(slog.DiscardHandler)
			restarted, err := New(o)
			if err != nil {
				t.Fatal(err)
			}
			defer restarted.Close()
			return restarted.store.RetainedMessage(topic) != nil
		})
	}
}

// A service manager may kill the program before the grace period is over.
func TestShutdownSavesPostponedMessagesFirst(t *testing.T) {
	t.Parallel()
	r, awaitSaved := startStuck(t, time.Hour, nil)
	go r.Close()
	awaitSaved("reading")
}

// If connections outlast the grace period, the program exits without closing the store. The store may have postponed
// further messages during that period.
func TestUnfinishedShutdownSavesPostponedMessages(t *testing.T) {
	t.Parallel()
	var r *running
	publishAtTheEnd := func(_ []string, a slog.Attr) slog.Attr {
		if strings.Contains(a.Value.String(), "raise shutdown_grace") {
			late := pub(packet.Message{Topic: "late", Payload: []byte("22"), Retain: true}, 0)
			if _, err := r.store.Publish(late, nil, store.Inbound{Unawaited: true}, nil, 0); err != nil {
				t.Error(err)
			}
		}
		return a
	}
	log := slog.New(slog.NewTextHandler(io.Discard, &slog.HandlerOptions{ReplaceAttr: publishAtTheEnd}))
	r, awaitSaved := startStuck(t, 10*time.Millisecond, log)
	r.Close()
	awaitSaved("late")
}
