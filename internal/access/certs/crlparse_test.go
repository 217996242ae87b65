package certs

import (
	"crypto"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/test/pki"
)

func TestTheListOfAnAuthorityThatClientsSendAlong(t *testing.T) {
	w := newWorld(t)
	later := time.Now().Add(24 * time.Hour)
	sub := w.ca.Sub("sub")
	good := sub.Client("good")
	stolen := sub.Client("stolen")
	w.o.Clients = Required
	w.o.ClientCA = w.ca.File
	for list, want := range map[string]map[*pki.Leaf]string{
		sub.Revoke("sub.crl", later, stolen.X509):               {good: "<nil>", stolen: "is revoked"},
		pki.New(t.TempDir(), "sub").Revoke("forged.crl", later): {stolen: "there is no revocation list"},
	} {
		w.o.CRL = []string{w.ca.Revoke("root.crl", later), list}
		s := w.open()
		for leaf, text := range want {
			if _, _, got, _ := runHandshake(t, s, w.client(leaf)); !strings.Contains(fmt.Sprint(got), text) {
				t.Errorf("%s with %s: got %v, want %s", leaf.Cert, list, got, text)
			}
		}
	}
}

func TestAListOfVersion1(t *testing.T) {
	leaf := newWorld(t).server // its key stands in for that of an authority
	now := time.Now().UTC()
	algorithm := pkix.AlgorithmIdentifier{Algorithm: asn1.ObjectIdentifier{1, 2, 840, 10045, 4, 3, 2}}
	content, contentErr := asn1.Marshal([]any{algorithm, leaf.X509.Subject.ToRDNSequence(), now, now, [][]any{{7, now}}})
	signature, signErr := crypto.SignMessage(leaf.TLS.PrivateKey.(crypto.Signer), nil, content, crypto.SHA256)
	der, err := asn1.Marshal([]any{asn1.RawValue{FullBytes: content}, algorithm, asn1.BitString{Bytes: signature}})
	if err := errors.Join(contentErr, signErr, err); err != nil {
		t.Fatal(err)
	}
	r, err := parseList(der)
	if err != nil {
		t.Fatal(err)
	}
	err = leaf.X509.CheckSignature(r.SignatureAlgorithm, r.RawTBSRevocationList, r.Signature)
	if got := r.RevokedCertificateEntries; err != nil || len(got) != 1 || got[0].SerialNumber.Int64() != 7 {
		t.Errorf("got %v and %v, want a valid list with the serial number 7", got, err)
	}
}
