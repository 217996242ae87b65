package auth

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/x509"
	"encoding/asn1"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/go-jose/go-jose/v4"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/readable"
)

// tokenKey is a key for verifying tokens. The type of the key determines which signature algorithms are accepted, so a
// forged token cannot have a public key treated as an HMAC secret.
type tokenKey struct {
	id   string // the tokens' kid; "": none
	algs []jose.SignatureAlgorithm
	key  any // public, or a secret

	fetched bool // it comes from a URL
	bare    bool // a secret whose file does not say that it is one
}

// allAlgorithms returns the supported signature algorithms.
func allAlgorithms() []jose.SignatureAlgorithm {
	return []jose.SignatureAlgorithm{
		jose.HS256, jose.HS384, jose.HS512, jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512,
		jose.ES256, jose.ES384, jose.ES512, jose.EdDSA, ed25519Name,
	}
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

// parseTokenKeys parses a file of keys for verifying tokens. The file may contain public keys and certificates in PEM,
// a JWK, a JWK set, or a shared secret. A secret consists of the whole file except the final line break.
func parseTokenKeys(file []byte, log *slog.Logger) ([]tokenKey, error) {
	text, _ := readable.Text(file) // a secret need not be text
	switch trimmed := bytes.TrimSpace(text); {
	case len(trimmed) == 0:
		return nil, errors.New("the file is empty")
	case bytes.HasPrefix(bytes.TrimSpace(file), []byte("{")), jsonObject.Match(trimmed):
		return parseJWKs(trimmed, true, log)
	case bytes.Contains(text, []byte("-----BEGIN ")):
		return parsePEM(text)
	case isPublic(file), isPublic(text): // as a secret, it would let everybody sign tokens
		return nil, fault.New("the public key is not PEM", "convert it to PEM, which has lines with BEGIN and END, and save it as UTF-8")
	case isWebPage(trimmed):
		return nil, fault.New("the file is a web page, not a key", "download the key itself, or set jwt.url to the issuer's JWK set")
	}
	k, err := newTokenKey(bytes.TrimSuffix(bytes.TrimSuffix(file, []byte("\n")), []byte("\r")))
	if err != nil {
		return nil, fault.New(err.Error(), "generate one with `openssl rand -hex 32`")
	}
	k.bare = true
	return []tokenKey{k}, nil
}

// isWebPage reports whether text is HTML or XML, as when a download has saved an error or a login form.
func isWebPage(text []byte) bool {
	kind, _, _ := strings.Cut(http.DetectContentType(text), ";")
	return kind == "text/html" || kind == "text/xml"
}

// jsonObject matches the start of a JSON object. It distinguishes a JWK from a secret that happens to start with a
// byte-order mark and a brace.
var jsonObject = regexp.MustCompile(`^\{\s*["}]`)

// publicText matches the text formats of public keys: PEM, RFC 4716, JWK, OpenSSH and XML. The input must first be
// stripped of spaces and quotes by bareASCII.
var publicText = regexp.MustCompile(
	`--BEGIN\w*(PUBLICKEY|CERTIFICATE)|kty:(RSA|EC|OKP)|(ssh-rsa|ssh-ed25519|ecdsa-sha2-nistp\d+)AAAA|<RSAKeyValue`)

// isPublic reports whether a file has a public key or certificate in a well-known format, also inside Base64 or
// hexadecimal. A raw key, such as the 32 bytes of Ed25519, cannot be told from a secret.
func isPublic(file []byte) bool {
	forms := [][]byte{file}
	text := bareASCII(file)
	unpadded, _, _ := strings.Cut(text, "=")
	for _, decode := range []func(string) ([]byte, error){
		base64.RawStdEncoding.DecodeString, base64.RawURLEncoding.DecodeString, hex.DecodeString,
	} {
		b, _ := decode(unpadded) // the part before an error may be a key
		forms = append(forms, b)
	}
	return slices.ContainsFunc(forms, func(b []byte) bool { return publicText.MatchString(bareASCII(b)) || beginsWithPublicDER(b) })
}

// bareASCII returns only the visible ASCII characters of b, and also drops quotes. ASCII text thus gives the same
// result whether it is encoded in UTF-8, UTF-16 or UTF-32.
func bareASCII(b []byte) string {
	return string(slices.DeleteFunc(slices.Clone(b), func(c byte) bool { return c <= ' ' || c > '~' || c == '"' || c == '\'' }))
}

func beginsWithPublicDER(b []byte) bool {
	var first asn1.RawValue
	if _, err := asn1.Unmarshal(bytes.TrimLeftFunc(b, unicode.IsSpace), &first); err != nil {
		return false
	}
	_, pkix := x509.ParsePKIXPublicKey(first.FullBytes)
	_, pkcs1 := x509.ParsePKCS1PublicKey(first.FullBytes)
	_, cert := x509.ParseCertificate(first.FullBytes)
	return pkix == nil || pkcs1 == nil || cert == nil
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
			return nil, fault.New(fmt.Sprintf("the file contains a %s, not a public key", strings.ToLower(clip(b.Type))),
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

// parseJWKs parses a JWK or a JWK set [RFC 7517]. It logs and skips unusable keys in a set. Symmetric keys are
// accepted only if the parameter secrets is true.
func parseJWKs(text []byte, secrets bool, log *slog.Logger) ([]tokenKey, error) {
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
	for i, raw := range set.Keys {
		k, err := parseJWK(raw, secrets)
		if err != nil {
			log.Info("a token key is skipped", "number", i+1, "err", err)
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

// tidyJWK removes what the library would refuse without need: the padding of base64, and the members that describe the
// key's certificate [RFC 7517, 4.6 to 4.9], which the broker does not use.
func tidyJWK(jwk []byte) []byte {
	var members map[string]json.RawMessage
	if json.Unmarshal(jwk, &members) != nil {
		return jwk // the library names the error
	}
	for _, name := range []string{"x5c", "x5t", "x5t#S256", "x5u"} {
		delete(members, name)
	}
	for _, name := range []string{"n", "e", "x", "y", "k"} {
		var text string
		if json.Unmarshal(members[name], &text) == nil {
			members[name], _ = json.Marshal(strings.TrimRight(text, "=")) // a string cannot fail
		}
	}
	jwk, _ = json.Marshal(members) // they have been decoded
	return jwk
}

func parseJWK(raw []byte, secrets bool) (k tokenKey, err error) {
	var j jose.JSONWebKey
	if err := j.UnmarshalJSON(tidyJWK(raw)); err != nil {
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
