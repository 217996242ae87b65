package serve

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/access/auth"
	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/cli"
	"github.com/myelin-mqtt/myelin/test/parts"
	"github.com/myelin-mqtt/myelin/test/pki"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// Parts of a configuration file.
const (
	onLoopback    = "listeners: ['tcp://127.0.0.1:0']\n"
	onNetwork     = "listeners: ['tcp://:0']\n"
	withUsers     = "identity: {enabled: true}\n"
	withPasswords = "authentication: {methods: [password_file], password_file: users}\n"
	withGuests    = "authentication: {methods: [password_file, anonymous], password_file: users}\n"
	withACL       = "authorization: {policy: acl.yaml}\n"
	withAnybody   = "allow_unauthenticated: true\n"
)

// gap is a start of `myelin serve` that lacks a safeguard.
type gap struct {
	name   string
	file   string   // the new myelin.yaml; "": there is none
	args   []string // nil: --config myelin.yaml
	remove []string // files that are missing
	cause  string   // in the refusal
	risk   string   // the flag that the refusal offers, and that opens the broker on loopback
}

// TestMissingSafeguards stores a door code in a secured broker, and then takes away each safeguard in turn, at a reload
// and at a start. A stranger gets the code only after the user has chosen that risk.
func TestMissingSafeguards(t *testing.T) {
	const (
		open     = "--allow-unauthenticated"
		allowAll = "--authorization-allow-all"
		hadUsers = "has had users, but the configuration has no authentication"
		public   = "is open to other machines"
	)
	noFile := []string{"--listen", "tcp://127.0.0.1:0"}
	records := []string{"myelin-data/had-authentication", "myelin-data/had-acl"}
	withTLS := func(settings string) string {
		return "listeners: ['tls://:0']\ntls: {cert: server.crt, key: server.key, " + settings + "}\n"
	}
	for secured, gaps := range map[string][]gap{
		withUsers: {
			{name: "no identity section", file: onLoopback, cause: hadUsers, risk: open},
			{name: "no identity section on a network", file: onNetwork, cause: public},
			{name: "no file", args: noFile, cause: hadUsers, risk: "--insecure"},
			{name: "file not named", file: onLoopback + withUsers, args: noFile, cause: "--config myelin.yaml", risk: open},
			{name: "file with an error not named", file: "identity: {enabled: true\n", args: noFile, cause: "has errors"},
			{
				name: "file not named, with other methods", file: onLoopback + withUsers, cause: allowAll, risk: allowAll,
				args: append([]string{"--authentication-methods", "anonymous"}, noFile...),
			},
			{name: "directory without a record", args: noFile, remove: records, cause: hadUsers, risk: open},
		},
		withPasswords: {
			{name: "no authentication section", file: onLoopback, cause: hadUsers, risk: open},
			{name: "no methods", file: onLoopback + "authentication: {methods: []}\n", cause: hadUsers},
			{name: "empty file", file: "\n", cause: "myelin-data " + hadUsers},
			{name: "file not named, with other data", file: withPasswords + "data: other\n", args: noFile, cause: "--config myelin.yaml"},
			{name: "no password file", file: onLoopback + withPasswords, remove: []string{"users"}, cause: "users: "},
			{name: "all addresses allowed", file: onNetwork + "access: {allow: [0.0.0.0/0]}\n", cause: public},
			{
				name: "one listener forgotten", cause: public,
				file: "listeners: [{url: 'tcp://127.0.0.1:0', authentication: [password_file]}, 'ws://:0']\n" +
					"authentication: {password_file: users}\n",
			},
			{name: "no certificate", file: "listeners: ['tls://127.0.0.1:0']\n" + withPasswords, cause: "has no certificate"},
			{name: "optional client certificates", file: withTLS("client_ca: ca.crt, client_certs: optional"), cause: public},
			{name: "empty client CA", file: withTLS("client_ca: empty, client_certs: required"), cause: "empty"},
			{name: "empty CRL", file: withTLS("client_ca: ca.crt, client_certs: required, crl: empty"), cause: "empty"},
		},
		withGuests + withACL: {
			{name: "no authorization section", file: onLoopback + withGuests, cause: "has had an ACL", risk: allowAll},
			{name: "empty policy", file: onLoopback + withGuests + "authorization: {policy: ''}\n", cause: "has had an ACL"},
			{name: "no ACL file", file: onLoopback + withGuests + withACL, remove: []string{"acl.yaml"}, cause: "acl.yaml: "},
			{name: "empty ACL file", file: onLoopback + withGuests + "authorization: {policy: empty}\n", cause: "the ACL file is empty"},
		},
		withAnybody + withACL: {
			{name: "open broker without its ACL", file: onLoopback + withAnybody, cause: "has had an ACL", risk: allowAll},
			{name: "open broker without its file", args: noFile, cause: "has had an ACL", risk: "--insecure"},
		},
	} {
		secureFolder(t, secured, gaps)
		for _, g := range gaps {
			t.Run(g.name, g.start)
		}
	}
}

// secureFolder runs a secured broker in a new working directory, stores the door code, and checks that no gap opens the
// broker at a reload.
func secureFolder(t *testing.T, secured string, gaps []gap) {
	t.Chdir(t.TempDir())
	ca := pki.New(".", "ca")
	leaf := ca.Server("localhost")
	must(os.Rename(leaf.Cert, "server.crt"))
	must(os.Rename(leaf.Key, "server.key"))
	must(os.WriteFile("empty", nil, 0o600))
	must(os.WriteFile("acl.yaml", []byte("rules: [{allow: both, topics: '#', users: [ada]}]\n"), 0o600))
	must(os.WriteFile("myelin.yaml", []byte(onLoopback+secured), 0o600))
	_, err := auth.Edit("users", []auth.Change{{User: "ada", Password: []byte("secret"), Hash: auth.SHA512}})
	must(err)

	url, log, stop := serveHere(t, "--config", "myelin.yaml")
	defer stop()
	if url == "" {
		t.Fatalf("the secured broker does not start:\n%s", log)
	}
	if secured == withUsers {
		command(t, "ctl", "user", "add", "lamp", "--data", "myelin-data")
	}
	command(t, "ctl", "pub", "-t", "door/code", "-m", "4711", "-r", "-q", "1", "--data", "myelin-data")
	for _, g := range gaps {
		if g.args != nil {
			continue
		}
		t.Run(g.name+" at a reload", func(t *testing.T) {
			g.apply(t)
			if code, out, _ := tryCommand(t, nil, "ctl", "broker", "reload", "--data", "myelin-data"); code == 0 {
				t.Errorf("got %q, want a refusal", out)
			}
			if got := strangerReads(t, url); got != "" {
				t.Errorf("a stranger reads %q, want nothing", got)
			}
		})
	}
}

// apply changes the files until the end of the test.
func (g gap) apply(t *testing.T) {
	for _, name := range append([]string{"myelin.yaml"}, g.remove...) {
		if err := os.Rename(name, name+".saved"); err != nil {
			t.Errorf("got %v, want that the file exists", err)
			continue
		}
		t.Cleanup(func() { must(os.Rename(name+".saved", name)) })
	}
	if g.file != "" {
		must(os.WriteFile("myelin.yaml", []byte(g.file), 0o600))
	}
}

func (g gap) start(t *testing.T) {
	g.apply(t)
	args := g.args
	if args == nil {
		args = []string{"--config", "myelin.yaml"}
	}
	url, log, stop := serveHere(t, args...)
	stop()
	if url != "" || !strings.Contains(log, g.cause) {
		t.Fatalf("got a listener on %q and this log, want a refusal with %q:\n%s", url, g.cause, log)
	}
	if g.remove != nil && g.risk != "" { // the check must say beforehand what the start refuses
		must(os.WriteFile("open.yaml", []byte(onLoopback), 0o600))
		_, _, notes := tryCommand(t, strings.NewReader(""), "config", "check", "--config", "open.yaml")
		if !strings.Contains(notes, g.cause) {
			t.Errorf("config check says %q, want %q", notes, g.cause)
		}
	}
	if g.risk == "" {
		return
	}
	url, log, stop = serveHere(t, append(slices.Clone(args), g.risk)...)
	defer stop()
	if url == "" {
		t.Fatalf("the broker does not start with %s:\n%s", g.risk, log)
	}
	if got := strangerReads(t, url); got != "4711" {
		t.Errorf("with %s, a stranger reads %q, want the door code", g.risk, got)
	}
}

// serveHere runs `myelin serve` in the working directory. It returns the first listener's URL, or "" if the command has
// ended instead, and the log until then.
func serveHere(t *testing.T, args ...string) (url, log string, stop func()) {
	var out logged
	ended := make(chan struct{})
	stop = background.Start(t.Context(), func(ctx context.Context) {
		defer close(ended)
		args := slices.Concat([]string{"serve", "--http-listen", "off", "--durability", "async"}, args)
		cli.Run(ctx, cli.Process{Args: args, Env: []string{"GOGC=400"}, Stdout: &out, Stderr: &out, Parts: parts.All()})
	})
	listening := regexp.MustCompile(`msg=listening url=(\S+)`)
	for {
		text, grown := out.watch()
		if m := listening.FindStringSubmatch(text); m != nil {
			return m[1], text, stop
		}
		select {
		case <-ended:
			return "", out.String(), stop
		case <-grown:
		}
	}
}

// strangerReads returns the door code that a client without credentials gets, or "" if it is refused.
func strangerReads(t *testing.T, url string) string {
	c, err := dialPatiently(t.Context(), url, client.Options{NoReconnect: true})
	if err != nil {
		return ""
	}
	defer c.Close()
	arrived := make(chan string, 1)
	receive := func(m *client.Received) { arrived <- string(m.Payload) }
	if _, err := c.Subscribe(t.Context(), receive, client.Subscription{Filter: "door/code"}); err != nil {
		return ""
	}
	return wait.Receive(t, "the door code", arrived)
}

// TestChosenAccess checks the configurations in which the user has said who may connect from other machines.
func TestChosenAccess(t *testing.T) {
	t.Chdir(t.TempDir())
	ca := pki.New(".", "ca")
	leaf := ca.Server("localhost")
	must(os.WriteFile("mosquitto.conf", []byte("listener 1883\nallow_anonymous true\n"), 0o600))
	imported := command(t, "config", "import", "mosquitto.conf")
	for name, text := range map[string]string{
		"every client":      onNetwork + "allow_unauthenticated: true\n",
		"anonymous clients": "listeners: [{url: 'tcp://:0', authentication: [anonymous]}]\n",
		"some addresses":    onNetwork + "access: {allow: [10.8.0.0/24]}\n",
		"client certificates": "listeners: ['tls://:0']\n" +
			fmt.Sprintf("tls: {cert: %s, key: %s, client_ca: ca.crt, client_certs: required}\n", leaf.Cert, leaf.Key),
		"an import":         imported,
		"an earlier import": "# Created by `myelin config import` from mosquitto.conf.\n" + onNetwork,
	} {
		must(os.WriteFile("chosen.yaml", []byte(text), 0o600))
		if code, _, notes := tryCommand(t, nil, "config", "check", "chosen.yaml"); code != 0 {
			t.Errorf("%s: got %q, want a valid configuration", name, notes)
		}
	}
	must(os.WriteFile("lost.yaml", []byte(strings.Replace(imported, "allow_unauthenticated", "# ", 1)), 0o600))
	if code, out, _ := tryCommand(t, nil, "config", "check", "lost.yaml"); code == 0 {
		t.Errorf("an import without allow_unauthenticated: got %q, want a refusal", out)
	}
}
