package client_test

import (
	"crypto/tls"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/client"
)

func TestWarnsOfMistakenOptions(t *testing.T) {
	f := func(servers string, o client.Options, want string) {
		t.Helper()
		var log strings.Builder
		o.Servers = strings.Fields(servers)
		o.Log = logTo(&log)
		c, err := client.New(o)
		if err != nil {
			t.Fatal(err)
		}
		c.Close()
		got := log.String()
		if !strings.Contains(got, want) || (want == "" && got != "") || strings.Contains(got, "secret") {
			t.Errorf("%s: logged %q, want %q", servers, got, want)
		}
	}
	secure := client.Options{TLS: new(tls.Config)}
	f("tcp://user:secret@localhost", secure, "does not use TLS")
	f("localhost:8883", secure, "does not use TLS")
	f("wss://localhost ws://localhost", secure, "server=ws://localhost")
	f("mqtts://localhost wss://localhost unix:///run/mqtt", secure, "")
	f("localhost", client.Options{KeepAlive: 30}, "option=KeepAlive value=30ns")
	f("localhost", client.Options{SessionExpiry: 3600}, "option=SessionExpiry")
	f("localhost", client.Options{SessionExpiry: 365 * 86400}, "option=SessionExpiry")
	f("localhost", client.Options{SessionExpiry: 0xFFFFFFFF}, "option=SessionExpiry")
	f("localhost", client.Options{ConnectTimeout: 10}, "option=ConnectTimeout")
	f("localhost", client.Options{AckTimeout: 5000}, "option=AckTimeout")
	f("localhost", client.Options{MinBackoff: 1}, "option=MinBackoff")
	f("localhost", client.Options{MaxBackoff: 60}, "option=MaxBackoff")
	f("localhost", client.Options{KeepAlive: -1, SessionExpiry: time.Second, MinBackoff: time.Millisecond}, "")
}

func TestWarnsOfIgnoredExpiry(t *testing.T) {
	for hasExpiry, want := range map[bool]int{false: 1, true: 0} {
		var log strings.Builder
		c, err := client.New(client.Options{Servers: []string{"localhost"}, Log: logTo(&log)})
		if err != nil {
			t.Fatal(err)
		}
		for range 2 {
			if err := c.PublishAsync(ctx(t), &client.Message{Topic: "a", QoS: 1, Expiry: 60, HasExpiry: hasExpiry}, nil); err != nil {
				t.Fatal(err)
			}
		}
		c.Close()
		if got := strings.Count(log.String(), "HasExpiry"); got != want {
			t.Errorf("HasExpiry %t: %d warnings, want %d", hasExpiry, got, want)
		}
	}
}
