package certs

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"time"
)

// staple loads the OCSP response for leaf, and returns it with its expiry time, if any. It returns nil if the response
// has expired or belongs to another certificate, because clients would reject it.
func (l *loader) staple(file string, leaf *x509.Certificate) (der []byte, until time.Time) {
	text := l.read(file)
	if text == nil {
		return nil, until
	}
	until, err := parseStaple(text, leaf.SerialNumber)
	switch {
	case errors.Is(err, errOtherCertificate) && !mustStaple(leaf):
		l.warn("%s: the OCSP response is not for %s, so it is not sent: get a new one", file, name(leaf))
	case errors.Is(err, errOtherCertificate):
		l.fault(file, "OCSP response: "+err.Error()+", but this one requires its own",
			"write the response for the new certificate into the file")
	case err != nil:
		l.fault(file, "OCSP response: "+err.Error(), "`openssl ocsp -issuer CA -cert CERT -url URL -respout FILE` writes one")
	case !until.IsZero() && l.now.After(until):
		l.warn("%s: the OCSP response expired at %s, so it is not sent", file, until.Format(time.RFC3339))
	default:
		return text, until
	}
	return nil, time.Time{}
}

// The fields of a response that are used, RFC 6960, 4.2.1.
type (
	ocspResponse struct {
		Status asn1.Enumerated
		Bytes  struct {
			Type     asn1.ObjectIdentifier
			Response []byte
		} `asn1:"explicit,tag:0,optional"`
	}
	ocspBasic struct {
		Data struct {
			Version   int `asn1:"explicit,tag:0,optional"`
			Responder asn1.RawValue
			Produced  time.Time `asn1:"generalized"`
			Single    []ocspSingle
			More      asn1.RawValue `asn1:"optional"`
		}
		Algorithm pkix.AlgorithmIdentifier
		Signature asn1.BitString
		Certs     asn1.RawValue `asn1:"explicit,tag:0,optional"`
	}
	ocspSingle struct {
		ID struct {
			Hash      pkix.AlgorithmIdentifier
			Name, Key []byte
			Serial    *big.Int
		}
		Status asn1.RawValue // [0]: good, [1]: revoked, [2]: unknown
		This   time.Time     `asn1:"generalized"`
		Next   time.Time     `asn1:"generalized,explicit,tag:0,optional"`
		More   asn1.RawValue `asn1:"optional"`
	}
)

// parseStaple returns when the OCSP response for the given serial number expires. It leaves checking the signature to
// clients.
func parseStaple(der []byte, serial *big.Int) (until time.Time, err error) {
	var r ocspResponse
	if rest, err := asn1.Unmarshal(der, &r); err != nil || len(rest) > 0 {
		return until, errors.New("it is invalid")
	}
	if r.Status != 0 {
		return until, fmt.Errorf("the responder refused with status %d", r.Status)
	}
	var b ocspBasic
	if rest, err := asn1.Unmarshal(r.Bytes.Response, &b); err != nil || len(rest) > 0 {
		return until, errors.New("it is invalid")
	}
	for _, s := range b.Data.Single {
		if s.ID.Serial == nil || s.ID.Serial.Cmp(serial) != 0 {
			continue
		}
		if s.Status.Class != asn1.ClassContextSpecific || s.Status.Tag != 0 {
			return until, errors.New("the status of the certificate is not good")
		}
		return s.Next, nil
	}
	return until, errOtherCertificate
}

var errOtherCertificate = errors.New("it is for another certificate")

// mustStaple reports whether clients accept the certificate only with an OCSP response: it has the TLS feature
// status_request. [RFC 7633]
func mustStaple(leaf *x509.Certificate) bool {
	for _, x := range leaf.Extensions {
		var features []int
		if x.Id.Equal(asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 1, 24}) {
			_, err := asn1.Unmarshal(x.Value, &features)
			return err != nil || slices.Contains(features, 5)
		}
	}
	return false
}
