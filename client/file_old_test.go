package client

import (
	"os"
	"reflect"
	"testing"

	"github.com/myelin-mqtt/myelin/packet"
)

// TestFileOfFirstRelease opens a session that a program of commit 1b3d19d has left when it was killed.
func TestFileOfFirstRelease(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("testdata/1b3d19d")); err != nil {
		t.Fatal(err)
	}
	f := openFile(t, dir, FileOptions{})
	got, err := f.Load()
	if err != nil {
		t.Fatal(err)
	}
	publish := func(topic, payload string, q packet.QoS) []byte {
		m, err := packet.NewPublish(&packet.Message{
			Topic: topic, Payload: []byte(payload), QoS: q, User: []packet.UserProperty{{Key: "a", Value: "1"}},
		}, 0)
		if err != nil {
			t.Fatal(err)
		}
		return m.Bytes()
	}
	want := State{ClientID: "device", Next: 5, In: []uint16{10}, Out: []Kept{
		{Seq: 2, ID: 2, Packet: publish("t/2", "sent", 1), At: 1_790_000_001},
		{Seq: 3, ID: 3, Released: true, At: 1_790_000_002},
		{Seq: 4, Packet: publish("t/4", "waits", 2), At: 1_790_000_003},
	}}
	if !reflect.DeepEqual(got, want) || f.Cut() != 0 {
		t.Errorf("got  %+v\nwant %+v\n%d bytes were cut", got, want, f.Cut())
	}
}
