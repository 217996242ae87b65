package interop

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/port"
)

// TestMochi runs the default probe and a bridge against mochi-mqtt, whose PUBACK has a reason code that the standard
// does not allow if the message has properties. It also answers a resent QoS 2 message with "Packet identifier in use".
func TestMochi(t *testing.T) {
	t.Parallel()
	if !exists(program()) {
		need.Lack(t, "there is no program to test with")
	}
	mochi := startMochi(t)
	t.Run("probe", func(t *testing.T) {
		if out, err := exec.CommandContext(t.Context(), program(), "probe", "tcp://"+mochi.tcp, "-W", "60").CombinedOutput(); err != nil {
			t.Errorf("%v: %s", err, out)
		}
	})
	t.Run("bridge", func(t *testing.T) {
		own := startBridgeTo(t, "up", mochi.tcp)
		s := subscribe(t, mochi, "-t", "up/#", "-q", "1")
		for _, want := range []string{"1", "2", "3"} {
			publish(t, own, "-t", "up/x", "-q", "1", "-m", want)
			if got := s.messages(t, 1)[0].payload; got != want {
				t.Fatalf("got the message %q, want %q", got, want)
			}
		}
	})
	t.Run("bridge with QoS 2 and a cut", func(t *testing.T) {
		own := startBridgeTo(t, "cut", cutAtFirstPubrec(t, mochi.tcp))
		s := subscribe(t, mochi, "-t", "cut/#", "-q", "2")
		for _, want := range []string{"1", "2", "3"} {
			publish(t, own, "-t", "cut/x", "-q", "2", "-m", want)
			if got := s.messages(t, 1)[0].payload; got != want {
				t.Fatalf("got the message %q, want %q", got, want)
			}
		}
	})
}

// startBridgeTo starts a broker with a bridge that sends the topics below name to address.
func startBridgeTo(t *testing.T, name, address string) *broker {
	config := filepath.Join(t.TempDir(), "myelin.yaml")
	text := fmt.Sprintf("bridges: [{name: %[1]s, url: 'tcp://%[2]s', out: ['%[1]s/#']}]\n", name, address)
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	own := brokerOnFreePort(t, "bridged")
	args := []string{"--config", config, "--data", t.TempDir(), "--listen", "tcp://" + own.tcp, "--http-listen", "off"}
	if err := own.serve([]string{own.tcp}, args...); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = own.stop() })
	return own
}

// cutAtFirstPubrec returns the address of a proxy for the broker at upstream. When the broker writes its first PUBREC,
// the proxy closes the connection instead of passing that packet on.
func cutAtFirstPubrec(t *testing.T, upstream string) string {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var hasCut atomic.Bool
	var running sync.WaitGroup
	t.Cleanup(func() {
		_ = ln.Close()
		running.Wait()
		if !hasCut.Load() {
			t.Error("got no PUBREC from the broker, want one")
		}
	})
	running.Go(func() {
		for {
			near, err := ln.Accept()
			if err != nil {
				return
			}
			far, err := net.Dial("tcp", upstream)
			if err != nil {
				t.Error(err)
				_ = near.Close()
				return
			}
			running.Go(func() {
				_, _ = io.Copy(far, near)
				_ = far.Close()
			})
			running.Go(func() {
				copyPackets(near, far, func(typ packet.Type) bool { return typ == packet.PUBREC && !hasCut.Swap(true) })
				_ = near.Close()
			})
		}
	})
	return ln.Addr().String()
}

// copyPackets copies packets until a connection ends, or stopsAt returns true for the next packet.
func copyPackets(to io.Writer, from io.Reader, stopsAt func(packet.Type) bool) {
	packets := bufio.NewScanner(from)
	packets.Split(func(b []byte, _ bool) (int, []byte, error) {
		size, _, err := packet.Frame(b, 0)
		if err != nil || size == 0 {
			return 0, nil, err
		}
		return size, b[:size], nil
	})
	for packets.Scan() && !stopsAt(packet.FrameType(packets.Bytes())) {
		if _, err := to.Write(packets.Bytes()); err != nil {
			return
		}
	}
}

// startMochi builds and starts the broker in test/bench/mochi.
func startMochi(t *testing.T) *broker {
	path := filepath.Join(t.TempDir(), "mochi")
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-C", "../bench/mochi", "-o", path, ".").CombinedOutput(); err != nil {
		t.Fatalf("build mochi-mqtt: %v: %s", err, out)
	}
	b := brokerOnFreePort(t, "mochi")
	if err := b.run(exec.Command(path, "-listen", b.tcp), []string{b.tcp}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = b.stop() })
	return b
}

func brokerOnFreePort(t *testing.T, name string) *broker {
	address, err := port.Free()
	if err != nil {
		t.Fatal(err)
	}
	return &broker{name: name, tcp: address}
}
