package certs

import (
	"bytes"
	"crypto/x509"
	"encoding/asn1"
)

// parseList parses a DER revocation list. It also accepts version 1, which OpenSSL writes when `crlnumber` is not
// configured and which crypto/x509 rejects. Such a list is converted to version 2 by inserting the version field.
func parseList(der []byte) (*x509.RevocationList, error) {
	r, refusal := x509.ParseRevocationList(der)
	if refusal == nil {
		return r, nil
	}
	var parts struct{ Content, Algorithm, Signature asn1.RawValue }
	_, err := asn1.Unmarshal(der, &parts)
	if err != nil || bytes.HasPrefix(parts.Content.Bytes, []byte{asn1.TagInteger}) {
		return nil, refusal
	}
	signed := parts.Content.FullBytes
	version2 := []byte{asn1.TagInteger, 1, 1}
	parts.Content.FullBytes = nil
	parts.Content.Bytes = append(version2, parts.Content.Bytes...)
	der, err = asn1.Marshal(parts)
	if err == nil {
		r, err = x509.ParseRevocationList(der)
	}
	if err != nil {
		return nil, err
	}
	r.RawTBSRevocationList = signed
	return r, nil
}

// signerOf finds the authority that signed the revocation list r. If no authority has the name of the list's issuer,
// the result holds only that name and no public key.
func signerOf(r *x509.RevocationList, authorities []*x509.Certificate) (_ issuer, err error) {
	for _, a := range authorities {
		if !bytes.Equal(a.RawSubject, r.RawIssuer) {
			continue
		}
		err = r.CheckSignatureFrom(a)
		if err == nil {
			return issuerOf(a), nil
		}
	}
	return issuer{name: string(r.RawIssuer)}, err
}
