package mosquittotools

import (
	"context"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/inprocess"
	"github.com/myelin-mqtt/myelin/test/wait"
)

func TestDefaultsOfMosquitto(t *testing.T) {
	for line, window := range map[string]uint16{
		"mosquitto_sub -t a":                               20,
		"mosquitto_sub -t a -C 3":                          3,
		"mosquitto_sub -t a -C 99":                         20,
		"mosquitto_rr -t a -e b -n":                        1,
		"mosquitto_sub -t a -D connect receive-maximum 50": 50,
	} {
		words := strings.Fields(line)
		s, err := readSettings(words[0], Process{Args: words[1:]})
		if err != nil {
			t.Fatal(err)
		}
		o, err := (&tool{settings: s}).clientOptions()
		if err != nil || o.ReceiveMaximum != window || o.MaxPacket != packet.MaxSize {
			t.Errorf("%s: got a window of %d, %d bytes and %v, want %d and any size", line, o.ReceiveMaximum, o.MaxPacket, err, window)
		}
		if o.ConnectTimeout != time.Minute || o.AckTimeout != time.Minute {
			t.Errorf("%s: got the timeouts %v and %v, want the keep alive", line, o.ConnectTimeout, o.AckTimeout)
		}
		if strings.HasPrefix(o.ClientID, "mosq-") != (o.Version < packet.V5) || len(o.ClientID) > 23 {
			t.Errorf("%s: got the identifier %q, want mosq-... only before MQTT 5", line, o.ClientID)
		}
	}
}

// runLine runs a command line with the topic a on a server, and checks its exit code and a part of its output.
func runLine(t *testing.T, address, line string, wantCode int, want string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), wait.Patience)
	defer cancel()
	words := strings.Fields(line + " -L mqtt://" + strings.TrimPrefix(address, "tcp://") + "/a")
	var said strings.Builder
	both := &output{to: &said}
	code := Run(ctx, words[0], Process{Args: words[1:], Stdin: io.MultiReader(), Stdout: both, Stderr: both})
	if code != wantCode || ctx.Err() != nil || !strings.Contains(said.String(), want) {
		t.Errorf("%s: got %d, %q and %v, want %d and %q", line, code, &said, ctx.Err(), wantCode, want)
	}
}

func TestTimeoutWithoutConnack(t *testing.T) {
	t.Parallel()
	mute, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = mute.Close() })
	runLine(t, mute.Addr().String(), "mosquitto_sub -W 1", exitTimeout, "Timed out")
}

func TestEndsAndWarnings(t *testing.T) {
	t.Parallel()
	_, url := inprocess.Start(t, broker.Options{}, broker.Listener{URL: "tcp://127.0.0.1:0"})
	runLine(t, url, "mosquitto_sub -V 5 -W 1 --will-topic a --will-payload gone --will-retain", exitTimeout, "Timed out")
	runLine(t, url, "mosquitto_sub -C 1", 0, "gone")
	runLine(t, url, "mosquitto_sub -C 1 --random-filter 0.1", 0, "")
	runLine(t, url, "mosquitto_sub -E -R --remove-retained", 0, "removes nothing with -R")
	runLine(t, url, "mosquitto_pub -n --insecure", 0, "not encrypted")
	runLine(t, url, "mosquitto_pub -n -V 311 -x 5", 0, "-x has no effect")
	runLine(t, url, "mosquitto_pub -n -x 5 -V 311", 0, "-x has no effect")
	runLine(t, url, "mosquitto_pub -l --repeat 2", 0, "no effect with -l")
}

func TestOptionsOfVersion21(t *testing.T) {
	t.Parallel()
	_, url := inprocess.Start(t, broker.Options{}, broker.Listener{URL: "ws://127.0.0.1:0"})
	address, _, _ := strings.Cut(strings.TrimPrefix(url, "ws://"), "/")
	file := filepath.Join(t.TempDir(), "options")
	if err := os.WriteFile(file, []byte("--ws\n--cafile missing\n-q 1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	f := func(line string, wantCode int, want string) {
		t.Helper()
		runLine(t, address, line+" --no-tls -o "+file, wantCode, want)
	}
	f("mosquitto_pub -m kept -r", 0, "")
	f("mosquitto_sub -w -C 1", 0, "\x1b[2;1H\x1b[Kkept\n")
	f("mosquitto_sub -x 5 --retain-handling never -C 1 -W 1", exitTimeout, "Timed out")
	f("mosquitto_rr -e a -m asked --retain-handling never --latency", 0, "asked\nLatency: ")
	f("mosquitto_sub --message-rate -W 3", exitTimeout, " msgs/s\n")
	f("mosquitto_sub -S", exitFailure, "-S: SRV records are not supported")
	runLine(t, address, "mosquitto_sub -o "+file+".missing", exitFailure, "read the options")
}
