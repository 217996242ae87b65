package interop

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/letsencrypt/challtestsrv"

	"github.com/myelin-mqtt/myelin/test/pki"
	"github.com/myelin-mqtt/myelin/test/port"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// authority is Pebble, Let's Encrypt's server for tests, with a DNS in which every name is this machine.
type authority struct {
	dir       string
	directory string // URL
	roots     string // URL of the certificate that it signs with
	ca        *pki.Authority
}

// startPebble starts an authority that validates domains at the two addresses.
func startPebble(t *testing.T, tlsAddr, httpAddr string) *authority {
	t.Helper()
	a := &authority{dir: t.TempDir()}
	a.ca = pki.New(a.dir, "ca")
	server := a.ca.Server("localhost", "127.0.0.1")
	var free [3]string
	for i := range free {
		var err error
		if free[i], err = port.Free(); err != nil {
			t.Fatal(err)
		}
	}
	a.directory = "https://" + free[0] + "/dir"
	a.roots = "https://" + free[1] + "/roots/0"
	dns, err := challtestsrv.New(challtestsrv.Config{DNSAddrs: []string{free[2]}, Log: log.New(io.Discard, "", 0)})
	if err != nil {
		t.Fatal(err)
	}
	dns.SetDefaultDNSIPv4("127.0.0.1")
	dns.SetDefaultDNSIPv6("")
	go dns.Run()
	t.Cleanup(dns.Shutdown)

	number := func(addr string) int {
		_, p, _ := net.SplitHostPort(addr)
		n, _ := strconv.Atoi(p)
		return n
	}
	conf, err := json.Marshal(map[string]any{"pebble": map[string]any{
		"listenAddress": free[0], "managementListenAddress": free[1], "certificate": server.Cert, "privateKey": server.Key,
		"tlsPort": number(tlsAddr), "httpPort": number(httpAddr), "retryAfter": map[string]int{"authz": 1, "order": 1},
		"profiles": map[string]any{"default": map[string]any{"description": "x", "validityPeriod": 7776000}},
	}})
	if err == nil {
		err = os.WriteFile(filepath.Join(a.dir, "pebble.json"), conf, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	program := filepath.Join(a.dir, "pebble")
	if out, err := exec.Command("go", "build", "-ldflags=-s -w", "-o", program, "github.com/letsencrypt/pebble/v2/cmd/pebble").
		CombinedOutput(); err != nil {
		t.Fatalf("build pebble: %v: %s", err, out)
	}
	said := new(logBuffer)
	c := exec.Command(program, "-config", filepath.Join(a.dir, "pebble.json"), "-dnsserver", free[2])
	c.Env = append(os.Environ(), "PEBBLE_VA_NOSLEEP=1", "PEBBLE_WFE_NONCEREJECT=0")
	c.Stdout = said
	c.Stderr = said
	c.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = c.Process.Kill()
		_ = c.Wait()
		if t.Failed() {
			t.Logf("pebble said:\n%s", said)
		}
	})
	if err := (&broker{}).accepts(free[0]); err != nil {
		t.Fatal(err)
	}
	return a
}

// root is the authority that a client has to trust.
func (a *authority) root(t *testing.T) *x509.CertPool {
	t.Helper()
	c := http.Client{
		Timeout: wait.Patience, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: pki.Pool(a.ca)}, DisableKeepAlives: true},
	}
	r, err := c.Get(a.roots)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	text, err := io.ReadAll(r.Body)
	pool := x509.NewCertPool()
	if err != nil || !pool.AppendCertsFromPEM(text) {
		t.Fatalf("no certificate at %s: %v: %s", a.roots, err, text)
	}
	return pool
}

// TestACME obtains a certificate through the TLS listener or an HTTP port, and checks that it survives a restart. A
// client that poses as the authority gets no access.
func TestACME(t *testing.T) {
	if os.Getenv("MYELIN_TCP") != "" {
		t.Skip("a broker that runs already has certificates of its own")
	}
	t.Parallel()
	var addrs [3]string
	for i := range addrs {
		var err error
		if addrs[i], err = port.Free(); err != nil {
			t.Fatal(err)
		}
	}
	a := startPebble(t, addrs[0], addrs[2])
	var known *x509.CertPool
	for i, x := range []struct{ driver, domain, http string }{{"reactor", "alpn.example", ""}, {"goroutine", "http.example", addrs[2]}} {
		s := &secure{broker: &broker{name: x.driver}, t: t, dir: t.TempDir()}
		conf := s.write("myelin.yaml", fmt.Sprintf("durability: memory\nio: %s\nlisteners: ['tls://%s']\n"+
			"acme: {domains: %s, directory: '%s', directory_ca: %s, http: '%s'}\n",
			x.driver, addrs[i], x.domain, a.directory, a.ca.File, x.http))
		var first string
		for _, run := range []string{"made", "kept"} {
			if err := s.serve(addrs[i:i+1], "--config", conf); err != nil {
				t.Fatalf("%v\n%s", err, s.log)
			}
			if run == "made" {
				s.logs(`msg="certificate issued" domain=`+x.domain, 1)
			}
			if known == nil {
				known = a.root(t)
			}
			c, err := tls.DialWithDialer(&net.Dialer{Timeout: wait.Patience}, "tcp", addrs[i], &tls.Config{ServerName: x.domain, RootCAs: known})
			if err != nil {
				t.Fatalf("%s, %s: %v\n%s", x.domain, run, err, s.log)
			}
			serial := c.ConnectionState().PeerCertificates[0].SerialNumber.String()
			_ = c.Close()
			if first == "" {
				first = serial
			} else if serial != first {
				t.Errorf("%s: another certificate after a restart", x.domain)
			}
			c, err = tls.DialWithDialer(&net.Dialer{Timeout: wait.Patience}, "tcp", addrs[i],
				&tls.Config{ServerName: x.domain, InsecureSkipVerify: true, NextProtos: []string{"acme-tls/1"}})
			if err == nil {
				_ = c.SetDeadline(time.Now().Add(wait.Patience))
				_, _ = io.WriteString(c, hello)
				if answer, _ := io.ReadAll(c); strings.Contains(string(answer), welcome) {
					t.Errorf("%s: who says it is the authority is let in", x.domain)
				}
				_ = c.Close()
			}
			if err := s.stop(); err != nil {
				t.Errorf("%s: %v\n%s", x.domain, err, s.log)
			}
		}
	}
}

// TestACMEChangeOfCA checks that the old certificate serves while a new CA fails, that the log has that CA's reason,
// and that a CA that works replaces the certificate.
func TestACMEChangeOfCA(t *testing.T) {
	if os.Getenv("MYELIN_TCP") != "" {
		t.Skip("a broker that runs already has certificates of its own")
	}
	t.Parallel()
	const domain = "moved.example"
	reachable, errFirst := port.Free()
	unreachable, errSecond := port.Free()
	if err := errors.Join(errFirst, errSecond); err != nil {
		t.Fatal(err)
	}
	staging := startPebble(t, reachable, reachable)
	production := startPebble(t, reachable, reachable)
	cache := t.TempDir()
	for _, step := range []struct {
		configured, issuer *authority
		addr, log          string
	}{
		{staging, staging, reachable, `msg="certificate issued"`},
		{production, staging, unreachable, `reason="tls-alpn-01: urn:ietf:params:acme:error:unauthorized: Failed to connect`},
		{production, production, reachable, `msg="certificate issued"`},
	} {
		s := &secure{broker: &broker{name: "acme"}, t: t, dir: t.TempDir()}
		conf := s.write("myelin.yaml", fmt.Sprintf("durability: memory\nlisteners: ['tls://%s']\n"+
			"acme: {domains: %s, directory: '%s', directory_ca: %s, cache: %s}\n",
			step.addr, domain, step.configured.directory, step.configured.ca.File, cache))
		if err := s.serve([]string{step.addr}, "--config", conf); err != nil {
			t.Fatalf("%v\n%s", err, s.log)
		}
		s.logs(step.log, 1)
		trust := &tls.Config{ServerName: domain, RootCAs: step.issuer.root(t)}
		c, err := tls.DialWithDialer(&net.Dialer{Timeout: wait.Patience}, "tcp", step.addr, trust)
		if err == nil {
			_ = c.Close()
		}
		if err := errors.Join(err, s.stop()); err != nil {
			t.Fatalf("after %s: %v\n%s", step.log, err, s.log)
		}
	}
}
