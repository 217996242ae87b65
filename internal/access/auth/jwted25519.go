package auth

import (
	"crypto/ed25519"
	"errors"
	"strings"

	"github.com/go-jose/go-jose/v4"
)

// ed25519Name is the name that RFC 9864 gives to EdDSA with an Ed25519 key. No other EdDSA keys are supported, so
// "Ed25519" and "EdDSA" are equivalent here.
const ed25519Name jose.SignatureAlgorithm = "Ed25519"

// plainAlgorithm returns the name that the configuration uses for a signature algorithm. "Ed25519" becomes "EdDSA", and
// other names are unchanged.
func plainAlgorithm(a jose.SignatureAlgorithm) string {
	if a == ed25519Name {
		return string(jose.EdDSA)
	}
	return string(a)
}

var errSignature = errors.New("the signature is wrong")

// verifySignature returns the token's payload if it was signed with key. It verifies the algorithm "Ed25519" itself,
// because go-jose does not know that name.
func verifySignature(token string, sig *jose.JSONWebSignature, key any) ([]byte, error) {
	s := sig.Signatures[0]
	if s.Header.Algorithm != string(ed25519Name) {
		return sig.Verify(key)
	}
	public, ok := key.(ed25519.PublicKey)
	end := strings.LastIndexByte(token, '.')
	for _, name := range []jose.HeaderKey{"crit", "b64"} { // extensions that change the meaning of a token are not supported
		if _, there := s.Header.ExtraHeaders[name]; there {
			ok = false
		}
	}
	if !ok || end < 0 || !ed25519.Verify(public, []byte(token[:end]), s.Signature) {
		return nil, errSignature
	}
	return sig.UnsafePayloadWithoutVerification(), nil
}
