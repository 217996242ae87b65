package probe

import (
	"context"
	"crypto/tls"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/pki"
)

// startHeater starts a device with its own client, which answers commands and publishes periodically.
func startHeater(t testing.TB, address string) *client.Client {
	t.Helper()
	c, err := client.New(client.Options{Servers: []string{address}, ClientID: "heater"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	if err := c.Connect(t.Context()); err != nil {
		t.Fatal(err)
	}
	return c
}

// TestKinds runs every kind against our broker, in each version and quality of service that it can have.
func TestKinds(t *testing.T) {
	address := startBroker(t, broker.Options{})
	heater := startHeater(t, address)
	if _, err := heater.Subscribe(t.Context(), func(m *client.Received) {
		answer := &client.Message{Topic: "heater/state", Payload: []byte(`{"temperature": 21.5}`), Correlation: m.Correlation}
		if m.ResponseTopic != "" {
			answer.Topic = m.ResponseTopic
		}
		_, _ = heater.Publish(context.Background(), answer)
	}, client.Subscription{Filter: "heater/get", QoS: 1}); err != nil {
		t.Fatal(err)
	}
	for _, version := range []string{"5.0", "3.1.1", "3.1"} {
		for _, c := range []Check{
			{Kind: "roundtrip", Assert: []string{"delivery < 30s", "granted_qos == 1"}},
			{Kind: "roundtrip", QoS: new(packet.QoS(0)), Size: 100_000, Assert: []string{"size == 100000"}},
			{Kind: "connect"},
			{Kind: "publish", QoS: new(packet.QoS(2))},
			{
				Kind: "request", Publish: "heater/get", Subscribe: "heater/state", Message: "temperature",
				Assert: []string{"payload.temperature > 15"},
			},
			{Kind: "qos", QoS: new(packet.QoS(0))},
			{Kind: "qos", Count: 500, Assert: []string{"lost == 0", "duplicated == 0"}},
			{Kind: "qos", QoS: new(packet.QoS(2)), Cut: true, Assert: []string{"duplicated == 0", "received == 100"}},
			{Kind: "qos", Cut: true},
			{Kind: "retained"},
			{Kind: "will"},
			{Kind: "session"},
			{Kind: "session", QoS: new(packet.QoS(2)), Count: 150},
			{Kind: "shared"},
		} {
			if version != "5.0" && c.Kind == "shared" {
				continue
			}
			c.Target = address
			c.Version = version
			if r := once(t, c); r.Class != OK || r.Message != "" {
				t.Errorf("%s, %s: got %v in %v: %q, want success without a message", version, c.Kind, r.Class, r.Phase, r.Message)
			}
		}
	}
}

// TestSubscribe waits for a device.
func TestSubscribe(t *testing.T) {
	address := startBroker(t, broker.Options{})
	heater := startHeater(t, address)
	if _, err := heater.Publish(t.Context(), &client.Message{
		Topic: "heater/state", Payload: []byte("20"), QoS: 1, Retain: true,
	}); err != nil {
		t.Fatal(err)
	}
	p := compile(t, Check{
		Kind: "subscribe", Target: address, Subscribe: "heater/#", Timeouts: map[Phase]time.Duration{Response: 30 * time.Second},
		Assert: []string{"payload == 21"},
	})
	done := make(chan Result)
	go func() { done <- p.Run(t.Context(), Occasion{}) }()
	for {
		select {
		case r := <-done:
			if r.Class != OK || r.SubscribeBytes != 2 || r.Values["payload"] != 21 {
				t.Errorf("got %+v, want success with the 2-byte payload 21", r)
			}
			return
		default:
			_, _ = heater.Publish(t.Context(), &client.Message{Topic: "heater/state", Payload: []byte("21")})
		}
	}
}

// TestTLS checks that certificates and a server's weak settings are reported.
func TestTLS(t *testing.T) {
	ca := pki.New(t.TempDir(), "home")
	sub := ca.SubUntil("attic", time.Now().Add(time.Hour)) // it expires before the server's certificate
	leaf := sub.Server("localhost", "127.0.0.1").TLS
	web := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		b, _ := io.ReadAll(q.Body)
		_, _ = w.Write(b)
	}))
	web.TLS = &tls.Config{Certificates: []tls.Certificate{leaf}, MinVersion: tls.VersionTLS10}
	web.StartTLS()
	t.Cleanup(web.Close)
	place := web.Listener.Addr().String()
	r := once(t, Check{
		Kind: "tls", Target: "mqtts://" + place, CA: []string{ca.File}, Assert: []string{"tls_version >= 1.2", "certificate_days >= 0"},
	})
	if r.Class != OK || !r.CertificateEnd.Equal(sub.Cert.NotAfter) || r.CertificateAuthority != "attic" || r.Values["obsolete_tls"] != 1 {
		t.Errorf("got %+v, want success, obsolete_tls 1, and the authority attic expiring at %v", r, sub.Cert.NotAfter)
	}
	r = once(t, Check{
		Kind: "http", Target: "https://" + place + "/echo", CA: []string{ca.File}, Message: `{"t": 21}`,
		Assert: []string{"payload.t == 21", "status == 200", `user["Content-Length"] == "9"`},
	})
	if r.Class != OK || r.PublishBytes != 9 || r.SubscribeBytes != 9 || r.Values["wire_sent"] < 100 {
		t.Errorf("got %+v, want success with 9 payload bytes each way and at least 100 bytes sent", r)
	}
	phases := []Phase{}
	for _, s := range r.Spans {
		phases = append(phases, s.Phase)
	}
	if want := []Phase{TCP, TLS, Response, Total}; !slices.Equal(phases, want) {
		t.Errorf("phases %v, want %v", phases, want)
	}
}

// TestRetainedMessage: a probe judges the message that is retained, whatever else comes.
func TestRetainedMessage(t *testing.T) {
	address := startBroker(t, broker.Options{})
	c := Check{
		Kind: "subscribe", Retained: true, Target: address, Subscribe: "boiler/config",
		Assert: []string{"payload.max < 70"}, Timeouts: map[Phase]time.Duration{Response: 100 * time.Millisecond},
	}
	if r := once(t, c); r.Class != FailTimeout || !strings.Contains(r.Hint, "retained") {
		t.Errorf("without a message: %+v", r)
	}
	c.Timeouts = map[Phase]time.Duration{Response: 30 * time.Second}
	boiler := startHeater(t, address)
	for payload, want := range map[string]Class{`{"max": 60}`: OK, `{"max": 90}`: FailAssertion} {
		if _, err := boiler.Publish(t.Context(), &client.Message{
			Topic: "boiler/config", Payload: []byte(payload), QoS: 1, Retain: true,
		}); err != nil {
			t.Fatal(err)
		}
		if r := once(t, c); r.Class != want {
			t.Errorf("%s: got %+v, want the class %v", payload, r, want)
		}
	}
}
