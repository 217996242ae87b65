package certs

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"slices"
)

// issuingPointID is the extension that limits which certificates a revocation list covers. [RFC 5280, 5.2.5]
var issuingPointID = asn1.ObjectIdentifier{2, 5, 29, 28}

type issuingPoint struct {
	Point struct {
		FullName []asn1.RawValue  `asn1:"optional,tag:0"`
		Relative pkix.RDNSequence `asn1:"optional,tag:1"`
	} `asn1:"optional,tag:0"`
	OnlyUsers      bool           `asn1:"optional,tag:1"`
	OnlyCAs        bool           `asn1:"optional,tag:2"`
	Reasons        asn1.BitString `asn1:"optional,tag:3"`
	Indirect       bool           `asn1:"optional,tag:4"`
	OnlyAttributes bool           `asn1:"optional,tag:5"`
}

var errPartial = errors.New("it covers only some kinds of its issuer's certificates")

// scope returns the distribution points that a revocation list covers. An empty result means all certificates of the
// issuer. Any other restriction of the list's scope is an error.
func scope(extensions []pkix.Extension) (urls []string, err error) {
	for _, e := range extensions {
		if !e.Id.Equal(issuingPointID) {
			if e.Critical { // critical extensions must be supported, and this one is not
				return nil, errPartial
			}
			continue
		}
		var p issuingPoint
		if rest, err := asn1.Unmarshal(e.Value, &p); err != nil || len(rest) > 0 {
			return nil, errors.New("its issuing distribution point is invalid")
		}
		if p.OnlyUsers || p.OnlyCAs || p.Indirect || p.OnlyAttributes || p.Reasons.BitLength > 0 || p.Point.Relative != nil {
			return nil, errPartial
		}
		for _, n := range p.Point.FullName {
			if n.Class == asn1.ClassContextSpecific && n.Tag == 6 { // uniformResourceIdentifier
				urls = append(urls, string(n.Bytes))
			}
		}
		if len(urls) == 0 && len(p.Point.FullName) > 0 {
			return nil, errPartial
		}
	}
	return urls, nil
}

// covers reports whether a list covers a certificate of its issuer. [RFC 5280, 6.3.3 (b) (2) (i)]
func (x *list) covers(c *x509.Certificate) bool {
	return len(x.urls) == 0 || slices.ContainsFunc(c.CRLDistributionPoints, func(u string) bool { return slices.Contains(x.urls, u) })
}

// overlaps reports whether two lists of an issuer cover the same certificates.
func (x *list) overlaps(y *list) bool {
	return (len(x.urls) == 0 && len(y.urls) == 0) || slices.ContainsFunc(x.urls, func(u string) bool { return slices.Contains(y.urls, u) })
}

// lookup looks up c in the revocation lists of its issuer. It returns the covering list that expires last, or nil if no
// list covers c, and whether c is revoked.
func (ls *lists) lookup(by *x509.Certificate, c *x509.Certificate) (newest *list, revoked bool) {
	for _, x := range ls.issuedBy(by) {
		if !x.covers(c) {
			continue
		}
		revoked = revoked || x.revoked[string(c.SerialNumber.Bytes())]
		if newest == nil || x.next.After(newest.next) {
			newest = x
		}
	}
	return newest, revoked
}
