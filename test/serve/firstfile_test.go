package serve

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/internal/server/daemon"
	"github.com/myelin-mqtt/myelin/internal/server/part"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/parts"
)

// writeFirstFile writes the generated configuration with free ports on loopback, and returns its name.
func writeFirstFile(t *testing.T) string {
	t.Helper()
	text, err := config.First{Key: "ecdsa"}.Text(part.Settings(parts.All())...)
	if err != nil {
		t.Fatal(err)
	}
	text = regexp.MustCompile(`(//|listen: "):\d+`).ReplaceAllString(text, "${1}127.0.0.1:0")
	file := filepath.Join(t.TempDir(), "myelin.yaml")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func TestFirstFileFitsASmallMachine(t *testing.T) {
	c, faults := loadConfig(writeFirstFile(t), nil, []config.Flag{{Name: "limits-memory", Value: "64MiB"}})
	if got := append(faults, daemon.Warnings(c, parts.All())...); len(got) > 0 {
		t.Errorf("got faults and warnings %v, want none", got)
	}
}

// TestFirstFileHasRoomForAHome holds the limits against what devices and applications need.
func TestFirstFileHasRoomForAHome(t *testing.T) {
	c, faults := loadConfig(writeFirstFile(t), nil, nil)
	if len(faults) > 0 {
		t.Fatalf("got faults %v, want none", faults)
	}
	keys := config.Keys(c.Source.Parts...)
	for _, x := range []struct {
		key   string
		least int64
		who   string
	}{
		{"limits.max_keep_alive", int64(time.Hour), "a phone with OwnTracks"},
		{"limits.max_session_expiry", int64(60 * 24 * time.Hour), "a device that is off during a long journey"},
		{"limits.max_subscriptions", 30_000, "Home Assistant with 10,000 entities"},
		{"limits.max_topic_levels", 32, "a gateway that makes topics of a tree of objects"},
		{"limits.max_packet_size", 8 << 20, "the list of devices of zigbee2mqtt"},
		{"quotas.client_messages_in", 4000, "zigbee2mqtt, which announces 300 devices at its start"},
		{"quotas.client_bytes_in", 10 << 20, "Frigate with full pictures of several cameras"},
		{"access.max_connecting_per_address", 300, "devices behind a proxy, after a restart"},
		{"access.rate_per_address", 500, "a script that connects for each message"},
	} {
		i := slices.IndexFunc(keys, func(k config.Key) bool { return k.Name == x.key })
		if i < 0 {
			t.Fatalf("there is no setting %s", x.key)
		}
		if n := keys[i].Number(&c); n != 0 && n < x.least {
			t.Errorf("%s: %s is too little for %s", x.key, keys[i].Format(&c), x.who)
		}
	}
}

// firstBroker is a server with the generated configuration.
type firstBroker struct {
	ctx   context.Context
	data  string
	log   *logged
	trust *tls.Config // has its authority
}

// startFirstFile runs such a server until the end of the test.
func startFirstFile(t *testing.T) firstBroker {
	t.Helper()
	file := writeFirstFile(t)
	ctx, stop := context.WithTimeout(t.Context(), 5*time.Minute)
	b := firstBroker{ctx, filepath.Join(filepath.Dir(file), "data"), new(logged), &tls.Config{RootCAs: x509.NewCertPool()}}
	ended := make(chan error, 1)
	go func() { ended <- runAs(ctx, process(b.log, nil, nil), "--config", file, "--data", b.data) }()
	t.Cleanup(func() {
		stop()
		if err := <-ended; err != nil {
			t.Errorf("the daemon ended with %v:\n%s", err, b.log)
		}
	})
	b.log.await(t, `msg=listening`)
	var authority api.Authority
	must(api.Local(b.data).Call(ctx, operation("authority"), nil, &authority))
	b.trust.RootCAs.AppendCertsFromPEM([]byte(authority.CA))
	return b
}

// TestFirstFileServesWebSocket connects as web pages and apps do, which differ in their paths.
func TestFirstFileServesWebSocket(t *testing.T) {
	t.Parallel()
	b := startFirstFile(t)
	ctx, url := b.ctx, b.log.await(t, `msg=listening url=(wss://[0-9.:]+)`)
	var phone struct{ Password string }
	must(api.Local(b.data).Call(ctx, operation("user-add"), values{"user": "phone"}, &phone))
	o := client.Options{Version: packet.V311, NoReconnect: true, TLS: b.trust}
	if c, err := dialPatiently(ctx, url+"/mqtt", o); err == nil {
		c.Close()
		t.Error("a client without a password gets in")
	}
	o.Username = "phone"
	o.Password = []byte(phone.Password)
	for _, path := range []string{"/mqtt", "/"} {
		c, err := dialPatiently(ctx, url+path, o)
		if err != nil {
			t.Fatalf("%s: %v", path, err)
		}
		c.Close()
	}
}

func TestAQuietStartEndsWithTheLink(t *testing.T) {
	t.Parallel()
	n := &testNode{t: t, dir: t.TempDir()}
	file := writeFirstFile(t)
	p := process(&n.log, nil, nil)
	p.LoginLink = &n.log
	p.Welcome = true
	p.QuietStart = true
	defer background.Start(t.Context(), func(ctx context.Context) {
		if err := runAs(ctx, p, "--config", file, "--data", n.dir); err != nil {
			t.Error(err)
		}
	})()
	n.log.await(t, "(#code=)")
	n.shows("probes", nil, "roundtrip")
	if got := n.log.String(); strings.Contains(got, "level=INFO") {
		t.Errorf("got %s, want no routine line", got)
	}
	n.shows("reload", nil, "{")
	n.log.await(t, "(level=INFO)")
}
