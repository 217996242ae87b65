package certs

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"hash"
	"slices"
	"sync"
	"time"
)

// lists holds the revocation lists of a Set, by issuer. A nil *lists means that none are configured.
type lists struct {
	by      map[issuer][]*list // without a key if the issuer is an intermediate authority that only clients send
	lenient bool
}

// issuer identifies an authority by name and key.
type issuer struct{ name, key string }

func issuerOf(c *x509.Certificate) issuer {
	return issuer{string(c.RawSubject), string(c.RawSubjectPublicKeyInfo)}
}

// list is one revocation list.
type list struct {
	file    string
	next    time.Time
	urls    []string        // the distribution points that the list covers; empty means all
	revoked map[string]bool // by the bytes of the serial number

	// signed is nil if the signature has been checked. Otherwise signers remembers the result for each issuer.
	signed  *x509.RevocationList
	signers sync.Map
}

// issuedBy returns the revocation lists signed by authority, which must be part of a verified chain.
func (ls *lists) issuedBy(authority *x509.Certificate) []*list {
	id := issuerOf(authority)
	all := slices.Clip(ls.by[id])
	for _, x := range ls.by[issuer{name: id.name}] {
		valid, known := x.signers.Load(id)
		if !known {
			valid = x.signed.CheckSignatureFrom(authority) == nil
			x.signers.Store(id, valid)
		}
		if valid == true {
			all = append(all, x)
		}
	}
	return all
}

// lists loads the configured revocation lists, and writes their content to the digest h.
func (l *loader) lists(authorities []*x509.Certificate, h hash.Hash) *lists {
	if len(l.o.CRL) == 0 {
		return nil
	}
	ls := &lists{by: map[issuer][]*list{}, lenient: l.o.Lenient}
	for _, file := range l.o.CRL {
		text := l.read(file)
		if text == nil {
			continue
		}
		fmt.Fprintf(h, "%d %s", len(text), text)
		for _, der := range l.listsIn(file, text) {
			l.list(ls, file, der, authorities)
		}
	}
	return ls
}

// listsIn returns the lists in a file as DER.
func (l *loader) listsIn(file string, text []byte) (all [][]byte) {
	if !bytes.Contains(text, []byte("-----BEGIN ")) {
		return [][]byte{text}
	}
	blocks, _ := l.blocks(file, text)
	for _, b := range blocks {
		if b.Type == "X509 CRL" {
			all = append(all, b.Bytes)
		}
	}
	if blocks != nil && all == nil {
		l.fault(file, "it contains no revocation list", "`openssl crl -in FILE -text` shows the content of a list")
	}
	return all
}

// list parses one list and checks its signature.
func (l *loader) list(ls *lists, file string, der []byte, authorities []*x509.Certificate) {
	r, err := parseList(der)
	if err != nil {
		l.fault(file, "revocation list: "+err.Error(), "")
		return
	}
	signer, err := signerOf(r, authorities)
	signerName := cmp.Or(r.Issuer.CommonName, r.Issuer.String())
	urls, partial := scope(r.Extensions)
	if slices.ContainsFunc(r.RevokedCertificateEntries, hasCritical) {
		partial = errPartial
	}
	x := &list{file: file, next: r.NextUpdate, urls: urls, revoked: make(map[string]bool, len(r.RevokedCertificateEntries))}
	switch {
	case authorities == nil:
		return // already reported
	case err != nil:
		l.fault(file, "revocation list: "+err.Error(), "a CA with that name has a different key or may not sign revocation lists")
		return
	case partial != nil:
		l.fault(file, "revocation list: "+partial.Error(),
			"use a complete list: delta lists, indirect lists and lists for some kinds of certificates are not supported")
		return
	}
	if i := slices.IndexFunc(ls.by[signer], x.overlaps); i >= 0 {
		l.fault(file, "revocation list: there are two lists of "+signerName, "the first is in "+ls.by[signer][i].file)
		return
	}
	if r.NextUpdate.IsZero() && !l.o.Lenient {
		l.fault(file, "revocation list: it does not say when the next one is due", "")
		return
	}
	if !r.NextUpdate.IsZero() {
		then := ", after which that CA's clients are refused"
		if l.o.Lenient {
			then = ", and is used until there is a newer one"
		}
		l.expiries = append(l.expiries, expiry{
			file:        file,
			what:        "the revocation list of " + signerName,
			end:         r.NextUpdate,
			warnBefore:  min(warnBefore, r.NextUpdate.Sub(r.ThisUpdate)/4),
			consequence: then,
		})
	}
	for _, e := range r.RevokedCertificateEntries {
		x.revoked[string(e.SerialNumber.Bytes())] = true
	}
	if signer.key == "" {
		x.signed = &x509.RevocationList{
			RawTBSRevocationList: r.RawTBSRevocationList, Signature: r.Signature, SignatureAlgorithm: r.SignatureAlgorithm,
		}
		l.warnings = append(l.warnings, fmt.Sprintf("%s: the issuer of a revocation list, %s, is not in %s; "+
			"the list applies only to clients that send that CA's certificate", file, signerName, l.o.ClientCA))
	}
	ls.by[signer] = append(ls.by[signer], x)
}

// hasCritical reports whether an entry has critical extensions, which are not supported. They can narrow what the list
// covers.
func hasCritical(entry x509.RevocationListEntry) bool {
	return slices.ContainsFunc(entry.Extensions, func(e pkix.Extension) bool { return e.Critical })
}

// revoked reports whether one of the authorities has revoked c, which is itself an authority's certificate.
func (ls *lists) revoked(c *x509.Certificate, authorities []*x509.Certificate) bool {
	if ls == nil {
		return false
	}
	return slices.ContainsFunc(authorities, func(a *x509.Certificate) bool {
		_, revoked := ls.lookup(a, c)
		return revoked && bytes.Equal(a.RawSubject, c.RawIssuer) && c.CheckSignatureFrom(a) == nil
	})
}

// check returns an error unless at least one of the client's verified chains passes the revocation check. It runs in
// every handshake, including session resumption.
func (ls *lists) check(s *tls.ConnectionState, now time.Time) error {
	if len(s.PeerCertificates) == 0 {
		return nil // a certificate is optional here, or else the handshake has already failed
	}
	err := errors.New("client certificate: no chain leads to a CA")
	for _, chain := range s.VerifiedChains {
		if err = ls.chain(chain, now); err == nil {
			return nil
		}
	}
	return err
}

// chain returns an error if any certificate below the root is revoked. Unless ls is lenient, each of them must also be
// covered by an up-to-date list.
func (ls *lists) chain(chain []*x509.Certificate, now time.Time) error {
	if err := ls.revokes(chain); err != nil || ls.lenient {
		return err
	}
	for i := range chain[:len(chain)-1] {
		switch x, _ := ls.lookup(chain[i+1], chain[i]); {
		case x == nil && len(ls.issuedBy(chain[i+1])) > 0:
			return fmt.Errorf("client certificate: the revocation lists of %s are for certificates with other distribution points",
				name(chain[i+1]))
		case x == nil:
			return fmt.Errorf("client certificate: there is no revocation list of %s", name(chain[i+1]))
		case now.After(x.next):
			return fmt.Errorf("client certificate: the revocation list of %s is out of date since %s", name(chain[i+1]),
				x.next.Format(time.RFC3339))
		}
	}
	return nil
}

// clientCheck holds the trusted authorities and revocation lists against which connected clients are checked again.
type clientCheck struct {
	asked Clients
	roots map[issuer]bool // the current authorities
	lists *lists
}

// Trusts returns an error if a connected client must be disconnected: its authority is no longer trusted, or its
// certificate is revoked. An outdated list or an expired certificate is not a reason.
func (s *Set) Trusts(cs *tls.ConnectionState) error {
	j := &s.now.Load().clients
	switch {
	case j.asked == None || cs == nil:
		return nil
	case len(cs.PeerCertificates) == 0 && j.asked == Required:
		return errors.New("it has sent no certificate")
	case len(cs.PeerCertificates) == 0:
		return nil
	}
	err := errors.New("its certificate's CA is no longer trusted")
	for _, chain := range cs.VerifiedChains {
		if !j.roots[issuerOf(chain[len(chain)-1])] {
			continue
		}
		if err = j.lists.revokes(chain); err == nil {
			return nil
		}
	}
	return err
}

// revokes returns an error if a list contains a certificate of the chain.
func (ls *lists) revokes(chain []*x509.Certificate) error {
	if ls == nil {
		return nil
	}
	for i, c := range chain[:len(chain)-1] {
		if _, revoked := ls.lookup(chain[i+1], c); revoked {
			return fmt.Errorf("client certificate: %s, serial number %s, is revoked", name(c), c.SerialNumber.Text(16))
		}
	}
	return nil
}
