//go:build platforms && linux

package platforms

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestARM(t *testing.T) {
	for _, arch := range []string{"arm", "arm64"} {
		t.Run(arch, func(t *testing.T) {
			t.Parallel()
			firstDevice(t, newMachine(t, absolute(t, "qemu-"+arch+".sh")))
		})
	}
}

func TestWindows(t *testing.T) {
	m := newMachine(t, "wine", absolute(t, "../../bin/myelin-windows-amd64"))
	startWine(t, m)

	// Wine 8 has no Unix sockets, so ctl calls the HTTP server with a token. It cannot know the authority yet.
	m.env = append(m.env, "MYELIN_HTTP_AUTHORITY=false")
	must(t, os.Mkdir(filepath.Join(m.dir, "myelin-data"), 0o700))
	m.write("token", m.myelin("ctl", "token", "add", "test", "--role", "admin", "--data", "myelin-data"))
	firstDevice(t, m, "--url", "http://"+m.http, "--token-file", "token")

	// Windows has numbers of its own for the errors of sockets.
	second := []string{"serve", "--durability", "memory", "--listen", "tcp://" + m.mqtt, "--http-listen", "off"}
	out, err := m.command(slices.Concat(m.program, second)...).CombinedOutput()
	const hint = "another program is listening on this address"
	if err == nil || !strings.Contains(string(out), hint) {
		t.Errorf("a second broker on the port: got %v and %q, want an error with %q", err, out, hint)
	}
}

// firstDevice adds a user, who queues and retains messages over TLS. After a kill the user, the certificate authority
// and all messages must still be there. The clients are the emulated program, too.
func firstDevice(t *testing.T, m *machine, ctlFlags ...string) {
	kill := m.serve()
	var user struct{ Password, CA string }
	answer := m.myelin(append([]string{"ctl", "user", "add", "lamp", "--json"}, ctlFlags...)...)
	must(t, json.Unmarshal([]byte(answer), &user))
	m.write("password", user.Password)
	m.write("ca.pem", user.CA)
	client := func(args ...string) *exec.Cmd {
		login := []string{"--url", "mqtts://" + m.mqtt, "--cafile", "ca.pem", "-u", "lamp", "--password-file", "password"}
		return m.command(slices.Concat(m.program, args, login, []string{"-t", "devices/lamp/count", "-q", "2"})...)
	}

	m.output(client("sub", "-c", "-i", "reader", "--exit-after-subscribe"))
	const count = 100
	var lines strings.Builder
	for i := range count {
		fmt.Fprintln(&lines, i+1)
	}
	publisher := client("pub", "--stdin-line", "--retain")
	publisher.Stdin = strings.NewReader(lines.String())
	m.output(publisher)

	kill()
	m.serve()
	if got := m.output(client("sub", "-c", "-i", "reader", "--count", fmt.Sprint(count))); got != lines.String() {
		t.Errorf("after the kill the queue has %q, want the numbers from 1 to %d", got, count)
	}
	if got := m.output(client("sub", "--count", "1")); got != fmt.Sprintln(count) {
		t.Errorf("after the kill the retained message is %q, want %d", got, count)
	}
}

// startWine gives the machine a Windows of its own, which ends with the test.
func startWine(t *testing.T, m *machine) {
	prefix := t.TempDir()
	// Without these libraries Wine does not offer to download .NET and a browser.
	m.env = append(m.env, "WINEPREFIX="+prefix, "WINEDEBUG=-all", "WINEDLLOVERRIDES=mscoree,mshtml=")
	t.Cleanup(func() {
		for _, step := range []string{"--kill", "--wait"} {
			if err := m.command("wineserver", step).Run(); err != nil {
				t.Errorf("wineserver %s: %v", step, err)
			}
		}
	})
	// Both leave processes that would keep a pipe open, so their output is not read. The server stays between commands.
	must(t, m.command("wineserver", "--persistent=300").Run())
	must(t, m.command("wine", "wineboot").Run())

	library := filepath.Join(prefix, "drive_c/windows/system32/bcryptprimitives.dll")
	if _, err := os.Stat(library); err != nil {
		m.output(m.command("x86_64-w64-mingw32-gcc", "-shared", "-o", library, absolute(t, "testdata/bcryptprimitives.c")))
	}
}
