package resolve

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

// mockAvahi answers one request for hub.local. If answer is empty, it calls hang instead, and keeps the connection.
func mockAvahi(t *testing.T, answer string, hang func()) avahi {
	name := filepath.Join(t.TempDir(), "s")
	l, err := net.Listen("unix", name)
	if err != nil {
		t.Skip("no Unix socket:", err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		c, err := l.Accept()
		if err != nil {
			return
		}
		defer c.Close()
		if line, _ := bufio.NewReader(c).ReadString('\n'); line != "RESOLVE-HOSTNAME-IPV4 hub.local\n" {
			return
		}
		fmt.Fprint(c, answer)
		if answer == "" {
			hang()
			_, _ = io.Copy(io.Discard, c)
		}
	}()
	return avahi(name)
}

func TestAvahi(t *testing.T) {
	const found = "+ 2 0 hub.local 192.0.2.2\n"
	for _, c := range []struct {
		name, answer string
		isFound      bool
	}{
		{"hub.local", found, true},
		{"hub.local", "-15 Timeout reached\n", false},
		{"hub.local", "+ 2 0 hub.local nowhere\n", false},
		{"hub.local", "+ 2 0 hub.local 192.0.2.2", false},
		{"hub.local", "", false},
		{"hub.local\nx.local", found, false},
	} {
		ctx, cancel := context.WithCancel(t.Context())
		ip, err := mockAvahi(t, c.answer, cancel).query(ctx, c.name)
		cancel()
		if (err == nil) != c.isFound || (ip == byMDNS) != c.isFound {
			t.Errorf("%q with %q: got %v and %v, want it found: %t", c.name, c.answer, ip, err, c.isFound)
		}
	}
}

func TestEitherQueryMayAnswer(t *testing.T) {
	answers := func(context.Context, string) (netip.Addr, error) {
		time.Sleep(time.Second)
		return byMDNS, nil
	}
	blocked := func(ctx context.Context, _ string) (netip.Addr, error) {
		<-ctx.Done()
		return netip.Addr{}, ErrNoAnswer
	}
	missing := func(context.Context, string) (netip.Addr, error) { return netip.Addr{}, errors.New("missing") }
	const found = "192.0.2.2 <nil> after 1s"
	for name, c := range map[string]struct {
		own, avahi queryFunc
		want       string
	}{
		"behind a firewall": {blocked, answers, found},
		"without multicast": {missing, answers, found},
		"without Avahi":     {answers, missing, found},
		"Avahi hangs":       {answers, blocked, found},
		"nobody answers":    {blocked, missing, "invalid IP " + ErrNoAnswer.Error() + " after 2.5s"},
	} {
		synctest.Test(t, func(t *testing.T) {
			begin := time.Now()
			ip, err := firstAnswer("hub.local", c.own, c.avahi)
			if got := fmt.Sprintf("%v %v after %v", ip, err, time.Since(begin)); got != c.want {
				t.Errorf("%s: got %s, want %s", name, got, c.want)
			}
		})
	}
}
