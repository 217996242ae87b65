package interop

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// TestAvahi reaches a host that only Avahi knows, from each place that opens connections.
func TestAvahi(t *testing.T) {
	if _, err := os.Stat("/usr/sbin/avahi-daemon"); err != nil {
		need.Lack(t, "avahi-daemon is missing: run make interop-deps")
	}
	isolate(t, func() {
		t.Chdir(t.TempDir())
		startAvahi(t)
		startDaemon(t, "broker", exec.Command("myelin", "serve", "--listen", "tcp://:1883", "--allow-unauthenticated", "--data", "data"))
		wait.Until(t, "a message for hub.local", func() bool { return publishWith("-h", "hub.local").Run() == nil })
		outputOf(t, publishWith("-h", "HUB.local.", "--bind", "192.0.2.1"))
		execute(t, "myelin", "probe", "mqtt://hub.local")
		for want, args := range map[string][]string{
			"no answer to multicast DNS": {"-h", "nobody.local"},
			"127.0.0.9:1":                {"-h", "pinned.local", "-p", "1"},
			"hub.local":                  {"-h", "hub.local", "-6"},
		} {
			if out, err := publishWith(args...).CombinedOutput(); err == nil || !strings.Contains(string(out), want) {
				t.Errorf("%s: got %v and %q, want an error with %q", args, err, out, want)
			}
		}
		reachLocalServers(t)
	})
}

func publishWith(args ...string) *exec.Cmd {
	return exec.Command("myelin", append([]string{"pub", "-t", "a", "-m", "1"}, args...)...)
}

// reachLocalServers checks only that each connection arrives. In the files, ${NAME} is a port of hub.local for NAME.
func reachLocalServers(t *testing.T) {
	arrived := map[string]chan bool{}
	expand := func(text string) string {
		return os.Expand(text, func(name string) string {
			ln, err := net.Listen("tcp", "192.0.2.1:0")
			must(t, err)
			t.Cleanup(func() { ln.Close() })
			accepted := make(chan bool, 1)
			arrived[name] = accepted
			go func() {
				if c, err := ln.Accept(); err == nil {
					c.Close()
					accepted <- true
				}
			}()
			return fmt.Sprint("hub.local:", ln.Addr().(*net.TCPAddr).Port)
		})
	}
	must(t, os.WriteFile("site.yaml", []byte(expand(`
listeners: [{url: "tcp://127.0.0.1:1884"}]
authentication: {methods: [jwt, http, anonymous]}
jwt: {url: "https://${jwks}", issuer: i, audience: a}
auth_http: {url: "http://${auth}"}
tracing: {url: "http://${traces}"}
bridges: [{name: bridge, url: "mqtt://${bridge}", out: [a]}]
sinks:
  - {name: web, topics: [a], http: {url: "http://${sink}"}}
  - {name: rows, topics: [a], postgres: {url: "postgres://u@${postgres}/d?sslmode=disable", table: t, columns: {at: time}}}
`)), 0o600))
	must(t, os.WriteFile("monitor.yaml", []byte(expand(`
probes: [{name: p, target: "mqtt://localhost"}]
notify:
  - {name: web, webhook: {url: "http://${webhook}"}}
  - {name: mail, email: {server: "${email}", from: a@example.org, to: [b@example.org]}}
`)), 0o600))
	startDaemon(t, "site", exec.Command("myelin", "serve", "--config", "site.yaml", "--data", "site"))
	const traced = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
	wait.Until(t, "a message for the sinks", func() bool {
		return publishWith("-p", "1884", "-V", "5", "-q", "1", "-D", "publish", "user-property", "traceparent", traced).Run() == nil
	})
	for name, c := range map[string]*exec.Cmd{
		"login":   publishWith("-p", "1884", "-u", "ada", "-P", "secret"),
		"proxy":   publishWith("-h", "localhost", "--proxy", expand("socks5h://${proxy}")),
		"ctl":     exec.Command("myelin", "ctl", "client", "list", "--url", expand("http://${ctl}")),
		"bench":   exec.Command("myelin", "bench", "-L", expand("mqtt://${bench}")),
		"webhook": exec.Command("myelin", "monitor", "test-notify", "web"),
		"email":   exec.Command("myelin", "monitor", "test-notify", "mail"),
	} {
		startDaemon(t, name, c)
	}
	for name, accepted := range arrived {
		wait.Receive(t, "a connection for "+name, accepted)
	}
}

// startAvahi runs Avahi at the far end of a link, where it announces this end as hub.local. No name server is reachable.
func startAvahi(t *testing.T) {
	for file, text := range map[string]string{
		"resolv.conf":   "nameserver 127.0.0.1\n",
		"nsswitch.conf": "hosts: files dns\n",
		"hosts":         "127.0.0.1 localhost\n127.0.0.9 pinned.local\n",
		"passwd":        "root:x:0:0::/:\navahi:x:0:0::/:\n", // a user namespace has only one user
		"group":         "root:x:0:\navahi:x:0:\n",
	} {
		must(t, os.WriteFile(file, []byte(text), 0o644))
		execute(t, "mount", "--bind", file, "/etc/"+file)
	}
	execute(t, "sh", "-ec", `
		mount -t tmpfs none /run
		mount -t tmpfs none /etc/avahi
		printf '[server]\nenable-dbus=no\n' >/etc/avahi/avahi-daemon.conf
		printf '192.0.2.1 hub.local\n192.0.2.9 pinned.local\n' >/etc/avahi/hosts
		ip netns add far
		ip link add near type veth peer name far netns far
		ip address add 192.0.2.1/24 dev near
		ip link set near up
		ip -n far address add 192.0.2.2/24 dev far
		ip -n far link set far up`)
	startDaemon(t, "avahi", exec.Command("nsenter", "--net=/run/netns/far", "avahi-daemon", "--no-drop-root", "--no-chroot", "--no-rlimits"))
}
