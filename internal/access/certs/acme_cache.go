package certs

import (
	"context"
	"crypto/tls"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"golang.org/x/crypto/acme/autocert"
)

// acmeCache is the autocert.Cache of an ACME issuer. Every certificate that the manager loads, gets or renews passes
// through the cache, so handshakes take their certificates from here and never wait for the authority.
type acmeCache struct {
	autocert.DirCache
	o     ACMEOptions
	mu    sync.RWMutex
	certs map[string]*tls.Certificate // by domain
}

// openACMECache loads the certificates of earlier runs.
func openACMECache(o ACMEOptions) *acmeCache {
	c := &acmeCache{DirCache: autocert.DirCache(o.Cache), o: o, certs: map[string]*tls.Certificate{}}
	for _, d := range o.Domains {
		_, _ = c.Get(context.Background(), d) // ACME.fetch reads the file again, and reports errors
	}
	return c
}

// Get implements autocert.Cache.
func (c *acmeCache) Get(ctx context.Context, name string) ([]byte, error) {
	data, err := c.DirCache.Get(ctx, name)
	if cert := c.use(name, data); cert != nil {
		c.o.Logger.Info("certificate loaded", "domain", name, "issuer", cert.Leaf.Issuer.CommonName, "until", cert.Leaf.NotAfter,
			"hint", "to change the authority, delete "+filepath.Join(c.o.Cache, name)+" and restart")
	}
	return data, err
}

// Put implements autocert.Cache. Handshakes use a new certificate even if the disk is full.
func (c *acmeCache) Put(ctx context.Context, name string, data []byte) error {
	err := c.DirCache.Put(ctx, name, data)
	if cert := c.use(name, data); cert != nil {
		c.o.Logger.Info("certificate issued", "domain", name, "until", cert.Leaf.NotAfter)
		if err != nil {
			c.o.Logger.Error("certificate not saved", "domain", name, "err", err)
		}
	}
	return err
}

// use makes an entry the current certificate of its domain, and returns the certificate. It returns nil unless the
// entry is a valid and new certificate: the manager also stores challenges and the account's key.
func (c *acmeCache) use(name string, data []byte) *tls.Certificate {
	if !slices.Contains(c.o.Domains, name) {
		return nil
	}
	cert, err := tls.X509KeyPair(data, data)
	if err != nil || cert.Leaf.VerifyHostname(name) != nil || time.Now().After(cert.Leaf.NotAfter) {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if old := c.certs[name]; old != nil {
		if cert.Leaf.Equal(old.Leaf) || cert.Leaf.NotBefore.Before(old.Leaf.NotBefore) {
			return nil
		}
	}
	c.certs[name] = &cert
	return &cert
}

// current returns the certificate of a domain, or nil.
func (c *acmeCache) current(domain string) *tls.Certificate {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.certs[domain]
}
