package certs

import (
	"bytes"
	"crypto"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/follow"
	"github.com/myelin-mqtt/myelin/internal/base/readable"
)

// maxFile limits the size of the files that are read. It is about twenty times the usual bundle of authorities, because
// revocation lists can be long.
const maxFile = 32 << 20

// loader reads one set of files.
type loader struct {
	o        Options
	now      time.Time
	seen     follow.Files
	faults   fault.Faults
	warnings []string
	expiries []expiry
	weak     map[*x509.Certificate]string // see snapshot

	authorities []*x509.Certificate // from Options.Chain
}

// load reads and validates all files named in o. p is nil if there are faults. seen is the state of the files just
// before they were read.
func load(o Options, now time.Time) (p *snapshot, seen follow.Files, faults fault.Faults) {
	l := loader{o: o, now: now, weak: map[*x509.Certificate]string{}}
	p = &snapshot{}
	c := &tls.Config{
		MinVersion: max(o.MinVersion, tls.VersionTLS12), MaxVersion: o.MaxVersion, NextProtos: o.Protocols,
		// Small records do not help a peer that needs the whole message.
		DynamicRecordSizingDisabled: true,
	}
	if c.MaxVersion != 0 && c.MaxVersion < c.MinVersion {
		l.fault("", "the maximum TLS version is below the minimum", "")
	}
	if o.Chain != "" {
		l.authorities = l.certificates(o.Chain, l.read(o.Chain))
	}
	for _, pair := range o.Certificates {
		cert, first, until := l.pair(pair)
		if cert.Leaf == nil {
			continue // already reported
		}
		c.Certificates = append(c.Certificates, cert)
		p.server = append(p.server, Certificate{File: pair.Cert, Name: name(first), NotAfter: first.NotAfter})
		p.until = earlier(p.until, until)
	}
	if p.issuer = o.Issuer; p.issuer != nil {
		c.GetCertificate = p.issuer.certificate
	} else if len(o.Certificates) == 0 {
		l.fault("", "no certificate is configured", "")
	}
	p.otherProtocols = o.OtherProtocols
	if o.RSAKeyExchange {
		c.CipherSuites = withRSA()
		if o.Issuer == nil && len(c.Certificates) > 0 && !slices.ContainsFunc(c.Certificates, hasRSA) {
			l.fault("", "RSA key exchange needs a certificate with an RSA key", "add one, or remove `rsa_key_exchange`")
		}
	}
	p.trust = l.clients(c, &p.clients)
	p.user = l.template("user name", o.Username)
	p.id = l.template("client identifier", o.ClientID)
	if p.id != nil && o.Clients == Optional { // a client without a certificate could use any identifier
		l.fault("", "client IDs from certificates need client certificates to be required", "require them")
	}
	if o.Peers && len(l.faults) == 0 {
		l.verifyOwnChain(c, &p.server[0])
	}
	if len(l.faults) > 0 {
		return nil, l.seen, l.faults
	}
	p.config = c
	p.warnings = l.warnings
	p.expiries = l.expiries
	p.weak = l.weak
	return p, l.seen, nil
}

// withRSA returns the default cipher suites, plus the RSA key exchange suites that have no other known weakness.
func withRSA() []uint16 {
	all := []uint16{
		tls.TLS_RSA_WITH_AES_128_GCM_SHA256, tls.TLS_RSA_WITH_AES_256_GCM_SHA384,
		tls.TLS_RSA_WITH_AES_128_CBC_SHA, tls.TLS_RSA_WITH_AES_256_CBC_SHA,
	}
	for _, s := range tls.CipherSuites() {
		all = append(all, s.ID)
	}
	return all
}

func hasRSA(c tls.Certificate) bool {
	_, ok := c.PrivateKey.(*rsa.PrivateKey)
	return ok
}

func (l *loader) fault(file, what, hint string) {
	l.faults = append(l.faults, fault.Fault{Where: file, What: what, Hint: hint})
}

func (l *loader) warn(format string, args ...any) {
	l.warnings = append(l.warnings, fmt.Sprintf(format, args...))
}

// read returns the content of a file. It returns nil after an error.
func (l *loader) read(file string) []byte {
	l.seen.Add(file)
	text, err := readable.File(file, maxFile)
	switch {
	case err != nil:
		l.fault(file, "cannot read it: "+readable.Cause(err).Error(), readable.Hint(file, err))
		return nil
	case len(text) == 0:
		l.fault(file, "it is empty", "")
		return nil
	}
	if plain, _ := readable.Text(text); bytes.Contains(plain, []byte("-----BEGIN ")) { // PEM is text, DER is binary
		return plain
	}
	return text
}

// blocks returns the PEM blocks in text. ok is false if text is nil because reading it failed, or if a block is
// damaged; pem.Decode alone would skip such a block silently.
func (l *loader) blocks(file string, text []byte) (all []*pem.Block, ok bool) {
	begins := bytes.Count(text, []byte("-----BEGIN "))
	for b, rest := pem.Decode(text); b != nil; b, rest = pem.Decode(rest) {
		all = append(all, b)
	}
	if len(all) != begins {
		l.fault(file, fmt.Sprintf("only %d of its %d PEM blocks are valid", len(all), begins), "it may be truncated: copy it again")
		return nil, false
	}
	return all, text != nil
}

// certificates returns the certificates of a PEM file. It returns nil after an error.
func (l *loader) certificates(file string, text []byte) []*x509.Certificate {
	blocks, ok := l.blocks(file, text)
	if !ok {
		return nil
	}
	var all []*x509.Certificate
	for _, b := range blocks {
		if b.Type != "CERTIFICATE" {
			continue
		}
		c, err := x509.ParseCertificate(b.Bytes)
		if err != nil {
			l.fault(file, fmt.Sprintf("certificate %d: %v", len(all)+1, err), "")
			return nil
		}
		all = append(all, c)
	}
	if all == nil {
		hint := "`openssl x509 -in FILE -text` shows the content of a certificate"
		if _, err := x509.ParseCertificate(text); err == nil {
			hint = "the file is DER: `openssl x509 -inform der -in FILE -out NEW` writes PEM"
		}
		l.fault(file, "it contains no PEM certificate", hint)
	}
	return all
}

// pair loads a certificate with its private key and OCSP response. After an error, cert.Leaf is nil. The second result
// is the certificate in the chain that expires soonest. The third result is the expiry time of the OCSP response.
func (l *loader) pair(p Pair) (cert tls.Certificate, first *x509.Certificate, until time.Time) {
	text := l.read(p.Cert)
	chain := l.certificates(p.Cert, text)
	keyFile := p.Cert
	if p.Key != "" {
		keyFile = p.Key
		text = l.read(p.Key)
	}
	key := l.key(keyFile, text)
	if chain == nil || key == nil {
		return cert, nil, until
	}
	leaf := chain[0]
	owner := slices.IndexFunc(chain, func(c *x509.Certificate) bool {
		pub, ok := c.PublicKey.(interface{ Equal(crypto.PublicKey) bool })
		return ok && pub.Equal(key.Public())
	})
	if owner != 0 {
		hint := "use the key that the certificate was requested with"
		if owner > 0 {
			hint = "it matches another certificate in that file: the server's own must come first"
		}
		l.fault(keyFile, "the key does not match the certificate in "+p.Cert, hint)
		return cert, nil, until
	}
	chain = l.complete(chain)
	l.lint(p.Cert, chain)
	first = firstToExpire(chain)
	if first != leaf {
		l.expiries = append(l.expiries, expiry{
			file: p.Cert, what: "the authority " + name(first), end: first.NotAfter, warnBefore: warnBefore,
		})
	}
	if slices.ContainsFunc(l.seen, func(f *follow.File) bool { return f.Name == keyFile && f.Open() }) {
		l.warn("%s: every user of this machine can read the private key", keyFile)
	}
	cert = tls.Certificate{PrivateKey: key, Leaf: leaf}
	for _, c := range chain {
		cert.Certificate = append(cert.Certificate, c.Raw)
	}
	if p.OCSP != "" {
		cert.OCSPStaple, until = l.staple(p.OCSP, leaf)
	}
	return cert, first, until
}

// complete adds missing intermediate certificates from Options.Chain. The root is not needed, because clients have
// it.
func (l *loader) complete(chain []*x509.Certificate) []*x509.Certificate {
	for range l.authorities {
		last := chain[len(chain)-1]
		i := slices.IndexFunc(l.authorities, func(a *x509.Certificate) bool {
			return !slices.ContainsFunc(chain, a.Equal) && !bytes.Equal(a.RawSubject, a.RawIssuer) && last.CheckSignatureFrom(a) == nil
		})
		if i < 0 {
			break
		}
		chain = append(chain, l.authorities[i])
	}
	return chain
}

// lint warns of problems that clients will have with the certificate.
func (l *loader) lint(file string, chain []*x509.Certificate) {
	leaf := chain[0]
	l.expiries = append(l.expiries, expiry{file: file, what: name(leaf), end: leaf.NotAfter, warnBefore: warnBefore})
	if l.now.Before(leaf.NotBefore) {
		l.warn("%s: %s is not valid before %s", file, name(leaf), leaf.NotBefore.Format(time.RFC3339))
	}
	if len(leaf.DNSNames)+len(leaf.IPAddresses) == 0 && !l.o.Peers {
		l.warn("%s: %s has no host name or address among its alternative names: most clients will refuse it", file, name(leaf))
	}
	if weak := weakSignature(chain); weak != "" {
		l.weak[leaf] = weak
		l.warn("%s: %s: most clients will refuse it; have it signed with SHA-256", file, weak)
		return // package x509 cannot check such a signature
	}
	for i, c := range chain[:len(chain)-1] {
		if c.CheckSignatureFrom(chain[i+1]) != nil {
			l.warn("%s: certificate %d (%s) was not issued by the next one (%s): clients may not trust it", file, i+1,
				name(c), name(chain[i+1]))
			break
		}
	}
}

// key returns the private key of a PEM file. It returns nil after an error.
func (l *loader) key(file string, text []byte) crypto.Signer {
	blocks, ok := l.blocks(file, text)
	if !ok {
		return nil
	}
	for _, b := range blocks {
		if !strings.HasSuffix(b.Type, "PRIVATE KEY") {
			continue
		}
		if b.Type == "ENCRYPTED PRIVATE KEY" || b.Headers["DEK-Info"] != "" {
			l.fault(file, "the private key is encrypted",
				"`openssl pkey -in FILE -out NEW` writes it without encryption; restrict access to that file")
			return nil
		}
		k, err := parseKey(b)
		if err != nil {
			l.fault(file, "private key: "+err.Error(), "")
			return nil
		}
		s, ok := k.(crypto.Signer)
		if !ok {
			l.fault(file, fmt.Sprintf("private key: %T cannot sign", k), "use RSA, ECDSA or Ed25519")
			return nil
		}
		return s
	}
	l.fault(file, "it contains no PEM private key", "set `key` to the file with the private key")
	return nil
}

func parseKey(b *pem.Block) (any, error) {
	switch b.Type {
	case "RSA PRIVATE KEY":
		return x509.ParsePKCS1PrivateKey(b.Bytes)
	case "EC PRIVATE KEY":
		return x509.ParseECPrivateKey(b.Bytes)
	}
	return x509.ParsePKCS8PrivateKey(b.Bytes)
}

// clients configures how client certificates are checked, during and after a handshake. It returns a digest of
// everything that these checks depend on.
func (l *loader) clients(c *tls.Config, j *clientCheck) [32]byte {
	h := sha256.New()
	j.asked = l.o.Clients
	fmt.Fprintln(h, l.o.Clients, l.o.Lenient)
	if l.o.Clients == None {
		return [32]byte(h.Sum(nil))
	}
	c.ClientAuth = tls.VerifyClientCertIfGiven
	if l.o.Clients == Required {
		c.ClientAuth = tls.RequireAndVerifyClientCert
	}
	if l.o.ClientCA == "" {
		l.fault("", "verifying client certificates requires a CA", "specify a file of CA certificates")
		return [32]byte{}
	}
	text := l.read(l.o.ClientCA)
	if text == nil {
		return [32]byte{}
	}
	fmt.Fprintf(h, "%d %s", len(text), text)
	authorities := l.certificates(l.o.ClientCA, text)
	lists := l.lists(authorities, h)
	c.ClientCAs = x509.NewCertPool()
	j.roots = map[issuer]bool{}
	j.lists = lists
	for _, a := range authorities {
		switch {
		case lists.revoked(a, authorities):
			l.warn("%s: %s is revoked and no longer trusted", l.o.ClientCA, name(a))
			continue
		case !a.IsCA:
			l.warn("%s: %s is not a CA certificate: only this certificate itself is accepted", l.o.ClientCA, name(a))
		}
		l.expiries = append(l.expiries, expiry{
			file:        l.o.ClientCA,
			what:        name(a),
			end:         a.NotAfter,
			warnBefore:  warnBefore,
			consequence: ", and then its clients are refused",
		})
		c.ClientCAs.AddCert(a)
		j.roots[issuerOf(a)] = true
	}
	if lists != nil {
		c.VerifyConnection = func(s tls.ConnectionState) error { return lists.check(&s, time.Now()) }
	}
	return [32]byte(h.Sum(nil))
}

func (l *loader) template(what, text string) *Template {
	if text == "" {
		return nil
	}
	t, err := ParseTemplate(text)
	switch {
	case err != nil:
		l.fault("", what+": "+err.Error(), "")
	case l.o.Clients == None:
		l.fault("", what+" from certificates needs client certificates", "make them optional or required")
	}
	return t
}

// name returns a readable name for a certificate.
func name(c *x509.Certificate) string {
	switch {
	case c.Subject.CommonName != "":
		return c.Subject.CommonName
	case len(c.DNSNames) > 0:
		return c.DNSNames[0]
	case len(c.IPAddresses) > 0:
		return c.IPAddresses[0].String()
	case len(c.Subject.Names) > 0:
		return c.Subject.String()
	}
	return "serial number " + c.SerialNumber.Text(16)
}
