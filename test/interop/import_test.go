package interop

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/test/pki"
	"github.com/myelin-mqtt/myelin/test/port"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// importCase is a configuration of Mosquitto that is imported.
type importCase struct {
	name string
	conf string // mosquitto.conf
	// files are additional files in its folder, by name. newHome lists the standard ones.
	files map[string]string
	// doors are the listeners to try, such as "1883 tcp6:1883 tls:8883"; empty: 1883.
	doors string
	crowd int // how many connections to try at a time
	// in lists the clients that each listener of Mosquitto accepts, such as "everybody; ada bob".
	in string
	// noted is a part of the notes that say why Myelin allows less. Empty: it allows the same.
	noted string
}

// TestImport runs Mosquitto with a configuration, and our broker with what `myelin config import` makes of it. Both are
// asked the same questions. Myelin must never allow more; where it allows less, a note must say so.
func TestImport(t *testing.T) {
	bin, err := filepath.Abs(binary(t))
	if err != nil {
		t.Fatal(err)
	}
	seen := map[string]bool{}
	for _, x := range slices.Concat(importedLines(), importedListeners(), importedTLS(), importedRules()) {
		if seen[x.name] {
			t.Errorf("two cases are called %q", x.name)
		}
		seen[x.name] = true
		t.Run(x.name, func(t *testing.T) {
			t.Parallel()
			x.compare(t, bin)
		})
	}
}

func (x importCase) compare(t *testing.T, bin string) {
	h := newHome(t, x)
	var theirs, ours facts
	inSandbox(t, func() (err error) {
		theirs, err = h.census(x, h.mosquitto())
		return err
	})
	if got := theirs.guests(x.targets()); got != x.in {
		t.Errorf("Mosquitto lets in %q, and the case says %q", got, x.in)
	}
	notes, err := exec.Command(bin, "config", "import", filepath.Join(h.dir, "mosquitto.conf"), "-o",
		filepath.Join(h.dir, "myelin.yaml")).CombinedOutput()
	if exists(filepath.Join(h.dir, "myelin.yaml")) {
		inSandbox(t, func() (err error) {
			ours, err = h.census(x, exec.Command(bin, "serve", "--config", "myelin.yaml",
				"--authentication-slow-down", "0", "--http-listen", "off", "--durability", "memory", "--monitor-self=false"))
			return err
		})
	} else if err == nil {
		t.Error("the import succeeds and writes nothing")
	}
	more := ours.without(theirs)
	less := theirs.without(ours)
	switch {
	case len(more) > 0:
		t.Errorf("Myelin allows more:\n%s", more)
	case len(less) > 0 && x.noted == "":
		t.Errorf("Myelin allows less, without a note:\n%s", less)
	case !strings.Contains(string(notes), x.noted):
		t.Errorf("no note has %q", x.noted)
	}
	if t.Failed() {
		yaml, _ := os.ReadFile(filepath.Join(h.dir, "myelin.yaml"))
		t.Logf("notes (%v):\n%s\nmyelin.yaml:\n%s\nlogs:\n%s", err, notes, yaml, h.log)
	}
}

// String lists the first facts.
func (f facts) String() string {
	all := slices.Sorted(maps.Keys(f))
	if n := len(all); n > 12 {
		all = append(all[:12], fmt.Sprintf("and %d more", n-12))
	}
	return "  " + strings.Join(all, "\n  ")
}

// guests lists the accepted clients by listener. Without TLS, "everybody" means the six clients without a certificate.
func (f facts) guests(doors []dial.Target) string {
	var all []string
	for _, d := range doors {
		var in []string
		most := 0
		for _, who := range people() {
			if who.certificate && !encrypted(d) {
				continue
			}
			most++
			if f[nameOf(who, d)+" gets in"] {
				in = append(in, who.name)
			}
		}
		switch len(in) {
		case 0:
			in = []string{"nobody"}
		case most:
			in = []string{"everybody"}
		}
		all = append(all, strings.Join(in, " "))
	}
	return strings.Join(all, "; ")
}

// home is a folder with a configuration of Mosquitto.
type home struct {
	dir  string
	keys *keys
	log  *logBuffer
}

// keys are the certificates of all cases.
type keys struct {
	dir   string
	roots *x509.CertPool
	card  tls.Certificate
}

// certificates makes them once: the authority `ca`, with the certificates of the server and of a client called device,
// and `sub` under it, whose server certificate `alone.crt` comes without its authority's.
var certificates = sync.OnceValue(func() *keys {
	dir, err := os.MkdirTemp("", "interop-keys")
	if err != nil {
		panic(err)
	}
	ca := pki.New(dir, "ca")
	ca.Server("server", "127.0.0.1")
	sub := ca.Sub("sub")
	short := sub.Server("alone", "127.0.0.1")
	text, err := os.ReadFile(short.Cert)
	if err == nil {
		first, _, _ := strings.Cut(string(text), "-----END CERTIFICATE-----\n")
		err = os.WriteFile(short.Cert, []byte(first+"-----END CERTIFICATE-----\n"), 0o644)
	}
	if err != nil {
		panic(err)
	}
	card := ca.Client("device")
	ca.Revoke("revoked.crl", time.Now().Add(time.Hour), card.X509)
	pki.New(dir, "stranger")
	return &keys{dir: dir, roots: pki.Pool(ca), card: card.TLS}
})

// newHome makes the folder of a case. Beside its own files it has certificates, a password file `users` with ada and
// bob, and the access rules `rules`.
func newHome(t *testing.T, x importCase) *home {
	t.Helper()
	h := &home{dir: t.TempDir(), keys: certificates(), log: new(logBuffer)}
	if err := os.CopyFS(h.dir, os.DirFS(h.keys.dir)); err != nil {
		t.Fatal(err)
	}
	for i, name := range []string{"ada", "bob"} {
		args := []string{"-b", filepath.Join(h.dir, "users"), name, "secret"}
		if i == 0 {
			args = append([]string{"-c"}, args...)
		}
		if out, err := exec.Command("mosquitto_passwd", args...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	files := map[string]string{"mosquitto.conf": x.conf, "rules": "topic read open\nuser ada\ntopic readwrite ada/#\ntopic open\n"}
	maps.Copy(files, x.files)
	for name, text := range files {
		name = filepath.Join(h.dir, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return h
}

// mosquitto returns the command that starts Mosquitto. As root, Mosquitto would drop the privileges that it needs for
// the test's files.
func (h *home) mosquitto() *exec.Cmd {
	path, err := exec.LookPath("mosquitto")
	if err != nil {
		path = "/usr/sbin/mosquitto" // which may not be in PATH
	}
	name := "mosquitto.conf"
	if os.Getuid() == 0 {
		text, err := os.ReadFile(filepath.Join(h.dir, name))
		if err == nil {
			name = "mosquitto.root"
			err = os.WriteFile(filepath.Join(h.dir, name), append(text, "\nuser root\n"...), 0o600)
		}
		if err != nil {
			return &exec.Cmd{Err: err}
		}
	}
	return exec.Command(path, "-c", name)
}

// census starts a broker and asks it. A broker that does not start allows nothing.
func (h *home) census(x importCase, cmd *exec.Cmd) (facts, error) {
	b := &broker{cmd: cmd, log: h.log, done: make(chan error, 1)}
	cmd.Dir = h.dir
	cmd.Stdout = h.log
	cmd.Stderr = h.log
	cmd.Env = slices.DeleteFunc(os.Environ(), func(kv string) bool { return strings.HasPrefix(kv, "MYELIN_") })
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	go func() { b.done <- cmd.Wait() }()
	c := census{roots: h.keys.roots, card: h.keys.card, crowd: x.crowd, doors: x.targets()}
	if !b.opens(c.doors) {
		return facts{}, nil
	}
	f, err := c.take()
	if e := b.stop(); e != nil && err == nil && len(f) > 0 { // it ends by itself where it cannot open all listeners
		err = fmt.Errorf("stop %s: %w", filepath.Base(cmd.Path), e)
	}
	return f, err
}

// targets are the listeners to try.
func (x importCase) targets() []dial.Target {
	if x.doors == "" {
		x.doors = "1883"
	}
	var all []dial.Target
	for _, door := range strings.Fields(x.doors) {
		scheme, port, ok := strings.Cut(door, ":")
		if !ok {
			scheme = "tcp"
			port = door
		}
		port, path, _ := strings.Cut(port, "/")
		d := dial.Target{Scheme: scheme, Host: "127.0.0.1", Port: port, Path: "/" + path}
		if scheme == "tcp6" {
			d.Scheme = "tcp"
			d.Host = "::1"
		}
		all = append(all, d)
	}
	return all
}

// opens waits until the broker answers on one of the listeners, and reports whether it does.
func (b *broker) opens(doors []dial.Target) bool {
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	late := time.After(wait.Patience)
	for {
		for _, d := range doors {
			if answers(d.Address()) {
				return true
			}
		}
		select {
		case <-b.done:
			return false
		case <-late:
			_ = b.stop()
			return false
		case <-tick.C:
		}
	}
}

// TestImportDebian checks that the files of Debian's package can be imported unchanged.
func TestImportDebian(t *testing.T) {
	bin := binary(t)
	for _, name := range []string{"/etc/mosquitto/mosquitto.conf", "/usr/share/doc/mosquitto/examples/mosquitto.conf"} {
		if !exists(name) {
			t.Logf("%s is not there", name)
			continue
		}
		yaml := filepath.Join(t.TempDir(), "myelin.yaml")
		if out, err := exec.Command(bin, "config", "import", name, "-o", yaml).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", name, err, out)
		}
		addr, err := port.Free()
		if err != nil {
			t.Fatal(err)
		}
		b := &broker{}
		if err := b.serve([]string{addr}, "--config", yaml, "--data", t.TempDir(), "--log-file", "",
			"--listen", "tcp://"+addr); err != nil {
			t.Fatalf("%s: %v: %s", name, err, b.log)
		}
		if err := b.stop(); err != nil {
			t.Error(err)
		}
	}
}
