package serve

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/access/auth"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/pki"
)

// reloading is a server whose configuration file a test changes.
type reloading struct {
	t       *testing.T
	ctx     context.Context
	dir     string
	tls     string // the section of the server's certificate
	url     string
	log     *logged
	signals chan os.Signal
	seen    int // bytes of the log before the last SIGHUP
}

// startReloading runs a server that accepts all clients, with a TLS listener beside the one that they use.
func startReloading(t *testing.T, more string) *reloading {
	t.Helper()
	if runtime.GOOS == "windows" {
		t.Skip("no signals")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	r := &reloading{t: t, ctx: ctx, dir: t.TempDir(), log: new(logged), signals: make(chan os.Signal, 1)}
	leaf := pki.New(r.dir, "ca").Server("localhost", "127.0.0.1")
	r.tls = fmt.Sprintf("tls: {cert: %s, key: %s}\n", leaf.Cert, leaf.Key)
	r.write("myelin.yaml", r.config(r.tls+more))
	stop, end := context.WithCancel(ctx)
	code := make(chan error, 1)
	go func() {
		code <- runAs(stop, process(r.log, nil, r.signals), "--config", r.path("myelin.yaml"), "--authentication-slow-down", "0")
	}()
	t.Cleanup(func() {
		end()
		if err := <-code; err != nil {
			t.Errorf("the daemon ended with %v:\n%s", err, r.log)
		}
		cancel()
	})
	r.url = r.log.await(t, `msg=listening url=(tcp://[0-9.:]+)`)
	r.log.await(t, `msg=listening url=(tls://[0-9.:]+)`)
	return r
}

// config returns a configuration file with these sections.
func (r *reloading) config(sections string) string {
	return "durability: memory\nhttp: {listen: off}\nlisteners: ['tcp://127.0.0.1:0', 'tls://127.0.0.1:0']\n" + sections
}

func (r *reloading) path(name string) string { return filepath.Join(r.dir, name) }

func (r *reloading) write(name, text string) {
	r.t.Helper()
	if err := os.WriteFile(r.path(name), []byte(text), 0o600); err != nil {
		r.t.Fatal(err)
	}
}

// users writes a password file with one user, whose password is secret.
func (r *reloading) users(name, user string) {
	r.t.Helper()
	if _, err := auth.Edit(r.path(name), []auth.Change{{User: user, Password: []byte("secret"), Hash: auth.SHA512}}); err != nil {
		r.t.Fatal(err)
	}
}

// hangUp sends SIGHUP and waits for a line about it.
func (r *reloading) hangUp(pattern string) string {
	r.t.Helper()
	r.seen = len(r.log.String())
	r.signals <- syscall.SIGHUP
	return r.log.awaitAfter(r.t, r.seen, pattern)
}

func (r *reloading) dial(user string) (*client.Client, error) {
	o := client.Options{NoReconnect: true}
	if user != "" {
		o.Username = user
		o.Password = []byte("secret")
	}
	return dialPatiently(r.ctx, r.url, o)
}

// lets checks who may connect, and whether topics may have four levels.
func (r *reloading) lets(what string, who map[string]bool, deep bool) {
	r.t.Helper()
	for user, want := range who {
		c, err := r.dial(user)
		if (err == nil) != want {
			r.t.Errorf("%s: %q is let in: %v; %v", what, user, err == nil, err)
		}
		if err != nil {
			continue
		}
		if _, err := c.Publish(r.ctx, &client.Message{Topic: "a/b/c/d", QoS: packet.QoS(1)}); (err == nil) != deep {
			r.t.Errorf("%s: a topic of four levels: %v", what, err)
		}
		c.Close()
	}
}

// TestReloadIsAtomic checks that a configuration with one error changes nothing, and applies completely once it is
// corrected.
func TestReloadIsAtomic(t *testing.T) {
	t.Parallel()
	const password = "authentication: {methods: [password_file], password_file: users}\n"
	for name, x := range map[string]struct {
		sections string            // beside the harmless changes
		files    map[string]string // with the fault; "dir": a folder in place of the file
		mended   map[string]string // the files that correct it; "users": a password file
		better   string            // sections in place of those with the fault
		fault    string            // in the log
	}{
		"password file missing": {sections: password, mended: map[string]string{"users": ""}, fault: "users: "},
		"password file unreadable": {
			sections: password, files: map[string]string{"users": "dir"}, mended: map[string]string{"users": ""}, fault: "users: ",
		},
		"password file empty": {
			sections: password, files: map[string]string{"users": "\n"}, mended: map[string]string{"users": ""}, fault: "users: ",
		},
		"not YAML":     {sections: password + "log: {level\n", better: password, fault: "not valid YAML"},
		"unknown key":  {sections: password + "colour: blue\n", better: password, fault: "colour"},
		"out of range": {sections: password + "queue: {max_messages: -5}\n", better: password, fault: "max_messages"},
		"quota": {
			sections: password + "quotas: {client_messages_in: plenty}\n", better: password, fault: "client_messages_in",
		},
		"quota of no role": {
			sections: password + "authorization: {policy: rules.yaml}\nquotas: {roles: {none: {client_messages_in: 5}}}\n",
			files:    map[string]string{"rules.yaml": "rules: [{allow: both, topics: '#'}]\n"},
			better:   password, fault: "quotas.roles.none",
		},
		"rules": {
			sections: password + "authorization: {policy: rules.yaml}\n",
			files:    map[string]string{"rules.yaml": "rules: [{topics: '#'}]\n"},
			mended:   map[string]string{"rules.yaml": "rules: [{allow: both, topics: '#'}]\n"}, fault: "rules.yaml:1: ",
		},
		"certificate": {
			sections: password + "tls: {cert: none.crt}\n", better: password + "CERTIFICATE", fault: "none.crt: ",
		},
		"keys of tokens": {
			sections: "authentication: {methods: [password_file, jwt], password_file: users}\njwt: {keys: none.key}\n",
			mended:   map[string]string{"none.key": "an-example-secret-of-more-than-32-bytes"}, fault: "none.key: ",
		},
		"token of the service": {
			sections: "authentication: {methods: [password_file, http], password_file: users}\n" +
				"auth_http: {url: 'http://127.0.0.1:1/', token_file: none.token}\n",
			mended: map[string]string{"none.token": "x"}, fault: "none.token: ",
		},
		"tokens of the API": {
			sections: password + "http: {listen: off, tokens: api.tokens}\n", files: map[string]string{"api.tokens": "ann:queen\n"},
			mended: map[string]string{"api.tokens": "# none\n"}, fault: "api.tokens:1: ",
		},
		"monitor": {
			sections: password + "monitor: {config: monitor.yaml}\n",
			files:    map[string]string{"monitor.yaml": "probes: [{name: x, target: 'nowhere://x'}]\n"},
			mended:   map[string]string{"monitor.yaml": "probes: [{name: x, target: 'unix://none.sock'}]\n"}, fault: "monitor.yaml:1: ",
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := startReloading(t, "")
			put := func(files map[string]string) {
				for name, text := range files {
					if err := os.RemoveAll(r.path(name)); err != nil {
						t.Fatal(err)
					}
					switch {
					case text == "dir":
						if err := os.Mkdir(r.path(name), 0o700); err != nil {
							t.Fatal(err)
						}
					case name == "users" && text == "":
						r.users(name, "ada")
					default:
						r.write(name, text)
					}
				}
			}
			compose := func(sections string) string {
				harmless := "log: {level: debug}\nlimits: {max_topic_levels: 2}\n"
				if !strings.Contains(sections, "tls: ") {
					harmless += r.tls
				}
				text := r.config(harmless + strings.ReplaceAll(sections, "CERTIFICATE", ""))
				if strings.Contains(sections, "http: {listen") {
					text = strings.Replace(text, "http: {listen: off}\n", "", 1)
				}
				return text
			}
			if !strings.HasPrefix(name, "password file") {
				r.users("users", "ada")
			}
			put(x.files)
			r.write("myelin.yaml", compose(x.sections))
			if line := r.hangUp(`(level=ERROR msg="configuration not reloaded".*)`); !strings.Contains(line, x.fault) {
				t.Errorf("no %s in %s", x.fault, line)
			}
			r.lets("with the fault", map[string]bool{"": true, "ada": true, "eve": true}, true)
			if text := r.log.String()[r.seen:]; strings.Contains(text, "level=DEBUG") {
				t.Errorf("another log level:\n%s", text)
			}
			put(x.mended)
			if x.better != "" {
				r.write("myelin.yaml", compose(x.better))
			}
			r.hangUp(`msg="configuration reloaded" changed=(.*log.level)`)
			r.lets("mended", map[string]bool{"": false, "ada": true, "eve": false}, false)
		})
	}
}

// TestReloadAsksForCertificates checks that a client without a certificate is disconnected when a reload requires one.
func TestReloadAsksForCertificates(t *testing.T) {
	t.Parallel()
	r := startReloading(t, "")
	conf, err := client.LoadTLS(client.TLSFiles{CAs: []string{r.path("ca.crt")}})
	if err != nil {
		t.Fatal(err)
	}
	c, err := dialPatiently(r.ctx, r.log.await(t, `msg=listening url=(tls://[0-9.:]+)`), client.Options{TLS: conf, NoReconnect: true})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	section := strings.TrimSuffix(r.tls, "}\n") + ", client_ca: " + r.path("ca.crt") + ", client_certs: required}\n"
	r.write("myelin.yaml", r.config(section))
	r.hangUp(`msg="configuration reloaded"`)
	select {
	case <-c.Done():
	case <-r.ctx.Done():
		t.Fatalf("it stays:\n%s", r.log)
	}
}
