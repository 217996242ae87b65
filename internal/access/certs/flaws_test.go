package certs

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"strings"
	"testing"
	"time"
)

// flawedConn is a connection that implements cause.FlawNoter.
type flawedConn struct {
	net.Conn
	flaw string
}

func (c *flawedConn) NoteFlaw(flaw string) { c.flaw = flaw }

func TestFlaws(t *testing.T) {
	w := newWorld(t)
	withHost := func(host string, algorithm x509.SignatureAlgorithm) Pair {
		leaf := w.ca.Leaf(host, func(c *x509.Certificate) {
			c.DNSNames = []string{host}
			c.SignatureAlgorithm = algorithm
		})
		return Pair{Cert: leaf.Cert, Key: leaf.Key}
	}
	w.o.Certificates = []Pair{withHost("new.example", x509.ECDSAWithSHA256), withHost("old.example", x509.ECDSAWithSHA1)}
	s := w.open()
	const weak = `the certificate "old.example" is signed with SHA-1`
	if log := w.log.String(); strings.Count(log, "is signed with SHA-1") != 1 || strings.Contains(log, "was not issued") {
		t.Errorf("want one warning of SHA-1, and none of the issuer; got\n%s", log)
	}
	for host, want := range map[string]string{
		"": "", "NEW.example": "", "old.example": weak,
		"broker\n": `it asked for the host "broker\n", but the certificate has only new.example`,
	} {
		conn := new(flawedConn)
		_, err := s.Config().GetConfigForClient(&tls.ClientHelloInfo{
			Conn: conn, ServerName: host, SupportedVersions: []uint16{tls.VersionTLS13},
			SignatureSchemes: []tls.SignatureScheme{tls.ECDSAWithP256AndSHA256},
		})
		if err != nil || conn.flaw != want {
			t.Errorf("%q: got %q and %v, want %q", host, conn.flaw, err, want)
		}
	}
}

func TestFlawOfValidity(t *testing.T) {
	for year, want := range map[int]string{
		2001: "the broker's certificate expired at 2002-01-01T00:00:00Z",
		2201: "the broker's certificate is not valid before 2201-01-01T00:00:00Z",
	} {
		begin := time.Date(year, 1, 1, 0, 0, 0, 0, time.UTC)
		leaf := &x509.Certificate{NotBefore: begin, NotAfter: begin.AddDate(1, 0, 0)}
		p := snapshot{config: &tls.Config{Certificates: []tls.Certificate{{Leaf: leaf}}}}
		conn := new(flawedConn)
		p.noteFlaws(&tls.ClientHelloInfo{Conn: conn})
		if conn.flaw != want {
			t.Errorf("got %q, want %q", conn.flaw, want)
		}
	}
}
