package auth

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/access/acl"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/packet"
)

const macKey = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"

// sign makes a token.
func sign(t testing.TB, alg jose.SignatureAlgorithm, key any, kid string, claims map[string]any) string {
	t.Helper()
	s, err := jose.NewSigner(jose.SigningKey{Algorithm: alg, Key: jose.JSONWebKey{Key: key, KeyID: kid}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	text, err := json.Marshal(claims)
	if err != nil {
		t.Fatal(err)
	}
	x, err := s.Sign(text)
	if err != nil {
		t.Fatal(err)
	}
	token, err := x.CompactSerialize()
	if err != nil {
		t.Fatal(err)
	}
	return token
}

func ada(more ...any) map[string]any {
	c := map[string]any{"sub": "ada", "exp": time.Now().Add(time.Hour).Unix()}
	for i := 0; i < len(more); i += 2 {
		c[more[i].(string)] = more[i+1]
	}
	return c
}

func public(t *testing.T, key crypto.PublicKey) string {
	t.Helper()
	der, err := x509.MarshalPKIXPublicKey(key)
	if err != nil {
		t.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}))
}

// loginWithToken logs in with a token as the password.
func loginWithToken(g *Authenticator, token string) broker.AuthAnswer {
	return ask(g, &broker.AuthRequest{Client: &broker.Client{ID: "c", Version: packet.V5}, Password: []byte(token)})
}

// TestTokensOfAllKinds checks that each algorithm works with its key, and that no key works with another algorithm.
func TestTokensOfAllKinds(t *testing.T) {
	r, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	curve := func(c elliptic.Curve) *ecdsa.PrivateKey {
		k, err := ecdsa.GenerateKey(c, rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		return k
	}
	p256 := curve(elliptic.P256())
	p384 := curve(elliptic.P384())
	p521 := curve(elliptic.P521())
	_, ed, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	kinds := []struct {
		name string
		file string
		key  any
		algs string
	}{
		{"secret", macKey + "\n", []byte(macKey), "HS256 HS384 HS512"},
		{"rsa", public(t, r.Public()), r, "RS256 RS384 RS512 PS256 PS384 PS512"},
		{"p256", public(t, p256.Public()), p256, "ES256"},
		{"p384", public(t, p384.Public()), p384, "ES384"},
		{"p521", public(t, p521.Public()), p521, "ES512"},
		{"ed", public(t, ed.Public()), ed, "EdDSA"},
	}
	for _, k := range kinds {
		g, log := open(t, Options{Methods: []string{JWT}, JWT: JWTOptions{Keys: []string{write(t, k.name, k.file)}, Username: "sub"}})
		for _, by := range kinds {
			for alg := range strings.FieldsSeq(by.algs) {
				want := packet.BadUserNameOrPassword
				if by.name == k.name {
					want = packet.Success
				}
				a := loginWithToken(g, sign(t, jose.SignatureAlgorithm(alg), by.key, "", ada()))
				if a.Code != want || (a.Code == packet.Success && a.Username != "ada") {
					t.Errorf("%s with a key for %s: %+v\n%s", alg, k.name, a, log)
				}
			}
		}
		// The public key's text must not work as a shared secret.
		if k.name != "secret" {
			for _, text := range []string{k.file, strings.TrimSpace(k.file)} {
				if a := loginWithToken(g, sign(t, jose.HS256, []byte(text), "", ada())); a.Code != packet.BadUserNameOrPassword {
					t.Errorf("%s: its public key signs", k.name)
				}
			}
		}
		part := func(s string) string { return base64.RawURLEncoding.EncodeToString([]byte(s)) }
		claims, _ := json.Marshal(ada())
		for _, alg := range []string{"none", "None", "", "HS256"} {
			if a := loginWithToken(g, part(`{"alg":"`+alg+`"}`)+"."+part(string(claims))+"."); a.Code != packet.BadUserNameOrPassword {
				t.Errorf("alg %q without a signature: %v", alg, a)
			}
		}
	}
}

func TestClaims(t *testing.T) {
	o := Options{Methods: []string{JWT}, JWT: JWTOptions{
		Keys: []string{write(t, "s", macKey)}, Algorithms: []string{"HS256"}, Issuer: "me",
		Audience: []string{"mqtt", "iot"}, Leeway: time.Minute,
		Username: "name", ClientID: "device", Rules: "acl",
	}}
	g, log := open(t, o)
	good := func(more ...any) map[string]any {
		c := ada("name", "ada", "device", "c", "iss", "me", "aud", "mqtt")
		for i := 0; i < len(more); i += 2 {
			c[more[i].(string)] = more[i+1]
			if more[i+1] == nil {
				delete(c, more[i].(string))
			}
		}
		return c
	}
	now := time.Now().Unix()
	for i, x := range []struct {
		claims map[string]any
		why    string // "": let in
	}{
		{good(), ""},
		{good("aud", []string{"x", "iot"}), ""},
		{good("exp", now-30, "nbf", now+30), ""},
		{good("exp", now-90), "it expired at"},
		{good("nbf", now+90), "it is not valid before"},
		{good("exp", nil), "it has no exp"},
		{good("exp", "soon"), "claim exp is invalid"},
		{good("exp", -1), "claim exp is"},
		{good("exp", nil, "EXP", now+99), "it has no exp"},
		{good("nbf", []int{1}), "claim nbf is"},
		{good("iss", "you"), `its issuer is \"you\"`},
		{good("iss", nil), `its issuer is`},
		{good("iss", []string{"me", "you"}), `its issuer is`},
		{good("aud", "x"), `its audience is \"x\"`},
		{good("aud", nil), `its audience is`},
		{good("aud", nil, "token_use", "access", "client_id", "mqtt"), ""},
		{good("aud", nil, "token_use", "access", "client_id", "shop"), `its audience is \"shop\"`},
		{good("aud", "api", "token_use", "access", "client_id", "mqtt"), `its audience is \"api\"`},
		{good("aud", []string{}, "token_use", "access", "client_id", "mqtt"), `its audience is`},
		{good("aud", nil, "token_use", "id", "client_id", "mqtt"), `its audience is`},
		{good("aud", nil, "client_id", "mqtt"), `its audience is`},
		{good("name", nil), "claim name contains no valid name"},
		{good("name", 7), "claim name contains no valid name"},
		{good("name", "a\x00"), "claim name contains no valid name"},
		{good("device", "d"), `the token is for client ID \"d\"`},
		{good("device", nil), "claim device contains no valid name"},
		{good("acl", "all"), "claim acl: expected a list of rules"},
		{good("acl", []any{map[string]any{"allow": "publish", "topics": []string{"a"}}}), ""},
	} {
		a := loginWithToken(g, sign(t, jose.HS256, []byte(macKey), "", x.claims))
		if (a.Code == packet.Success) != (x.why == "") || !strings.Contains(log.String(), x.why) {
			t.Errorf("%d: %v, want %q:\n%s", i, a, x.why, log)
		}
		if a.Code == packet.Success && (a.Username != "ada" || a.Expires.Before(time.Now())) {
			t.Errorf("case %d: got %+v, want user ada and an expiry in the future", i, a)
		}
		if _, granted := a.Grant.(*acl.Policy); granted != (x.why == "") {
			t.Errorf("case %d: got grant %v, want a grant exactly if the token is valid", i, a.Grant)
		}
	}
	for _, token := range []string{
		"", "secret", "ey..", "eyJ.a.b", sign(t, jose.HS512, []byte(macKey), "", good()),
		sign(t, jose.HS256, []byte(macKey), "", good()) + "x",
	} {
		if a := loginWithToken(g, token); a.Code == packet.Success {
			t.Errorf("%q is let in", token)
		}
	}
	// A token also works in enhanced authentication. Re-authentication accepts only the same user.
	r := &broker.AuthRequest{
		Client: &broker.Client{ID: "c", Username: "ada"}, Method: TokenMethod,
		Data: []byte(sign(t, jose.HS256, []byte(macKey), "", good())),
	}
	if a := ask(g, r); a.Code != packet.Success {
		t.Errorf("got %+v, want success", a)
	}
	r.Reauthenticate = true
	r.Client.Username = "eve"
	if a := ask(g, r); a.Code != packet.NotAuthorized {
		t.Errorf("reauthentication as another user: got %+v, want code %v", a, packet.NotAuthorized)
	}
	if strings.Contains(log.String(), "eyJ") {
		t.Error("a token is in the log")
	}
}

func TestKeyFiles(t *testing.T) {
	_, ed, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	der, _ := x509.MarshalPKIXPublicKey(ed.Public())
	private, _ := x509.MarshalPKCS8PrivateKey(ed)
	for text, want := range map[string]string{
		"":          "the file is empty",
		"short":     "the secret has 5 bytes; at least 32 are required",
		string(der): "the public key is not PEM",
		base64.StdEncoding.EncodeToString(der) + "\n":                               "the public key is not PEM",
		string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})): "the file contains a private key, not a public key",
		`{"keys":[]}`:              "no key for signatures: the set is empty",
		`{"kty":"oct","k":"AAAA"}`: "no key for signatures: the secret has 3 bytes; at least 32 are required",
		`{"kty":"OKP","crv":"Ed25519","use":"enc",` +
			`"x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}`: "no key for signatures: the key is not for signatures",
		`{"kty":"OKP","crv":"Ed25519","alg":"HS256",` +
			`"x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}`: `no key for signatures: the key does not match its algorithm "HS256"`,
	} {
		if keys, err := parseTokenKeys([]byte(text), unlogged); err == nil || err.Error() != want {
			t.Errorf("%q: %v %v, want %s", text, keys, err, want)
		}
	}
	if keys, err := parseJWKs([]byte(`{"keys":[{"kty":"oct","k":"`+strings.Repeat("A", 64)+`"}]}`), false, unlogged); err == nil {
		t.Error("a secret from a URL", keys)
	}
}

// TestKeysFromURL checks that keys are fetched, and kept while the server fails. An unknown key causes another fetch,
// at a limited rate.
func TestKeysFromURL(t *testing.T) {
	_, one, _ := ed25519.GenerateKey(rand.Reader)
	_, two, _ := ed25519.GenerateKey(rand.Reader)
	set := func(keys map[string]ed25519.PrivateKey) string {
		var s jose.JSONWebKeySet
		for id, k := range keys {
			s.Keys = append(s.Keys, jose.JSONWebKey{Key: k.Public(), KeyID: id, Use: "sig"})
		}
		b, _ := json.Marshal(s)
		return string(b)
	}
	var text atomic.Value
	var asked atomic.Int32
	text.Store("")
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		asked.Add(1)
		if s := text.Load().(string); s == "" {
			w.WriteHeader(http.StatusInternalServerError)
		} else {
			fmt.Fprint(w, s)
		}
	}))
	defer server.Close()
	g, _ := open(t, Options{
		Methods: []string{JWT}, JWT: JWTOptions{URL: server.URL, Audience: []string{"m"}, Refresh: time.Hour, Username: "sub"},
	})
	web := g.now.Load().methods[JWT].(*jwt).web
	after := func(d time.Duration) { // as if it had passed
		web.mu.Lock()
		web.tried = clock.NewMark().Add(-d)
		web.mu.Unlock()
	}
	later := func() { after(fetchGap) }
	f := func(key ed25519.PrivateKey, kid string, want packet.Reason) {
		t.Helper()
		if a := loginWithToken(g, sign(t, jose.EdDSA, key, kid, ada("aud", "m"))); a.Code != want {
			t.Errorf("%s: %v, want %v", kid, a, want)
		}
	}
	f(one, "1", packet.ServerUnavailable) // fail closed
	text.Store(set(map[string]ed25519.PrivateKey{"1": one}))
	after(fetchGap / 2) // without any keys, the next fetch comes sooner
	f(one, "1", packet.Success)
	n := asked.Load()
	for range 5 {
		f(two, "2", packet.BadUserNameOrPassword)
		f(two, "1", packet.BadUserNameOrPassword)
	}
	if asked.Load() != n {
		t.Error("a token makes the broker ask each time")
	}
	text.Store(set(map[string]ed25519.PrivateKey{"1": one, "2": two}))
	later()
	f(two, "2", packet.Success)
	text.Store("")
	later()
	f(one, "3", packet.ServerUnavailable)
	f(one, "1", packet.Success)

	// A key without a name is replaced by another one.
	text.Store(set(map[string]ed25519.PrivateKey{"": one}))
	later()
	f(one, "3", packet.Success)
	text.Store(set(map[string]ed25519.PrivateKey{"": two}))
	n = asked.Load()
	f(two, "", packet.BadUserNameOrPassword) // not for every token
	if asked.Load() != n {
		t.Error("a token without kid makes the broker ask each time")
	}
	later()
	f(two, "", packet.Success)
}

// TestKeyFilesAreFollowed checks that changed key files are reloaded without a signal.
func TestKeyFilesAreFollowed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file := write(t, "s", macKey)
		g, _ := open(t, Options{Methods: []string{JWT}, JWT: JWTOptions{Keys: []string{file}, Username: "sub"}})
		next := strings.ToUpper(macKey) + "x"
		write(t, file, next)
		for range 2 {
			if err := g.eachFile(reloadIfChanged); err != nil {
				t.Error(err)
			}
		}
		if a := loginWithToken(g, sign(t, jose.HS256, []byte(next), "", ada())); a.Code != packet.Success {
			t.Errorf("token with the new key: got %+v, want success", a)
		}
		if a := loginWithToken(g, sign(t, jose.HS256, []byte(macKey), "", ada())); a.Code == packet.Success {
			t.Error("the old secret is good")
		}
		g.Close()
	})
}

// FuzzToken checks that only tokens signed with the keys are accepted.
func FuzzToken(f *testing.F) {
	good := sign(f, jose.HS256, []byte(macKey), "", map[string]any{"sub": "ada", "exp": int64(1 << 39)})
	f.Add(good)
	f.Add(strings.Replace(good, ".", "..", 1))
	f.Add("eyJhbGciOiJub25lIn0.e30.")
	f.Add(`eyJhbGciOiJIUzI1NiIsImNyaXQiOlsiYjY0Il0sImI2NCI6ZmFsc2V9.e30.AAAA`)
	keys, err := parseTokenKeys([]byte(macKey), unlogged)
	if err != nil {
		f.Fatal(err)
	}
	m := &jwt{o: JWTOptions{Username: "sub"}, algs: allAlgorithms(), pool: newPool(1, 1, time.Minute)}
	f.Cleanup(m.pool.close)
	m.local.Store(&keys)
	f.Fuzz(func(t *testing.T, token string) {
		done := make(chan answer, 1)
		m.check(&request{AuthRequest: &broker.AuthRequest{Client: &broker.Client{}, Password: []byte(token)}}, func(a answer) { done <- a })
		if a := <-done; a.verdict == yes && strings.TrimRight(token, "=") != good &&
			token[:strings.LastIndex(token, ".")] != good[:strings.LastIndex(good, ".")] {
			t.Errorf("%q is let in", token)
		}
	})
}

// FuzzClaims checks that parsing any signed claims terminates, and that an accepted client has a name.
func FuzzClaims(f *testing.F) {
	f.Add(`{"sub":"ada","exp":1e9,"nbf":1,"aud":["a"],"acl":[{"allow":"both","topics":["#"]}]}`)
	f.Add(`{"sub":"","exp":1e999}`)
	m := &jwt{o: JWTOptions{Username: "sub", Rules: "acl"}}
	f.Fuzz(func(t *testing.T, payload string) {
		x, err := m.claims(&request{AuthRequest: &broker.AuthRequest{Client: &broker.Client{}}}, []byte(payload), time.Unix(1000, 0))
		if err == nil && x.verdict == yes && (checkName(x.user) != nil || !x.expires.After(time.Unix(1000, 0))) {
			t.Errorf("accepted %+v, want a valid user name and an expiry in the future", x)
		}
	})
}

// FuzzTokenKeys: every key that is read has algorithms of one kind.
func FuzzTokenKeys(f *testing.F) {
	f.Add(macKey)
	f.Add(`{"keys":[{"kty":"oct","k":"AAAA"},{"kty":"OKP","crv":"Ed25519","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}`)
	f.Add("-----BEGIN PUBLIC KEY-----\nMCowBQYDK2VwAyEAGb9ECWmEzf6FQbrBZ9w7lshQhqowtrbLDFw4rXAxZuE=\n-----END PUBLIC KEY-----\n")
	f.Fuzz(func(t *testing.T, text string) {
		keys, err := parseTokenKeys([]byte(text), unlogged)
		if (err == nil) != (len(keys) > 0) {
			t.Fatal("keys, or an error")
		}
		for _, k := range keys {
			_, symmetric := k.key.([]byte)
			for _, a := range k.algs {
				if strings.HasPrefix(string(a), "HS") != symmetric {
					t.Errorf("a key of type %T allows %s, want HMAC algorithms for secrets and for no other key", k.key, a)
				}
			}
		}
	})
}

// TestPublicKeyIsNeverASecret checks that the encoding of a file does not turn a public key into a secret, with which
// everybody could sign tokens.
func TestPublicKeyIsNeverASecret(t *testing.T) {
	const public = "MCowBQYDK2VwAyEAGb9ECWmEzf6FQbrBZ9w7lshQhqowtrbLDFw4rXAxZuE="
	check := func(file string, usable bool) {
		t.Helper()
		keys, err := parseTokenKeys([]byte(file), unlogged)
		if (err == nil) != usable || (usable && keys[0].algs[0] != jose.EdDSA) {
			t.Errorf("%.20q: %d keys, %v", file, len(keys), err)
		}
	}
	for text, usable := range map[string]bool{
		`{"kty":"OKP","crv":"Ed25519","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}`: true,
		"-----BEGIN PUBLIC KEY-----\r\n" + public + "\r\n-----END PUBLIC KEY-----\r\n":    true,
		public: false,
	} {
		check("\uFEFF"+text, usable)
		check("\xFE\xFF\x00"+strings.Join(strings.Split(text, ""), "\x00"), usable) // UTF-16
	}
	der, _ := base64.StdEncoding.DecodeString(public)
	der[len(der)-1] = ' '
	check(string(der), false)
}

func TestRolesInAClaim(t *testing.T) {
	for claim, want := range map[string]string{
		`{"a.b": ["x", "y"]}`: "[x y] false", `{"a": {"b": "x y"}}`: "[x y] false", `{"a": {}}`: "[] false", `{}`: "[] false",
		`{"a": {"b": [1]}}`: "[] true", `{"a": 7}`: "[] true",
	} {
		var c claims
		if err := json.Unmarshal([]byte(claim), &c); err != nil {
			t.Fatal(err)
		}
		if roles, err := c.roles("a.b"); fmt.Sprint(roles, err != nil) != want {
			t.Errorf("%s: %v, %v", claim, roles, err)
		}
	}
}
