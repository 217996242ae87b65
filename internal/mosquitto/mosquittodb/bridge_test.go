package mosquittodb

import (
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/core/store/disk"
)

// bridge adds the local session of a bridge, which has no listener.
func (f *builder) bridge(id string) *builder {
	const bridgeOptions = 1<<2 | 1<<3
	f.put(kindClient, f.u64(0), u32(0), u16(7), u16(len(id)), u16(0), u16(0), make([]byte, 4), []byte(id))
	return f.sub(id, "plant/#", 0, 2, bridgeOptions)
}

func withBridges() *builder {
	f := build(6).message(1, 0, "plant/a", "1", [2]byte{2, 0}, "").message(2, 0, "plant/a", "2", [2]byte{1, 0}, "")
	f.bridge("local.site").delivery("local.site", 2, 1, 1, maxState, 0, 1, "")
	f.bridge("named").delivery("named", 1, 9, 2, waitPubrec, 0, 1, "").delivery("named", 2, 10, 1, maxState, 0, 1, "")
	f.bridge("local.unknown").delivery("local.unknown", 2, 1, 1, maxState, 0, 1, "")
	return f.client("local.sensor", "ada", 0, never)
}

func TestBridgesTakeOverTheirQueues(t *testing.T) {
	o := Options{Bridges: []Bridge{
		{Name: "up", ClientID: "site", Notes: "a"}, {Name: "side", ClientID: "other", LocalID: "named", Notes: "b"},
		{Name: "new", ClientID: "sensor"},
	}}
	file := withBridges().save(t)
	dir := t.TempDir()
	r, got := importAndList(t, file, dir, o)
	same(t, got, `
session $forward/up of "", 4294967295; held []
session $forward/side of "", 4294967295; sent 9 false; held []
session local.sensor of "ada", 4294967295; held []
for $forward/side: plant/a=1 QoS 2 retain false subscriptions []
for $forward/up: plant/a=2 QoS 1 retain false subscriptions []
for $forward/side: plant/a=2 QoS 1 retain false subscriptions []
`)
	if want := []BridgeQueue{{"up", 1}, {"side", 2}}; !reflect.DeepEqual(r.Bridges, want) {
		t.Errorf("got %v, want %v", r.Bridges, want)
	}
	if len(r.Left) != 2 || !strings.HasSuffix(r.Left[0].Why, "--bridge NAME=local.unknown") {
		t.Errorf("got %+v, want the unknown bridge and its message", r.Left)
	}
	for _, s := range linesOf[*disk.SessionLine](t, dir) {
		want, isBridge := map[string]string{"$forward/up": "", "$forward/side": "b"}[s.ClientID]
		if c := s.Connection; c.Notes != want || (c.MaxQueued > 0) != isBridge {
			t.Errorf("%s: got %+v, want the notes %q, and a limit only for a bridge", s.ClientID, c, want)
		}
	}
}

func TestABridgeQueueIsNotLeftBehindSilently(t *testing.T) {
	file := withBridges().save(t)
	dir := t.TempDir()
	o := Options{Bridges: []Bridge{{Name: "up", ClientID: "site"}}}
	importAndList(t, file, dir, o)
	if r, _ := importAndList(t, file, dir, o); !strings.Contains(r.Left[0].Why, "queues for these bridges") {
		t.Errorf("got %+v, want the bridge that has a queue already", r.Left)
	}
	o.Bridges[0].LocalID = "mistyped"
	if _, err := Import(t.Context(), file, t.TempDir(), o); err == nil || !strings.Contains(err.Error(), `no session "mistyped"`) {
		t.Errorf("got %v, want an error about the session", err)
	}
}

func TestOnlyMessagesInFlightMayHaveBeenReceived(t *testing.T) {
	f := build(6).message(1, 0, "t", "sent", [2]byte{1, 0}, "").message(2, 0, "t", "waiting", [2]byte{1, 0}, "")
	f.client("c", "ada", 0, never).delivery("c", 1, 1, 1, waitPuback, 0, 1, "").delivery("c", 2, 2, 1, maxState, 0, 1, "")
	dir := t.TempDir()
	importAndList(t, f.save(t), dir, Options{})
	e, err := disk.Open(disk.Options{Dir: dir, ReserveBytes: -1}) // it marks the queues of sessions that were connected
	if err != nil {
		t.Fatal(err)
	}
	if err := e.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	var got []bool
	for _, l := range linesOf[*disk.QueuedLine](t, dir) {
		got = append(got, l.Dup)
	}
	if want := []bool{true, false}; !reflect.DeepEqual(got, want) {
		t.Errorf("got the DUP flags %v, want %v", got, want)
	}
}

// linesOf returns the lines of one type in the dump of a store.
func linesOf[L any](t *testing.T, dir string) (all []L) {
	v, err := disk.OpenView(dir, nil)
	if err != nil {
		t.Fatal(err)
	}
	err = v.Dump(t.Context(), disk.Parts{Sessions: true, Queues: true}, func(line any) error {
		if l, ok := line.(L); ok {
			all = append(all, l)
		}
		return nil
	})
	if err := errors.Join(err, v.Close()); err != nil {
		t.Fatal(err)
	}
	return all
}
