package certs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/cause"
)

// A client that refuses the server's certificate rarely says why. This file finds the reasons that the server can see.

// noteFlaws tells the connection of a handshake why its client may refuse the certificate that it will get.
func (p *snapshot) noteFlaws(hello *tls.ClientHelloInfo) {
	conn, ok := hello.Conn.(cause.FlawNoter)
	if !ok {
		return
	}
	leaf := p.leafFor(hello)
	if leaf == nil {
		return
	}
	var flaws []string
	switch now := time.Now(); {
	case now.After(leaf.NotAfter):
		flaws = append(flaws, "the broker's certificate expired at "+leaf.NotAfter.Format(time.RFC3339))
	case now.Before(leaf.NotBefore) && !now.Before(earliest()): // the broker's clock may not be set
		flaws = append(flaws, "the broker's certificate is not valid before "+leaf.NotBefore.Format(time.RFC3339))
	}
	if asked := hello.ServerName; asked != "" && leaf.VerifyHostname(asked) != nil {
		flaws = append(flaws, fmt.Sprintf("it asked for the host %.64q, but the certificate has %s", asked, hostsOf(leaf)))
	}
	if weak := p.weak[leaf]; weak != "" {
		flaws = append(flaws, weak)
	}
	if flaws != nil {
		conn.NoteFlaw(strings.Join(flaws, ", and "))
	}
}

// leafFor returns the certificate that package tls will choose for a client, or nil if there is none.
func (p *snapshot) leafFor(hello *tls.ClientHelloInfo) *x509.Certificate {
	all := p.config.Certificates
	if p.issuer != nil && (len(all) == 0 || hello.ServerName != "") {
		if issued, err := p.issuer.certificate(hello); err == nil {
			return issued.Leaf
		}
		return nil
	}
	for i := 0; i < len(all) && len(all) > 1; i++ {
		if hello.SupportsCertificate(&all[i]) == nil {
			return all[i].Leaf
		}
	}
	return all[0].Leaf
}

// hostsOf lists the first host names and addresses of a certificate.
func hostsOf(c *x509.Certificate) string {
	const shown = 4
	hosts := slices.Clone(c.DNSNames)
	for _, address := range c.IPAddresses {
		hosts = append(hosts, address.String())
	}
	switch {
	case len(hosts) == 0:
		return "no alternative names"
	case len(hosts) > shown:
		return fmt.Sprintf("only %s and %d more", strings.Join(hosts[:shown], ", "), len(hosts)-shown)
	}
	return "only " + strings.Join(hosts, ", ")
}

// weakSignature describes the first signature in a chain that current clients refuse, or returns "". Clients do not
// check the signature of a root.
func weakSignature(chain []*x509.Certificate) string {
	hashes := map[x509.SignatureAlgorithm]string{
		x509.MD5WithRSA: "MD5", x509.SHA1WithRSA: "SHA-1", x509.DSAWithSHA1: "SHA-1", x509.ECDSAWithSHA1: "SHA-1",
	}
	for _, c := range chain {
		if hash := hashes[c.SignatureAlgorithm]; hash != "" && !bytes.Equal(c.RawSubject, c.RawIssuer) {
			return fmt.Sprintf("the certificate %.64q is signed with %s", name(c), hash)
		}
	}
	return ""
}
