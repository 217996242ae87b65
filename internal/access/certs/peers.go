package certs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"slices"
)

// With Options.Peers a set serves both ends of connections between equals, such as the nodes of a cluster.

// Own returns the certificate that this peer presents now.
func (s *Set) Own() *tls.Certificate { return &s.now.Load().config.Certificates[0] }

// VerifyPeer checks another peer's chain against the current authorities. It ignores host names and extended key
// usages.
func (s *Set) VerifyPeer(chain []*x509.Certificate) error {
	_, err := verifyPeer(chain, s.now.Load().config.ClientCAs)
	return err
}

// verifyPeer verifies chain against roots, and returns the longest-lasting valid chain, including its root.
func verifyPeer(chain []*x509.Certificate, roots *x509.CertPool) ([]*x509.Certificate, error) {
	o := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}
	for _, c := range chain[1:] {
		o.Intermediates.AddCert(c)
	}
	all, err := chain[0].Verify(o)
	if err != nil {
		return nil, err
	}
	return slices.MaxFunc(all, func(a, b []*x509.Certificate) int {
		return firstToExpire(a).NotAfter.Compare(firstToExpire(b).NotAfter)
	}), nil
}

// verifyOwnChain records a fault if a peer with the same authorities would reject our certificate. Otherwise it sets
// own.NotAfter to the earliest expiry in the chain, including the root.
func (l *loader) verifyOwnChain(c *tls.Config, own *Certificate) {
	chain, err := x509.ParseCertificates(bytes.Join(c.Certificates[0].Certificate, nil))
	if err == nil {
		chain, err = verifyPeer(chain, c.ClientCAs)
	}
	if err != nil {
		l.fault(own.File, "it cannot be verified with the CAs in "+l.o.ClientCA+": "+err.Error(),
			"renew it, or add its CA to that file on all nodes first")
		return
	}
	own.NotAfter = firstToExpire(chain).NotAfter
}

func firstToExpire(chain []*x509.Certificate) *x509.Certificate {
	return slices.MinFunc(chain, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
}
