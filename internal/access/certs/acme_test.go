package certs

import (
	"crypto/tls"
	"testing"
)

func TestCheckDomain(t *testing.T) {
	for d, good := range map[string]bool{
		"mqtt.example.org": true, "a-b.example": true,
		"": false, "localhost": false, "*.example.org": false, "192.0.2.7": false, "2001:db8::1": false,
		"https://example.org": false, "example.org:443": false, "Example.org": false,
	} {
		if err := CheckDomain(d); (err == nil) != good {
			t.Errorf("%q: %v", d, err)
		}
	}
}

// TestAChallengeIsNoClient checks that an authority's challenge connection is not mistaken for a client. It has no
// client certificate, whatever the listener requires.
func TestAChallengeIsNoClient(t *testing.T) {
	w := newWorld(t)
	issuer, err := NewACME(ACMEOptions{Domains: []string{"a.example", "b.example"}, Cache: w.path("acme"), Logger: w.o.Logger})
	if err != nil {
		t.Fatal(err)
	}
	w.o.Certificates = nil
	w.o.Issuer = issuer
	w.o.Clients = Required
	w.o.ClientCA = w.ca.File
	s := w.open()
	if _, _, refused, _ := runHandshake(t, s, w.client(w.ca.Client("c"))); refused == nil {
		t.Error("a handshake without a certificate of the server")
	}
	b := w.ca.Server("b.example")
	issuer.cache.certs = map[string]*tls.Certificate{"b.example": &b.TLS}
	c := w.client(w.ca.Client("c"))
	c.ServerName = "b.example"
	if _, _, refused, failed := runHandshake(t, s, c); refused != nil || failed != nil {
		t.Errorf("handshake: server error %v, client error %v; want success", refused, failed)
	}
	if got := s.NotAfter(); !got.Equal(b.X509.NotAfter) {
		t.Errorf("it ends at %v", got)
	}
	for _, protocols := range [][]string{{"acme-tls/1"}, {"acme-tls/1", "mqtt"}} {
		c = w.client(nil)
		c.NextProtos = protocols
		c.ServerName = "b.example"
		if _, _, refused, _ := runHandshake(t, s, c); refused == nil {
			t.Errorf("%q: a handshake without a certificate, while no authority looks", protocols)
		}
	}
	if _, _, err := s.Identify(&tls.ConnectionState{NegotiatedProtocol: "acme-tls/1"}); err == nil {
		t.Error("what an authority may open, a client may use")
	}
}
