package certs

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"math/big"
	"strings"
	"testing"
	"time"
)

// TestScope: a list with an issuing distribution point is for the certificates that name the same URL, and for no
// others.
func TestScope(t *testing.T) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	made := func(c, parent *x509.Certificate) *x509.Certificate {
		c.NotBefore, c.NotAfter = now.Add(-time.Hour), now.Add(time.Hour)
		der, err := x509.CreateCertificate(rand.Reader, c, parent, key.Public(), key)
		if err == nil {
			c, err = x509.ParseCertificate(der)
		}
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	ca := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "ca"}, IsCA: true,
		BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign, SubjectKeyId: []byte{1},
	}
	ca = made(ca, ca)
	serial := int64(1)
	leaf := func(urls ...string) *x509.Certificate {
		serial++
		return made(&x509.Certificate{
			SerialNumber: big.NewInt(serial), Subject: pkix.Name{CommonName: "device"}, CRLDistributionPoints: urls,
		}, ca)
	}
	point := func(p issuingPoint, urls ...string) []pkix.Extension {
		for _, u := range urls {
			p.Point.FullName = append(p.Point.FullName, asn1.RawValue{Class: asn1.ClassContextSpecific, Tag: 6, Bytes: []byte(u)})
		}
		b, err := asn1.Marshal(p)
		if err != nil {
			t.Fatal(err)
		}
		return []pkix.Extension{{Id: issuingPointID, Critical: true, Value: b}}
	}
	write := func(e []pkix.Extension, revoked ...*x509.Certificate) []byte {
		r := &x509.RevocationList{
			Number: big.NewInt(1), ThisUpdate: now.Add(-time.Hour), NextUpdate: now.Add(time.Hour), ExtraExtensions: e,
		}
		for _, c := range revoked {
			r.RevokedCertificateEntries = append(r.RevokedCertificateEntries,
				x509.RevocationListEntry{SerialNumber: c.SerialNumber, RevocationTime: now})
		}
		der, err := x509.CreateRevocationList(rand.Reader, r, ca, key)
		if err != nil {
			t.Fatal(err)
		}
		return der
	}
	const one, two = "http://ca.example/1.crl", "http://ca.example/2.crl"
	good1 := leaf(one)
	bad1 := leaf("ldap://x", one)
	good2 := leaf(two)
	bad2 := leaf(two)
	other := leaf("http://ca.example/3.crl")
	none := leaf()
	read := func(ders ...[]byte) (*lists, string) {
		l := loader{now: now}
		ls := &lists{by: map[issuer][]*list{}}
		for _, der := range ders {
			l.list(ls, "f", der, []*x509.Certificate{ca})
		}
		var faults []string
		for _, f := range l.faults {
			faults = append(faults, f.String())
		}
		return ls, strings.Join(faults, "; ")
	}
	ls, faults := read(write(point(issuingPoint{}, one), bad1), write(point(issuingPoint{}, two, "http://mirror.example/2.crl"), bad2))
	if faults != "" {
		t.Fatalf("got faults %q, want none", faults)
	}
	for want, all := range map[string][]*x509.Certificate{
		"": {good1, good2}, "is revoked": {bad1, bad2}, "other distribution points": {other, none},
	} {
		for _, c := range all {
			if err := ls.chain([]*x509.Certificate{c, ca}, now); (err == nil) != (want == "") ||
				(err != nil && !strings.Contains(err.Error(), want)) {
				t.Errorf("a certificate with %v: %v, want %q", c.CRLDistributionPoints, err, want)
			}
		}
	}
	if _, faults = read(write(point(issuingPoint{}, one)), write(point(issuingPoint{}, one, two))); !strings.Contains(faults, "two lists") {
		t.Errorf("two lists for the same certificates: %q", faults)
	}
	for _, p := range []issuingPoint{{OnlyUsers: true}, {OnlyCAs: true}, {Indirect: true}, {OnlyAttributes: true}} {
		if _, faults = read(write(point(p, one))); !strings.Contains(faults, "only some kinds") {
			t.Errorf("%+v: got faults %q, want the list refused as partial", p, faults)
		}
	}
}
