package dial

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"testing"
	"time"
)

func TestAcceptCommonName(t *testing.T) {
	a := newAuthority(t, "test authority")
	f := func(name string, own tls.Certificate, want bool) {
		t.Helper()
		server := parse(t, secure(t, &tls.Config{Certificates: []tls.Certificate{own}}))
		conn, err := server.Dial(testContext(t), Options{TLS: server.AcceptCommonName(&tls.Config{RootCAs: a.pool()})})
		if err == nil {
			_ = conn.Close()
		}
		if (err == nil) != want {
			t.Errorf("%s: got error %v, want a connection: %v", name, err, want)
		}
	}
	host := pkix.Name{CommonName: "127.0.0.1"}
	past := time.Now().Add(-time.Hour)
	f("common name", a.issue(t, &x509.Certificate{Subject: host}), true)
	f("alternative name", a.server(t), true)
	f("other common name", a.issue(t, &x509.Certificate{Subject: pkix.Name{CommonName: "lamp"}}), false)
	f("other alternative name", a.issue(t, &x509.Certificate{Subject: host, DNSNames: []string{"a.example"}}), false)
	f("other authority", newAuthority(t, "another").issue(t, &x509.Certificate{Subject: host}), false)
	f("expired", a.issue(t, &x509.Certificate{Subject: host, NotBefore: past.Add(-time.Hour), NotAfter: past}), false)
	f("of a client", a.issue(t, &x509.Certificate{Subject: host, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}), false)

	constrained := a.issue(t, &x509.Certificate{IsCA: true, BasicConstraintsValid: true, PermittedDNSDomains: []string{"example"}})
	if commonNameCounts([]*x509.Certificate{{Subject: host}, constrained.Leaf}) {
		t.Error("the common name counts under an authority with name constraints")
	}
	if system := new(tls.Config); (Target{}).AcceptCommonName(system) != system {
		t.Error("the common name counts with the system's authorities")
	}
}
