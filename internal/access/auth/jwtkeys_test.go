package auth

import (
	"encoding/base64"
	"encoding/hex"
	"log/slog"
	"os"
	"runtime"
	"strings"
	"testing"

	"github.com/go-jose/go-jose/v4"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/access/acl"
)

// widen appends zeros to each character, which gives little-endian UTF-16 or UTF-32.
func widen(text, zeros string) string { return strings.Join(strings.Split(text, ""), zeros) + zeros }

func TestPublicKeysInOtherFormatsAreRefused(t *testing.T) {
	const (
		public = "MCowBQYDK2VwAyEAGb9ECWmEzf6FQbrBZ9w7lshQhqowtrbLDFw4rXAxZuE="
		pem    = "-----BEGIN PUBLIC KEY-----\n" + public + "\n-----END PUBLIC KEY-----\n"
		jwk    = `{"kty": "OKP", "crv": "Ed25519", "x": "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}`
		ssh    = "AAAAC3NzaC1lZDI1NTE5AAAAIBm/RAlphM3+hUG6wWfcO5bIUIaqMLa2ywxcOK1wMWbh"
	)
	der, _ := base64.StdEncoding.DecodeString(public)
	for name, file := range map[string]string{
		"UTF-16 without a mark":  widen(pem, "\x00"),
		"UTF-32":                 "\xFF\xFE\x00\x00" + widen(public, "\x00\x00\x00"),
		"PEM appended to UTF-16": "\xFF\xFE\n\x00\n" + pem,
		"PEM in Base64":          base64.StdEncoding.EncodeToString([]byte(pem)),
		"JWK in Base64":          base64.RawURLEncoding.EncodeToString([]byte(jwk)),
		"JWK after two marks":    "\uFEFF\uFEFF" + jwk,
		"JWK after a comment":    "# the issuer\n" + jwk,
		"array of JWKs":          "[" + jwk + "]",
		"Base64 in quotes":       `"` + public + "\"\n",
		"Base64, two keys":       public + "\n" + public + "\n",
		"DER in hexadecimal":     hex.EncodeToString(der),
		"DER, two keys":          string(der) + string(der),
		"DER between lines":      "\n" + string(der[:len(der)-1]) + " \n",
		"OpenSSH":                "ssh-ed25519 " + ssh + " ada\n",
		"RFC 4716":               "---- BEGIN SSH2 PUBLIC KEY ----\n" + ssh + "\n---- END SSH2 PUBLIC KEY ----\n",
		"XML":                    "<RSAKeyValue><Modulus>xjlC</Modulus><Exponent>AQAB</Exponent></RSAKeyValue>",
	} {
		if _, err := parseTokenKeys([]byte(file), unlogged); err == nil || !strings.Contains(err.Error(), "public key") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestSecretsKeepTheirBytes(t *testing.T) {
	for _, want := range []string{
		macKey, " " + macKey + " ", `"` + macKey + `"`, "[" + macKey, "a\r" + macKey, "ssh-rsa " + macKey, "\x30\x40" + macKey,
		"\uFEFF" + macKey, "\uFEFF{" + macKey, "\xFF\xFE" + widen("{"+macKey, "\x00"), "\xFE\xFF" + macKey, strings.Repeat("\x80", 32),
		base64.StdEncoding.EncodeToString([]byte("-----BEGIN PRIVATE KEY-----\n" + macKey)),
	} {
		for _, end := range []string{"", "\n", "\r\n"} {
			if keys, err := parseTokenKeys([]byte(want+end), unlogged); err != nil || string(keys[0].key.([]byte)) != want {
				t.Errorf("%.20q: %v", want, err)
			}
		}
	}
}

func TestABareSecretNeedsEvidence(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("no file modes")
	}
	const page = "\uFEFF<!DOCTYPE html>\n<title>Sign in to the identity provider</title>"
	for _, x := range []struct {
		text       string
		mode       os.FileMode
		algorithms []string
		want       string // "": no error
	}{
		{macKey, 0o600, nil, ""},
		{macKey, 0o644, []string{"HS256"}, ""},
		{macKey, 0o644, nil, "neither PEM nor a JWK"},
		{`{"kty": "oct", "k": "` + macKey + `"}`, 0o644, nil, ""},
		{page, 0o600, []string{"HS256"}, "a web page"},
	} {
		file := write(t, "key", x.text)
		if err := os.Chmod(file, x.mode); err != nil {
			t.Fatal(err)
		}
		err := Check(Options{Methods: []string{JWT}, JWT: JWTOptions{Keys: []string{file}, Algorithms: x.algorithms}})
		if (err == nil) != (x.want == "") || (err != nil && !strings.Contains(err.Error(), x.want)) {
			t.Errorf("%.20q, mode %o, algorithms %v: got %v, want %q", x.text, x.mode, x.algorithms, err, x.want)
		}
	}
}

func TestTheCertificateOfAJWKIsIgnored(t *testing.T) {
	const jwk = `{"kty": "OKP", "crv": "Ed25519", "x": "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo", "x5c": ["AAAA"], "x5t": "?"}`
	if keys, err := parseJWKs([]byte(`{"keys": [`+jwk+`]}`), false, unlogged); len(keys) != 1 {
		t.Errorf("got %v and %v, want one key", keys, err)
	}
}

func TestATokenWithoutItsRulesAllowsNothing(t *testing.T) {
	o := JWTOptions{Keys: []string{write(t, "key", macKey)}, Username: "sub", Rules: "acl"}
	g, _ := open(t, Options{Methods: []string{JWT}, JWT: o})
	a := loginWithToken(g, sign(t, jose.HS256, []byte(macKey), "", ada()))
	q := &broker.AccessRequest{Client: &broker.Client{Username: a.Username, Grant: a.Grant}, Topic: "locks/door"}
	if got := acl.NewAuthorizer(nil).Access(q, nil); a.Code.Failed() || got != broker.Deny {
		t.Errorf("got the login %v and the decision %v, want success and Deny", a.Code, got)
	}
}

var unlogged = slog.New(slog.DiscardHandler)

func TestAPaddedJWKIsAcceptedAndASkippedOneIsLogged(t *testing.T) {
	const padded = `{"kty": "OKP", "crv": "Ed25519", "x": "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo="}`
	var log strings.Builder
	keys, err := parseJWKs([]byte(`{"keys": [`+padded+`, {"kty": "odd"}]}`), false, slog.New(slog.NewTextHandler(&log, nil)))
	if len(keys) != 1 || !strings.Contains(log.String(), "skipped\" number=2") {
		t.Errorf("got %v, %v and the log %q, want one key and a line about the second", keys, err, &log)
	}
}
