package check

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/dial"
)

// tlsDetails reports the TLS connection and its certificates.
func tlsDetails(t *trial) {
	if s := t.o.Server.Scheme; s != "tls" && s != "wss" {
		t.conclude(Skipped, "no TLS")
	}
	state := fetch(t, func() (*tls.ConnectionState, error) { return handshake(t, nil) })
	if state == nil || len(state.PeerCertificates) == 0 {
		t.conclude(Unknown, "no certificate received")
		return
	}
	leaf := state.PeerCertificates[0]
	first, authority := dial.FirstToExpire(state)
	days := int(math.Floor(time.Until(first.NotAfter).Hours() / 24))
	t.setDetail("%s %s", tls.VersionName(state.Version), tls.CipherSuiteName(state.CipherSuite))
	t.also("%s by %s, chain of %d, %d days left", leaf.Subject.CommonName, leaf.Issuer.CommonName, len(state.PeerCertificates), days)
	which := "the certificate"
	if authority != "" {
		which += " of the CA " + authority
		t.also("%s expires first", which)
	}
	if len(state.VerifiedChains) == 0 {
		t.also("not verified")
	}
	t.value("version", tls.VersionName(state.Version))
	t.value("cipher", tls.CipherSuiteName(state.CipherSuite))
	t.value("verified", len(state.VerifiedChains) > 0)
	t.value("days_left", days)
	var chain []map[string]any
	for _, c := range state.PeerCertificates {
		chain = append(chain, map[string]any{
			"subject":   c.Subject.String(),
			"issuer":    c.Issuer.String(),
			"not_after": c.NotAfter,
			"dns_names": c.DNSNames,
		})
	}
	t.value("chain", chain)
	if days < 0 {
		t.conclude(Broken, "%s expired on %s", which, first.NotAfter.Format(time.DateOnly))
		return
	}
	if t.o.Server.Scheme == "tls" {
		alpn(t)
	}
	oldVersions(t)
}

// alpn offers the ALPN protocol "mqtt", unless another is configured, and adds the server's choice to the finding.
func alpn(t *trial) {
	state, err := handshake(t, func(c *tls.Config) {
		if len(c.NextProtos) == 0 {
			c.NextProtos = []string{"mqtt"}
		}
	})
	chosen := "refused"
	if err == nil && state != nil {
		chosen = state.NegotiatedProtocol
	}
	t.value("alpn", chosen)
	t.also("ALPN %s", cmp.Or(chosen, "none"))
}

// oldVersions reports support for obsolete TLS versions.
func oldVersions(t *trial) {
	var old []string
	for _, v := range []uint16{tls.VersionTLS10, tls.VersionTLS11} {
		if _, err := handshake(t, func(c *tls.Config) {
			c.MinVersion = v
			c.MaxVersion = v
		}); err == nil {
			old = append(old, tls.VersionName(v))
		}
	}
	t.value("old_versions", old)
	if len(old) > 0 {
		t.also("also %s, which are obsolete", strings.Join(old, " and "))
	}
}

// handshake makes a network connection and returns its TLS state.
func handshake(t *trial, change func(*tls.Config)) (*tls.ConnectionState, error) {
	o := t.o.Net
	o.TLS = o.TLS.Clone()
	if change != nil {
		o.TLS = cmp.Or(o.TLS, new(tls.Config))
		change(o.TLS)
	}
	nc, err := t.client.Dial(t.ctx, o)
	if err != nil {
		return nil, fmt.Errorf("TLS: %w", err)
	}
	return dial.State(nc), nc.Close()
}
