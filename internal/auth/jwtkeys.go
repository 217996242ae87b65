package auth

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/go-jose/go-jose/v4"

	"github.com/myelin-mqtt/myelin/internal/readable"
)

// tokenKey is a key for verifying tokens. Its type determines the algorithms, so a public key is never used as a
// secret.
type tokenKey struct {
	id   string // the tokens' kid; "": none
	algs []jose.SignatureAlgorithm
	key  any // public, or a secret

	fetched bool // it comes from a URL
}

// Algorithms returns the supported signature algorithms.
func Algorithms() []string {
	return []string{"HS256", "HS384", "HS512", "RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "ES512", "EdDSA"}
}

func allAlgorithms() (all []jose.SignatureAlgorithm) {
	for _, a := range Algorithms() {
		all = append(all, jose.SignatureAlgorithm(a))
	}
	return append(all, ed25519Name)
}

const leastRSA = 2048 // bits

// newTokenKey determines the algorithms of a key. Its errors do not contain the key.
func newTokenKey(key any) (tokenKey, error) {
	k := tokenKey{key: key}
	switch x := key.(type) {
	case *rsa.PublicKey:
		if x.N.BitLen() < leastRSA {
			return k, fmt.Errorf("the RSA key has %d bits; at least %d are required", x.N.BitLen(), leastRSA)
		}
		k.algs = []jose.SignatureAlgorithm{jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512}
	case *ecdsa.PublicKey:
		alg := map[string]jose.SignatureAlgorithm{"P-256": jose.ES256, "P-384": jose.ES384, "P-521": jose.ES512}[x.Curve.Params().Name]
		if alg == "" {
			return k, errors.New("the curve is not P-256, P-384 or P-521")
		}
		k.algs = []jose.SignatureAlgorithm{alg}
	case ed25519.PublicKey:
		k.algs = []jose.SignatureAlgorithm{jose.EdDSA, ed25519Name}
	case []byte: // [RFC 7518, 3.2]: as long as the hash
		for i, alg := range []jose.SignatureAlgorithm{jose.HS256, jose.HS384, jose.HS512} {
			if len(x) >= 32+16*i {
				k.algs = append(k.algs, alg)
			}
		}
		if k.algs == nil {
			return k, fmt.Errorf("the secret has %d bytes; at least 32 are required", len(x))
		}
	default:
		return k, fmt.Errorf("keys of this kind cannot sign tokens (%T)", key)
	}
	return k, nil
}

// parseTokenKeys parses a file with keys: PEM with public keys and certificates, a JWK or a JWK set, or a secret,
// which is the whole file without the final line break.
func parseTokenKeys(file []byte) ([]tokenKey, error) {
	text, _ := readable.Text(file) // a secret need not be text
	switch trimmed := bytes.TrimSpace(text); {
	case len(trimmed) == 0:
		return nil, errors.New("the file is empty")
	case trimmed[0] == '{':
		return parseJWKs(trimmed, true)
	case bytes.Contains(text, []byte("-----BEGIN ")):
		return parsePEM(text)
	case isPublic(trimmed), isPublic(file), isPublic(bytes.TrimSpace(file)): // as a secret, it would let everybody sign tokens
		return nil, hinted("the public key is not PEM", "convert it to PEM, which has lines with BEGIN and END")
	}
	k, err := newTokenKey(bytes.TrimSuffix(bytes.TrimSuffix(file, []byte("\n")), []byte("\r")))
	if err != nil {
		return nil, hinted(err.Error(), "`openssl rand -hex 32` makes one")
	}
	return []tokenKey{k}, nil
}

// isPublic reports whether the text is a public key or certificate, in DER or Base64.
func isPublic(text []byte) bool {
	der := [][]byte{text}
	packed := strings.Join(strings.Fields(string(text)), "")
	for _, enc := range []*base64.Encoding{base64.StdEncoding, base64.RawStdEncoding, base64.URLEncoding, base64.RawURLEncoding} {
		if b, err := enc.DecodeString(packed); err == nil {
			der = append(der, b)
		}
	}
	return slices.ContainsFunc(der, func(b []byte) bool {
		_, pkix := x509.ParsePKIXPublicKey(b)
		_, pkcs1 := x509.ParsePKCS1PublicKey(b)
		_, cert := x509.ParseCertificate(b)
		return pkix == nil || pkcs1 == nil || cert == nil
	})
}

func parsePEM(text []byte) (keys []tokenKey, err error) {
	for b, rest := pem.Decode(text); b != nil; b, rest = pem.Decode(rest) {
		var key any
		switch b.Type {
		case "PUBLIC KEY":
			key, err = x509.ParsePKIXPublicKey(b.Bytes)
		case "RSA PUBLIC KEY":
			key, err = x509.ParsePKCS1PublicKey(b.Bytes)
		case "CERTIFICATE":
			var c *x509.Certificate
			if c, err = x509.ParseCertificate(b.Bytes); err == nil {
				key = c.PublicKey
			}
		default:
			return nil, hinted(fmt.Sprintf("the file contains a %s, not a public key", strings.ToLower(clip(b.Type))),
				"`openssl pkey -in FILE -pubout` writes the public key; only the issuer of the tokens needs the private one")
		}
		if err != nil {
			return nil, err
		}
		k, err := newTokenKey(key)
		if err != nil {
			return nil, err
		}
		keys = append(keys, k)
	}
	if len(keys) == 0 {
		return nil, errors.New("it has no complete PEM block")
	}
	return keys, nil
}

// maxKeys bounds the keys of a JWK set.
const maxKeys = 1000

// parseJWKs parses a JWK or a JWK set [RFC 7517]. Unusable keys of a set are ignored. secrets allows symmetric keys.
func parseJWKs(text []byte, secrets bool) ([]tokenKey, error) {
	var set struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if err := json.Unmarshal(text, &set); err != nil {
		return nil, fmt.Errorf("not JSON: %w", err)
	}
	if set.Keys == nil {
		set.Keys = []json.RawMessage{text}
	}
	if len(set.Keys) > maxKeys {
		return nil, fmt.Errorf("more than %d keys", maxKeys)
	}
	var keys []tokenKey
	last := errors.New("the set is empty")
	for _, raw := range set.Keys {
		k, err := parseJWK(raw, secrets)
		if err != nil {
			last = err
			continue
		}
		keys = append(keys, k)
	}
	if len(keys) == 0 {
		return nil, fmt.Errorf("no key for signatures: %w", last)
	}
	return keys, nil
}

func parseJWK(raw []byte, secrets bool) (k tokenKey, err error) {
	var j jose.JSONWebKey
	if err := j.UnmarshalJSON(raw); err != nil {
		return k, err
	}
	if _, symmetric := j.Key.([]byte); symmetric && !secrets {
		return k, errors.New("symmetric keys are not allowed here, because they would not be secret")
	} else if !symmetric && !j.IsPublic() {
		j = j.Public()
	}
	if j.Use != "" && j.Use != "sig" {
		return k, errors.New("the key is not for signatures")
	}
	if k, err = newTokenKey(j.Key); err != nil {
		return k, err
	}
	k.id = j.KeyID
	if j.Algorithm != "" { // the key is for this algorithm only
		k.algs = slices.DeleteFunc(k.algs, func(a jose.SignatureAlgorithm) bool {
			return plainAlgorithm(a) != plainAlgorithm(jose.SignatureAlgorithm(j.Algorithm))
		})
		if len(k.algs) == 0 {
			return k, fmt.Errorf("the key does not match its algorithm %q", clip(j.Algorithm))
		}
	}
	return k, nil
}
