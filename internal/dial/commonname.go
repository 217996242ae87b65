package dial

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"slices"
	"strings"
)

// The extensions of RFC 5280, 4.2.1.6 and 4.2.1.10.
var (
	alternativeNames = asn1.ObjectIdentifier{2, 5, 29, 17}
	nameConstraints  = asn1.ObjectIdentifier{2, 5, 29, 30}
)

// AcceptCommonName returns a configuration for t that also accepts a certificate without alternative names, if its
// common name is the server's name (RFC 6125, 6.4.4). Mosquitto's clients and bridges accept such certificates.
//
// It returns c unchanged unless c names its own authorities and uses the standard verification.
func (t Target) AcceptCommonName(c *tls.Config) *tls.Config {
	if c == nil || c.RootCAs == nil || c.InsecureSkipVerify || c.VerifyConnection != nil {
		return c
	}
	c = t.tlsConfig(c)
	c.InsecureSkipVerify = true // VerifyConnection checks both the chain and the name
	c.VerifyConnection = func(s tls.ConnectionState) error {
		chains, err := trustedChains(s, c.RootCAs)
		if err != nil {
			return err
		}
		own := s.PeerCertificates[0]
		if slices.ContainsFunc(chains, commonNameCounts) {
			err = verifyCommonName(own.Subject.CommonName, c.ServerName)
		} else {
			err = own.VerifyHostname(c.ServerName)
		}
		if err != nil {
			return &tls.CertificateVerificationError{UnverifiedCertificates: s.PeerCertificates, Err: err}
		}
		return nil
	}
	return c
}

// commonNameCounts reports whether the common name identifies the owner of a chain. It never does under an authority
// with name constraints, because crypto/x509 applies those only to alternative names.
func commonNameCounts(chain []*x509.Certificate) bool {
	constrained := slices.ContainsFunc(chain, func(c *x509.Certificate) bool { return hasExtension(c, nameConstraints) })
	return chain[0].Subject.CommonName != "" && !constrained && !hasExtension(chain[0], alternativeNames)
}

// verifyCommonName compares a common name with host. A mismatch gives the same error as a wrong alternative name.
func verifyCommonName(name, host string) error {
	// Equal lengths keep letters beyond ASCII from matching the letters of a host name.
	if len(name) == len(host) && strings.EqualFold(name, host) {
		return nil
	}
	return x509.HostnameError{Certificate: &x509.Certificate{DNSNames: []string{name}}, Host: host}
}

func hasExtension(c *x509.Certificate, id asn1.ObjectIdentifier) bool {
	return slices.ContainsFunc(c.Extensions, func(e pkix.Extension) bool { return e.Id.Equal(id) })
}
