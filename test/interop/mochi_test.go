package interop

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/port"
)

// TestMochi runs the default probe and a bridge against mochi-mqtt, whose PUBACK has a reason code that the standard
// does not allow if the message has properties.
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
		config := filepath.Join(t.TempDir(), "myelin.yaml")
		text := fmt.Sprintf("bridges: [{name: up, url: 'tcp://%s', out: ['up/#']}]\n", mochi.tcp)
		if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		own := brokerOnFreePort(t, "bridged")
		args := []string{"--config", config, "--data", t.TempDir(), "--listen", "tcp://" + own.tcp, "--http-listen", "off"}
		if err := own.serve([]string{own.tcp}, args...); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = own.stop() })
		s := subscribe(t, mochi, "-t", "up/#", "-q", "1")
		for _, want := range []string{"1", "2", "3"} {
			publish(t, own, "-t", "up/x", "-q", "1", "-m", want)
			if got := s.messages(t, 1)[0].payload; got != want {
				t.Fatalf("got the message %q, want %q", got, want)
			}
		}
	})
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
