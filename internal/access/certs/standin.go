package certs

import (
	"crypto/tls"
	"encoding/json"
	"sync"
	"time"
)

// WithStandIn returns an Issuer that serves a temporary, untrusted certificate until the authority has issued the real
// certificate. This lets health checks reach a node that is still waiting to get the authority's keys from its cluster.
func (a *Authority) WithStandIn() Issuer { return withStandIn{a, sync.OnceValues(newStandIn)} }

type withStandIn struct {
	*Authority
	standIn func() (*tls.Certificate, error)
}

func (w withStandIn) certificate(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	if c, err := w.Authority.certificate(hello); err == nil {
		return c, nil
	}
	return w.standIn()
}

func newStandIn() (*tls.Certificate, error) {
	now := time.Now()
	stored, err := newKeys(true, now)
	if err != nil {
		return nil, err
	}
	text, _ := json.Marshal(stored) // it has only bytes
	k, err := parseKeys(text)
	if err != nil {
		return nil, err
	}
	c, err := k.sign([]string{"waiting.invalid"}, now, now.AddDate(1, 0, 0))
	if err != nil {
		return nil, err
	}
	return &tls.Certificate{Certificate: [][]byte{c.Raw}, PrivateKey: k.server, Leaf: c}, nil
}
