package interop

import (
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/myelin-mqtt/myelin/test/port"
)

// TestImportDatabase lets Mosquitto save retained messages and the queues of clients that are away. What
// `myelin store import` makes of the file must reach the same clients.
func TestImportDatabase(t *testing.T) {
	t.Parallel()
	bin := binary(t)
	dir := t.TempDir()
	data := filepath.Join(t.TempDir(), "data")
	addr, err := port.Free()
	if err != nil {
		t.Fatal(err)
	}
	_, own, _ := net.SplitHostPort(addr)
	type client struct{ version, qos, user string }
	var clients []client
	for _, v := range versions {
		user := "ada" + v[5:] // Mosquitto 2.0 writes the previous client's user name for a client without one
		clients = append(clients, client{v, "1", user}, client{v, "2", user}, client{v, "2", ""})
	}
	args := func(c client) []string {
		a := []string{"-c", "-V", c.version, "-i", "c" + c.version[5:] + c.qos + c.user, "-q", c.qos, "-t", "queue/" + c.qos + "/#"}
		if c.user != "" {
			a = append(a, "-u", c.user)
		}
		return a
	}
	want := numbered(20)
	t.Run("theirs", func(t *testing.T) {
		mosquittoWith(t, dir, fmt.Sprintf("listener %s 127.0.0.1\nallow_anonymous true\npersistence true\npersistence_location %s/\n",
			own, dir), addr)
		b := &broker{tcp: addr}
		for _, c := range clients {
			subscribe(t, b, args(c)...).end(syscall.SIGTERM)
		}
		for _, q := range []string{"1", "2"} {
			cmd := exec.Command("mosquitto_pub", "-h", "127.0.0.1", "-p", own, "-V", "mqttv5", "-t",
				"queue/"+q+"/a", "-q", q, "-l", "-D", "publish", "content-type", "text/plain")
			cmd.Stdin = strings.NewReader(strings.Join(want, "\n") + "\n")
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
		}
		for i := range 3 {
			publish(t, b, "-t", "kept/"+strconv.Itoa(i), "-m", "value "+strconv.Itoa(i), "-q", strconv.Itoa(i), "-r")
		}
	})
	out, err := exec.Command(bin, "store", "import", filepath.Join(dir, "mosquitto.db"), "--data", data).CombinedOutput()
	if err != nil ||
		!strings.Contains(string(out), "imported 3 retained messages, and 9 sessions with 9 subscriptions and 180 queued messages") {
		t.Fatalf("%v: %s", err, out)
	}
	b := &broker{tcp: addr}
	if err := b.serve([]string{addr}, "--data", data, "--listen", "tcp://"+addr); err != nil {
		t.Fatalf("%v: %s", err, b.log)
	}
	for _, c := range clients {
		sub := launch(t, b, "mosquitto_sub", append([]string{"-F", format, "-C", strconv.Itoa(len(want))}, args(c)...)...)
		equal(t, fmt.Sprint("queue of ", c), payloads(sub.messages(t, len(want))), want)
		sub.finish(t)
	}
	for i := range 3 {
		name := "kept/" + strconv.Itoa(i)
		sub := launch(t, b, "mosquitto_sub", "-F", format, "-C", "1", "-q", "2", "-t", name)
		equal(t, "retained", sub.messages(t, 1), []message{{name, "value " + strconv.Itoa(i), byte(i), true}})
	}
	if err := b.stop(); err != nil {
		t.Error(err)
	}
}
