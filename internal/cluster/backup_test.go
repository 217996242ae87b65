package cluster

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/core/privileged"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/core/store/disk"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/simulated"
	"github.com/myelin-mqtt/myelin/test/storetest"
)

// freeSpace is a file system on which each folder that exists has so many bytes left.
type freeSpace struct {
	vfs.FS
	bytes uint64
}

func (f freeSpace) GetDiskUsage(dir string) (vfs.DiskUsage, error) {
	_, err := f.FS.GetDiskUsage(dir)
	return vfs.DiskUsage{AvailBytes: f.bytes}, err
}

func TestABackupWithoutRoomWritesNothing(t *testing.T) {
	n, _ := twoNodes(t)
	parent := t.TempDir()
	dir := filepath.Join(parent, "new", "backup")
	n.o.Data.fs = freeSpace{vfs.Default, 64 << 20}
	err := n.Backup(t.Context(), dir)
	if left, _ := os.ReadDir(parent); !errors.Is(err, store.ErrFull) || len(left) > 0 {
		t.Fatalf("got %v, and the files %v", err, left)
	}
	killed := filepath.Join(parent, "new", ".backup.incomplete-1")
	check(t, os.MkdirAll(filepath.Join(killed, "store"), 0o700))
	if err := n.Backup(t.Context(), dir); !errors.Is(err, store.ErrFull) || exists(killed) {
		t.Errorf("got %v, and the copy of a killed backup exists: %v; want it removed to make room", err, exists(killed))
	}
	n.o.Data.fs = freeSpace{vfs.Default, 200 << 20}
	check(t, n.Backup(t.Context(), dir))
}

func TestABackupStartsABrokerOrACluster(t *testing.T) {
	const queued = 300 // several pages
	a, b := twoNodes(t)
	_, err := a.engine.Catalog().Change(t.Context(), store.Change{Edits: []store.Edit{storetest.Put("user", "ada", 0)}})
	check(t, err)
	check(t, os.Mkdir(filepath.Join(b.o.Data.dir, disk.HistoryDir), 0o700))
	check(t, os.WriteFile(filepath.Join(b.o.Data.dir, disk.HistoryDir, "file"), nil, 0o600))

	s := connect(t, a.Broker, "s").subscribe(2, "t")
	publisher := connect(t, a.Broker, "p")
	publisher.publish(2, false, "received")
	received := s.unacknowledged()
	check(t, s.Send(t.Context(), &packet.Ack{Kind: packet.PUBREC, ID: received.ID}))
	_, err = s.AwaitAck(t.Context(), packet.PUBREL, received.ID)
	check(t, err)
	publisher.publish(2, true, "in flight")
	inFlight := s.unacknowledged()
	s.Close(t.Context())
	connect(t, a.Broker, "other").subscribe(1, "$share/g/t").subscribe(1, "will").Close(t.Context())
	will := &packet.Will{Message: packet.Message{Topic: "will", QoS: 1, Payload: []byte("gone")}}
	connectWith(t, b.Broker, packet.Connect{ClientID: "dying", Will: will})
	for i := range queued {
		_, err := publisher.SendPublish(t.Context(), &packet.Message{Topic: "t", QoS: 1, Payload: []byte{byte(i), byte(i >> 8)}})
		check(t, err)
	}
	once := &packet.Message{Topic: "t", QoS: 2, Payload: []byte("once")}
	unreleased, err := publisher.SendPublish(t.Context(), once)
	check(t, err)
	_, err = publisher.AwaitAck(t.Context(), packet.PUBREC, unreleased)
	check(t, err)

	dir := filepath.Join(t.TempDir(), "backup")
	second := t.TempDir()
	check(t, b.Backup(t.Context(), dir))
	if err := b.Backup(t.Context(), dir); !errors.Is(err, disk.ErrNotEmpty) {
		t.Errorf("a second backup to the same place: got %v, want %v", err, disk.ErrNotEmpty)
	}
	summary, err := disk.Check(t.Context(), dir, nil, func(f disk.Fault) { t.Errorf("the backup has a fault: %+v", f) })
	check(t, err)
	if summary.Messages != queued+3 {
		t.Errorf("the backup stores %d messages, want %d: each once", summary.Messages, queued+3)
	}
	check(t, os.CopyFS(second, os.DirFS(dir)))
	_, err = os.Stat(filepath.Join(second, disk.HistoryDir, "file"))
	check(t, err)

	found := ""
	readCatalog := func(o *broker.Options) {
		privileged.OptionsOf(o).UseCatalog = func(c store.Catalog) error { found = storetest.Follow(t, c, "").Take(); return nil }
	}
	for name, start := range map[string]func(*testing.T) *broker.Broker{
		"one broker": func(t *testing.T) *broker.Broker {
			o := brokerOptions("auto")
			o.DataDir = dir
			readCatalog(&o)
			single, err := broker.New(o)
			check(t, err)
			serve(t, single)
			return single
		},
		"a new cluster": func(t *testing.T) *broker.Broker {
			return startNode(t, simulated.New("new").Join("x"), second, "auto", readCatalog).Broker
		},
	} {
		t.Run(name, func(t *testing.T) {
			found = ""
			restored := start(t)
			if !strings.HasPrefix(found, originPrefix+"log=") || !strings.HasSuffix(found, " user=ada@1") {
				t.Errorf("the catalog has %q", found)
			}
			publisher := connect(t, restored, "p")
			again, err := publisher.Encode(once, packet.PublishOpts{QoS: 2, ID: unreleased, Dup: true})
			check(t, errors.Join(err, publisher.Write(t.Context(), again)))
			check(t, publisher.CompleteAll(t.Context(), 2, []uint16{unreleased}))
			publisher.publish(1, false, "new")

			s := connect(t, restored, "s")
			other := connect(t, restored, "other")
			_, err = s.AwaitAck(t.Context(), packet.PUBREL, received.ID)
			check(t, err)
			if got := s.expect("in flight"); got.ID != inFlight.ID {
				t.Errorf("got %v after %v", got, inFlight)
			}
			for _, c := range []client{s, other} {
				for i := range queued {
					c.expect(string([]byte{byte(i), byte(i >> 8)}))
				}
				c.expect("once")
			}
			s.expect("new")
			for rest := map[string]bool{"new": true, "gone": true}; len(rest) > 0; {
				delete(rest, string(other.unacknowledged().Payload()))
			}
			connect(t, restored, "late").subscribe(1, "t").expect("in flight")
		})
	}
}
