package interop

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/wire"
	"github.com/myelin-mqtt/myelin/internal/wire/capture"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/recorder"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// TestTsharkReadsTap: tshark finds every packet of a connection in what `myelin ctl tap --pcapng` writes while it
// happens.
func TestTsharkReadsTap(t *testing.T) {
	b := brokersUnderTest[0]
	if b.data == "" {
		t.Skip("the tap needs the control socket of the broker")
	}
	name := filepath.Join(t.TempDir(), "tap.pcapng")
	file, err := os.Create(name)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close() //nolint:errcheck // only the other program writes it
	tap := exec.CommandContext(t.Context(), program(), "ctl", "tap", "--pcapng", "--payloads", "--user", "ada", "--data", b.data)
	tap.Env = environment()
	tap.Stdout = file
	tap.Stderr = os.Stderr
	if err := tap.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		_ = tap.Process.Kill()
		_ = tap.Wait() // killed
	}()
	wait.Until(t, "the tap begins", func() bool { i, err := file.Stat(); return err == nil && i.Size() > 0 })
	want := 0
	versions := []packet.Version{packet.V31, packet.V311, packet.V5}
	for _, v := range versions {
		conn, err := net.Dial("tcp", b.tcp)
		if err != nil {
			t.Fatal(err)
		}
		seen, err := recorder.Exercise(conn, v)
		if err != nil {
			t.Fatal(err)
		}
		want += len(seen)
	}
	wait.Until(t, "the capture has the ends of all connections", func() bool { return endedIn(t, name) == len(versions) })
	got := runTshark(t, name)
	if len(got) != want {
		t.Errorf("tshark finds %d packets, want %d", len(got), want)
	}
	samePackets(t, runInspect(t, name), got)
}

// endedIn counts the connections that have ended in a capture, which may still grow.
func endedIn(t *testing.T, name string) (n int) {
	t.Helper()
	file, err := os.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close() //nolint:errcheck // it was only read
	r, err := capture.NewReader(file)
	if err != nil {
		return 0
	}
	d := wire.NewDecoder(wire.Options{Ports: wire.DefaultPorts(), Packet: func(*wire.Packet) {}, End: func(*wire.Conversation) { n++ }})
	for {
		frame, err := r.Next()
		if err != nil {
			return n
		}
		d.Frame(frame)
	}
}
