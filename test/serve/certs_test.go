package serve

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/pki"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// logged is the standard error of a server in the test's process.
type logged struct {
	mu    sync.Mutex
	b     strings.Builder
	grown chan struct{} // nil unless a test waits
}

func (l *logged) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.grown != nil {
		close(l.grown)
		l.grown = nil
	}
	return l.b.Write(p)
}

// watch returns the log, and a channel that the next Write closes.
func (l *logged) watch() (text string, grown <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.grown == nil {
		l.grown = make(chan struct{})
	}
	return l.b.String(), l.grown
}

func (l *logged) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

// await waits for a line of the log, and returns what its first group matches.
func (l *logged) await(t *testing.T, pattern string) string {
	t.Helper()
	return l.awaitAfter(t, 0, pattern)
}

// awaitAfter is like await, but skips the first bytes of the log.
func (l *logged) awaitAfter(t *testing.T, after int, pattern string) string {
	t.Helper()
	re := regexp.MustCompile(pattern)
	for deadline, late := time.After(wait.Patience), false; ; {
		text, grown := l.watch()
		if m := re.FindStringSubmatch(text[after:]); m != nil {
			return m[len(m)-1]
		}
		if late {
			t.Fatalf("no %s in the log:\n%s", pattern, l)
		}
		select {
		case <-grown:
		case <-deadline:
			late = true
		}
	}
}

// TestServeTLS checks that a certificate identifies its client, that clients without one are refused, and that
// connections survive a new server certificate.
func TestServeTLS(t *testing.T) {
	t.Parallel()
	for _, io := range []string{"auto", "goroutine"} {
		t.Run(io, func(t *testing.T) {
			t.Parallel()
			serveTLS(t, io)
		})
	}
}

func serveTLS(t *testing.T, io string) {
	dir := t.TempDir()
	ca := pki.New(dir, "ca")
	other := pki.New(dir, "other")
	server := ca.Server("localhost", "127.0.0.1")
	file := filepath.Join(dir, "myelin.yaml")
	text := "durability: memory\nio: " + io + "\ntls:\n  cert: [" + server.Cert + "]\n  key: [" +
		server.Key + "]\n  client_ca: " + ca.File +
		"\n  client_certs: required\n  username_from: cn\n  reload: 1s\nlisteners:\n  - url: tls://127.0.0.1:0\n" +
		"  - url: wss://127.0.0.1:0/mqtt\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	stop, end := context.WithCancel(ctx)
	var log logged
	code := make(chan error, 1)
	go func() {
		code <- run(stop, &log, nil, "--config", file)
	}()
	defer func() {
		end()
		if err := <-code; err != nil {
			t.Errorf("the daemon ended with %v:\n%s", err, &log)
		}
	}()
	urls := []string{log.await(t, `url=(tls://[0-9.:]+)`), log.await(t, `url=(wss://[0-9.:]+/mqtt)`)}
	dial := func(url string, f client.TLSFiles) (*client.Client, error) {
		conf, err := client.LoadTLS(f)
		if err != nil {
			t.Fatal(err)
		}
		return dialPatiently(ctx, url, client.Options{TLS: conf, NoReconnect: true})
	}
	anna := ca.Client("anna")
	eve := other.Client("eve")
	var standing []*client.Client
	for _, url := range urls {
		for _, bad := range []client.TLSFiles{
			{CAs: []string{ca.File}}, // no certificate
			{CAs: []string{ca.File}, Cert: eve.Cert, Key: eve.Key},
			{CAs: []string{other.File}, Cert: anna.Cert, Key: anna.Key}, // does not trust the server
		} {
			if c, err := dial(url, bad); err == nil {
				c.Close()
				t.Errorf("%s: %+v is let in", url, bad)
			}
		}
		c, err := dial(url, client.TLSFiles{CAs: []string{ca.File}, Cert: anna.Cert, Key: anna.Key})
		if err != nil {
			t.Fatalf("%s: %v\n%s", url, err, &log)
		}
		defer c.Close()
		standing = append(standing, c)
	}
	got := make(chan string, 10)
	if _, err := standing[1].Subscribe(ctx, func(m *client.Received) { got <- string(m.Payload) }, client.Filter("a", 1)); err != nil {
		t.Fatal(err)
	}
	say := func(payload string) {
		t.Helper()
		if _, err := standing[0].Publish(ctx, &client.Message{Topic: "a", Payload: []byte(payload), QoS: packet.QoS(1)}); err != nil {
			t.Fatal(err)
		}
		if m := <-got; m != payload {
			t.Errorf("got %q, want %q", m, payload)
		}
	}
	say("before")
	say(strings.Repeat("x", 300_000))

	fresh := ca.Server("localhost", "127.0.0.1") // in the same files
	wait.Until(t, "the new certificate", func() bool {
		c, err := dial(urls[0], client.TLSFiles{CAs: []string{ca.File}, Cert: anna.Cert, Key: anna.Key})
		if err != nil {
			t.Fatalf("%v\n%s", err, &log)
		}
		defer c.Close()
		s, _ := c.Session()
		return s.TLS != nil && s.TLS.PeerCertificates[0].SerialNumber.Cmp(fresh.X509.SerialNumber) == 0
	})
	say("after")

	stranger, err := os.ReadFile(other.File) // another authority is trusted now
	if err == nil {
		err = os.WriteFile(ca.File, stranger, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	for i, c := range standing {
		select {
		case <-c.Done():
		case <-ctx.Done():
			t.Fatalf("a client of an authority that is none any more stays\n%s", &log)
		}
		if err := c.Err(); err == nil || !strings.Contains(err.Error(), "0x87") {
			t.Errorf("%s: it is told %v", urls[i], err)
		}
	}
}
