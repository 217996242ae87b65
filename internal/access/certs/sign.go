package certs

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"regexp"
	"time"
)

// backdated is how far in the past the validity of a new certificate starts, so that clients whose clocks are behind
// accept the certificate.
const backdated = 24 * time.Hour

// earliest returns a time that has certainly passed. An earlier reading means that the clock is not set, as on a
// machine without a clock battery.
func earliest() time.Time { return time.Date(2026, time.January, 1, 0, 0, 0, 0, time.UTC) }

// plausible returns now, or the earliest possible time if the clock is not set.
func plausible(now time.Time) time.Time {
	if now.Before(earliest()) {
		return earliest()
	}
	return now
}

// authorityYears is how long an authority lasts.
const authorityYears = 40

// authorityKeys holds the root certificate and private keys that an Authority generates once.
type authorityKeys struct {
	root           *x509.Certificate
	signer, server crypto.Signer
}

// storedKeys is the stored form of authorityKeys, with each field in DER.
type storedKeys struct {
	Root   []byte `json:"root"`
	Signer []byte `json:"signer"`
	Server []byte `json:"server"`
}

// newKeys generates a root certificate with its key, and the key for the servers. The root has no name constraints,
// because mbedTLS 2.28 cannot parse them when they are critical. Its validity starts at a fixed date, because the clock
// may be far ahead.
func newKeys(useECDSA bool, now time.Time) (s storedKeys, err error) {
	var keys [2]crypto.Signer
	for i, der := range []*[]byte{&s.Signer, &s.Server} {
		if useECDSA {
			keys[i], err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		} else {
			keys[i], err = rsa.GenerateKey(rand.Reader, 2048)
		}
		if err == nil {
			*der, err = x509.MarshalPKCS8PrivateKey(keys[i])
		}
		if err != nil {
			return s, err
		}
	}
	t := &x509.Certificate{
		Subject:   pkix.Name{CommonName: "Myelin authority " + rand.Text()[:8]}, // clients look up authorities by name
		NotBefore: earliest().Add(-backdated), NotAfter: now.AddDate(authorityYears, 0, 0),
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
		IsCA:     true, BasicConstraintsValid: true, MaxPathLenZero: true,
	}
	s.Root, err = x509.CreateCertificate(rand.Reader, t, t, keys[0].Public(), keys[0])
	return s, err
}

// parseKeys reads storedKeys from JSON.
func parseKeys(text []byte) (*authorityKeys, error) {
	var s storedKeys
	if err := json.Unmarshal(text, &s); err != nil {
		return nil, fmt.Errorf("read the CA keys: %w", err)
	}
	root, err := x509.ParseCertificate(s.Root)
	signer, errSigner := x509.ParsePKCS8PrivateKey(s.Signer)
	server, errServer := x509.ParsePKCS8PrivateKey(s.Server)
	k := &authorityKeys{root: root}
	k.signer, _ = signer.(crypto.Signer)
	k.server, _ = server.(crypto.Signer)
	if err != nil || k.signer == nil || k.server == nil {
		return nil, errors.Join(errors.New("the stored CA keys are damaged"), err, errSigner, errServer)
	}
	return k, nil
}

// sign issues a server certificate for names. IP addresses are also listed as DNS names, because mbedTLS 2.28 and
// BearSSL compare only DNS names.
func (k *authorityKeys) sign(names []string, now, until time.Time) (*x509.Certificate, error) {
	t := &x509.Certificate{
		Subject: pkix.Name{CommonName: "Myelin broker"}, DNSNames: names,
		NotBefore: now.Add(-backdated), NotAfter: until,
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		BasicConstraintsValid: true,
	}
	if _, ok := k.server.(*rsa.PrivateKey); ok {
		t.KeyUsage |= x509.KeyUsageKeyEncipherment // see Options.RSAKeyExchange
	}
	for _, n := range names {
		if ip := net.ParseIP(n); ip != nil {
			t.IPAddresses = append(t.IPAddresses, ip)
		}
	}
	der, err := x509.CreateCertificate(rand.Reader, t, k.root, k.server.Public(), k.signer)
	if err != nil {
		return nil, err
	}
	return x509.ParseCertificate(der)
}

var hostName = regexp.MustCompile(`^[\w-]{1,63}(\.[\w-]{1,63})*$`)

// CheckName returns an error if an Authority cannot write a name into a certificate.
func CheckName(name string) error {
	if net.ParseIP(name) == nil && (len(name) > 253 || !hostName.MatchString(name)) {
		return fmt.Errorf("%q is neither a host name nor an IP address", name)
	}
	return nil
}
