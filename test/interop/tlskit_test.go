package interop

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/test/pki"
	"github.com/myelin-mqtt/myelin/test/port"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// secure is a broker with a listener for each way to use certificates, and their authorities. A connected client may
// read and write open/#, and user/NAME with its own name.
type secure struct {
	*broker
	t         *testing.T
	dir       string
	ca        *pki.Authority
	listeners map[string]string // addresses by the kind of listener
}

// eachSecure runs f with a broker of its own for each driver.
func eachSecure(t *testing.T, f func(t *testing.T, s *secure)) {
	if os.Getenv("MYELIN_TCP") != "" {
		t.Skip("a broker that runs already has certificates of its own")
	}
	t.Parallel()
	for _, driver := range drivers() {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			f(t, startSecure(t, driver))
		})
	}
}

func startSecure(t *testing.T, driver string) *secure {
	s := &secure{broker: &broker{name: driver}, t: t, dir: t.TempDir(), listeners: map[string]string{}}
	s.ca = pki.New(s.dir, "ca")
	s.ca.Server("other.example")
	s.ca.Revoke("ca.crl", time.Now().Add(time.Hour), s.ca.Client("revoked").X509)
	pki.Join(filepath.Join(s.dir, "clients.crt"), s.ca.File)
	s.renew()
	s.write("acl", "pattern readwrite user/%u\npattern readwrite open/#\npattern read $SYS/#\n")
	conf := fmt.Sprintf("durability: memory\nio: %s\nsys: {interval: 1s}\nauthorization: {policy: acl, format: mosquitto}\n", driver) +
		"tls: {cert: [localhost.crt, other.example.crt], key: [localhost.key, other.example.key], ocsp: " +
		"[localhost.ocsp, ''], reload: 0s}\nlisteners:\n"
	const clients = "client_ca: clients.crt, crl: ca.crl, username_from: cn"
	var addrs []string
	for _, l := range []struct{ name, url, tls string }{
		{"plain", "tls://%s", ""}, {"wss", "wss://%s/mqtt", ""}, {"1.2", "tls://%s", "max_version: '1.2'"},
		{"1.3", "tls://%s", "min_version: '1.3'"},
		{"required", "tls://%s", "client_certs: required, " + clients}, {"optional", "tls://%s", "client_certs: optional, " + clients},
	} {
		addr, err := port.Free()
		if err != nil {
			t.Fatal(err)
		}
		s.listeners[l.name], addrs = addr, append(addrs, addr)
		conf += fmt.Sprintf("  - {url: '"+l.url+"', tls: {%s}}\n", addr, l.tls)
	}
	err := s.serve(addrs, "--config", s.write("myelin.yaml", conf))
	t.Cleanup(func() {
		if err := s.stop(); err != nil || t.Failed() {
			t.Errorf("the broker ended with %v; its log:\n%s", err, s.log)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func (s *secure) file(name string) string { return filepath.Join(s.dir, name) }

func (s *secure) write(name, text string) string {
	s.t.Helper()
	if err := os.WriteFile(s.file(name), []byte(text), 0o600); err != nil {
		s.t.Fatal(err)
	}
	return s.file(name)
}

// renew gives the server a new certificate, and writes its OCSP response with openssl.
func (s *secure) renew() *pki.Leaf {
	s.t.Helper()
	leaf := s.ca.Server("localhost", "127.0.0.1")
	key, err := x509.MarshalPKCS8PrivateKey(s.ca.Key)
	if err != nil {
		s.t.Fatal(err)
	}
	s.write("ca.key", string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})))
	s.write("index.txt", fmt.Sprintf("V\t%s\t\t%04X\tunknown\t/CN=localhost\n",
		leaf.X509.NotAfter.UTC().Format("060102150405Z"), leaf.X509.SerialNumber))
	for _, args := range [][]string{
		{"-issuer", "ca.crt", "-cert", "localhost.crt", "-reqout", "request"},
		{
			"-index", "index.txt", "-CA", "ca.crt", "-rsigner", "ca.crt", "-rkey", "ca.key", "-reqin",
			"request", "-respout", "localhost.ocsp", "-ndays", "1",
		},
	} {
		c := exec.Command("openssl", append([]string{"ocsp"}, args...)...)
		c.Dir = s.dir
		if out, err := c.CombinedOutput(); err != nil {
			s.t.Fatalf("openssl ocsp: %v: %s", err, out)
		}
	}
	return leaf
}

// reload sends SIGHUP, and waits until the broker has handled it.
func (s *secure) reload() {
	s.t.Helper()
	const done = `msg="configuration reloaded"`
	before := strings.Count(s.log.String(), done)
	if err := s.cmd.Process.Signal(syscall.SIGHUP); err != nil {
		s.t.Fatal(err)
	}
	s.logs(done, before+1)
}

// logs waits until the log contains a text n times.
func (s *secure) logs(text string, n int) {
	s.t.Helper()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for late := time.After(wait.Patience); strings.Count(s.log.String(), text) < n; {
		select {
		case <-tick.C:
		case <-late:
			s.t.Fatalf("%q is not %d times in the log", text, n)
		}
	}
}

// run runs a program in the folder of the certificates, and returns its output. It ignores the exit code, because
// s_client fails in many ways.
func (s *secure) run(stdin string, name string, args ...string) string {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), wait.Patience)
	defer cancel()
	c := exec.CommandContext(ctx, name, args...)
	c.Dir = s.dir
	c.Stdin = strings.NewReader(stdin)
	out, _ := c.CombinedOutput()
	if ctx.Err() != nil {
		s.t.Errorf("%s %q still runs after %v:\n%s", name, args, wait.Patience, out)
	}
	return string(out)
}

// The MQTT 3.1.1 packets that raw sends with openssl s_client, and their answers.
const (
	hello     = "\x10\x0d\x00\x04MQTT\x04\x02\x00\x3c\x00\x01x" // CONNECT
	askAnna   = "\x82\x0e\x00\x01\x00\x09user/anna\x00"         // SUBSCRIBE
	bye       = "\xe0\x00"
	welcome   = "\x20\x02\x00\x00"
	isAnna    = "\x90\x03\x00\x01\x00"
	isNotAnna = "\x90\x03\x00\x01\x80"
)

// raw connects to a listener with openssl s_client, requests a topic that only anna may use, and returns the output.
func (s *secure) raw(listener string, args ...string) string {
	s.t.Helper()
	return s.run(hello+askAnna+bye, "openssl", append([]string{
		"s_client", "-connect", s.listeners[listener], "-CAfile", "ca.crt", "-verify_return_error", "-ign_eof", "-nocommands",
	}, args...)...)
}
