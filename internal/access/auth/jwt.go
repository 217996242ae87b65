package auth

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/myelin-mqtt/myelin/internal/access/acl"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/follow"
	"github.com/myelin-mqtt/myelin/internal/base/readable"
	"github.com/myelin-mqtt/myelin/packet"
)

// TokenMethod is the Authentication Method of MQTT 5 that carries a token. With it a client can send a new token on
// an existing connection.
const TokenMethod = "OAUTH2-JWT"

// JWTOptions configure which tokens are valid, and which claims are used.
type JWTOptions struct {
	// File, or list of files, with the token signing keys: PEM public keys or certificates, a JWK or JWK set, or a
	// secret of at least 32 bytes. A secret that every user of the machine can read is used only if `algorithms` names
	// HS256, HS384 or HS512. The files are reloaded when they change.
	Keys []string `key:"keys,file"`
	// URL of a JWK set, `http://` or `https://`. Requires `audience`. Keys stay in use while the server is unreachable.
	URL string `key:"url" check:"web"`
	// How often the JWK set is fetched. A token with an unknown key also triggers a fetch, at most every ten seconds.
	Refresh time.Duration `key:"refresh" default:"1h" range:"10s..720h"`
	// Accepted algorithms. None: every algorithm that matches the key. A key is never used with an algorithm of another
	// type.
	Algorithms []string `key:"algorithms" words:"HS256 HS384 HS512 RS256 RS384 RS512 PS256 PS384 PS512 ES256 ES384 ES512 EdDSA"`
	// Required value of the `iss` claim. Empty: any.
	Issuer string `key:"issuer"`
	// Accepted values of the `aud` claim, or of `client_id` in an Amazon Cognito access token without `aud`. None: any.
	Audience []string `key:"audience"`
	// Allowed clock skew for `exp` and `nbf`.
	Leeway time.Duration `key:"leeway" default:"30s" range:"0..1h"`
	// Claim containing the user name, which replaces the user name in CONNECT.
	Username string `key:"username" default:"sub" check:"claim"`
	// Claim containing the required client ID. Empty: any client ID.
	ClientID string `key:"client_id"`
	// Claim containing ACL rules for the client; see docs/tasks/authorization.md. Empty: none.
	Rules string `key:"rules"`
	// Claim containing the client's roles, as defined in the ACL file or the store. Use dots for nested claims, as in
	// `realm_access.roles`. Empty: none.
	Roles string `key:"roles"`
}

// jwt is the method that authenticates clients by JSON Web Tokens. A client sends its token either as the password in
// CONNECT or as the data of an enhanced authentication.
type jwt struct {
	o     JWTOptions
	algs  []jose.SignatureAlgorithm
	pool  *pool
	log   *slog.Logger
	files follow.Files
	local atomic.Pointer[[]tokenKey] // keys of the files
	web   *keySet                    // nil without a URL
}

// newJWT returns the method without its keys, which are read and fetched later.
func newJWT(o JWTOptions, p *pool, w *httpRequests, log *slog.Logger) (*jwt, error) {
	m := &jwt{o: o, pool: p, log: log, algs: allAlgorithms()}
	if len(o.Algorithms) > 0 {
		m.algs = slices.DeleteFunc(m.algs, func(a jose.SignatureAlgorithm) bool {
			return !slices.Contains(o.Algorithms, plainAlgorithm(a))
		})
	}
	switch {
	case len(o.Keys) == 0 && o.URL == "":
		return nil, errors.New("method jwt needs keys: a file or a URL")
	case o.URL != "" && len(o.Audience) == 0: // the operator of the URL signs tokens for other services, too
		return nil, errors.New("method jwt with keys from a URL needs an audience")
	}
	if o.URL != "" {
		m.web = newKeySet(o.URL, o.Refresh, w, log)
	}
	return m, nil
}

func (m *jwt) name() string                  { return JWT }
func (m *jwt) supports(enhanced string) bool { return enhanced == "" || enhanced == TokenMethod }

// read implements fileMethod.
func (m *jwt) read() (take func(), err error) {
	var files follow.Files
	var all []tokenKey
	var faults fault.Faults
	var open []string // files of secrets that everybody can read
	for _, name := range m.o.Keys {
		f := files.Add(name)
		text, err := readable.File(f.Name, maxFile)
		if err != nil {
			faults = append(faults, readFault(f.Name, "the token keys", err)...)
			continue
		}
		keys, err := parseTokenKeys(text, m.log.With("file", f.Name))
		if err == nil && keys[0].bare {
			err = m.checkBareSecret(f)
		}
		if err != nil {
			faults = append(faults, fault.Fault{Where: f.Name, What: err.Error(), Hint: fault.Of(err)[0].Hint})
			continue
		}
		if _, secret := keys[0].key.([]byte); secret && f.Open() {
			open = append(open, f.Name)
		}
		all = append(all, keys...)
	}
	if len(faults) > 0 {
		return nil, faults
	}
	return func() {
		m.files = files
		m.local.Store(&all)
		for _, name := range open {
			m.log.Warn("every user of this machine can read the secret that signs tokens", "file", name)
		}
	}, nil
}

// checkBareSecret returns an error unless the operator has shown that a file in no known format is a secret. It may as
// well be a raw public key, with which everybody could then sign tokens. A list of algorithms decides whether secrets
// are used. Without one, the file has to be private. Windows has no file modes that could tell.
func (m *jwt) checkBareSecret(f *follow.File) error {
	if len(m.o.Algorithms) > 0 || !f.Open() || runtime.GOOS == "windows" {
		return nil
	}
	return fault.New("the file is neither PEM nor a JWK, and every user of this machine can read it",
		"if it is a shared secret, write `algorithms: [HS256]` in section jwt; if it is a public key, convert it to PEM")
}

// changed implements fileMethod.
func (m *jwt) changed() bool { return m.files.Changed() }

const maxToken = 16 << 10

func (m *jwt) check(r *request, done func(answer)) {
	token := string(r.Password)
	if r.Method != "" {
		token = string(r.Data)
	}
	if len(token) > maxToken || strings.Count(token, ".") != 2 || !strings.HasPrefix(token, "ey") { // a JSON object
		x := answer{why: "no token"}
		if r.Method != "" {
			x.verdict = no
			x.code = packet.NotAuthorized
		}
		done(x)
		return
	}
	sig, err := jose.ParseSignedCompact(token, m.algs)
	if err != nil {
		done(answer{verdict: no, why: "token: " + unprefixed(err)})
		return
	}
	var verify func(again bool)
	verify = func(again bool) { // in the pool, because it takes up to 0.2 ms
		busy := func(why string) { done(answer{verdict: failed, code: packet.ServerBusy, why: why}) }
		queued := m.pool.enqueue(r.from, func(late bool) {
			if late {
				busy("the token waited too long to be checked")
				return
			}
			x := m.verify(r, token, sig)
			if again || x.why != wrongSignature || !m.mayHaveNewKey(sig.Signatures[0].Header) {
				done(x)
				return
			}
			m.web.await("", func(err error) { // a key without a kid may have been replaced
				if err != nil {
					done(x)
					return
				}
				verify(true)
			})
		})
		if !queued {
			busy("too many tokens are waiting to be checked")
		}
	}
	h := sig.Signatures[0].Header
	if m.web == nil || len(m.keys(h)) > 0 {
		verify(false)
		return
	}
	m.web.await(h.KeyID, func(err error) { // the key may be new
		if err != nil {
			done(answer{verdict: failed, code: packet.ServerUnavailable, why: "token keys: " + err.Error()})
			return
		}
		verify(true)
	})
}

const wrongSignature = "token: the signature is wrong"

// mayHaveNewKey reports whether the token may be signed by a key that has not been fetched yet. That cannot be ruled
// out if the token or a matching key has no key ID (kid).
func (m *jwt) mayHaveNewKey(h jose.Header) bool {
	return m.web != nil && (h.KeyID == "" || slices.ContainsFunc(m.keys(h), func(k tokenKey) bool { return k.id == "" }))
}

// keys returns the keys that fit a token's header.
func (m *jwt) keys(h jose.Header) (fit []tokenKey) {
	all := *m.local.Load()
	if m.web != nil {
		all = slices.Concat(all, m.web.keys())
	}
	for _, k := range all {
		if slices.Contains(k.algs, jose.SignatureAlgorithm(h.Algorithm)) && (k.id == "" || h.KeyID == "" || k.id == h.KeyID) {
			fit = append(fit, k)
		}
	}
	return fit
}

// maxTriedKeys bounds the keys that are tried for one token.
const maxTriedKeys = 8

// verify checks the signature and the claims.
func (m *jwt) verify(r *request, token string, sig *jose.JSONWebSignature) answer {
	bad := func(why string) answer { return answer{verdict: no, why: "token: " + why} }
	keys := m.keys(sig.Signatures[0].Header)
	if len(keys) == 0 {
		return bad("no key matches its algorithm and kid")
	}
	for _, k := range keys[:min(len(keys), maxTriedKeys)] {
		payload, err := verifySignature(token, sig, k.key)
		if err != nil {
			continue
		}
		x, err := m.claims(r, payload, time.Now())
		if err != nil {
			return bad(err.Error())
		}
		x.proof = byToken{&k}
		return x
	}
	return answer{verdict: no, why: wrongSignature}
}

// claims are the claims of a token by name [RFC 7519, 4.1]. Names are case-sensitive.
type claims map[string]json.RawMessage

// time returns the named NumericDate claim. The bool result reports whether the claim is present.
func (c claims) time(name string) (at time.Time, there bool, err error) {
	raw, there := c[name]
	if !there {
		return at, false, nil
	}
	var f float64
	if json.Unmarshal(raw, &f) != nil || f < 0 || f > 1<<40 || string(raw) == "null" {
		return at, true, fmt.Errorf("claim %s is invalid", name)
	}
	return time.Unix(int64(f), 0), true, nil
}

// texts returns a claim that is a string or a list of strings.
func (c claims) texts(name string) (all []string) {
	var one string
	if json.Unmarshal(c[name], &one) == nil && one != "" {
		return []string{one}
	}
	if json.Unmarshal(c[name], &all) != nil {
		return nil
	}
	return all
}

// audience returns whom the token is meant for. Amazon Cognito marks its access tokens with token_use, and names the
// application in client_id. In other tokens, client_id only says who asked for the token [RFC 8693, 4.3].
func (c claims) audience() []string {
	if _, there := c["aud"]; !there && slices.Equal(c.texts("token_use"), []string{"access"}) {
		return c.texts("client_id")
	}
	return c.texts("aud")
}

// roles returns the roles in the claim at path, which is a list or a space-separated string. A malformed claim is an
// error, because ignoring it could drop roles that have denying rules.
func (c claims) roles(path string) (all []string, err error) {
	raw, there := c[path]
	if outer, rest, nested := strings.Cut(path, "."); !there && nested && c[outer] != nil {
		var inner claims
		if json.Unmarshal(c[outer], &inner) != nil {
			return nil, errors.New(outer + " is not an object")
		}
		return inner.roles(rest)
	}
	var text string
	switch {
	case !there || json.Unmarshal(raw, &text) == nil:
		return strings.Fields(text), nil
	case json.Unmarshal(raw, &all) != nil:
		return nil, errors.New("expected a list of roles")
	}
	return all, nil
}

// name returns the string in a claim, or an error if it is not valid as a user name.
func (c claims) name(claim string) (s string, err error) {
	if json.Unmarshal(c[claim], &s) != nil || checkName(s) != nil {
		return "", fmt.Errorf("claim %s contains no valid name", claim)
	}
	return s, nil
}

// lifetime checks exp and nbf, and returns when the token expires.
func (m *jwt) lifetime(c claims, now time.Time) (end time.Time, err error) {
	end, there, err := c.time("exp")
	switch {
	case err != nil:
		return end, err
	case !there:
		return end, errors.New("it has no exp, so it would never expire")
	case !now.Before(end.Add(m.o.Leeway)):
		return end, errors.New("it expired at " + end.UTC().Format(time.RFC3339))
	}
	from, _, err := c.time("nbf")
	if err == nil && now.Add(m.o.Leeway).Before(from) {
		err = errors.New("it is not valid before " + from.UTC().Format(time.RFC3339))
	}
	return end.Add(m.o.Leeway), err
}

// claims checks the claims of a token against the options and the client.
func (m *jwt) claims(r *request, payload []byte, now time.Time) (x answer, err error) {
	var c claims
	if err := json.Unmarshal(payload, &c); err != nil {
		return x, errors.New("its claims are not valid JSON")
	}
	if x.expires, err = m.lifetime(c, now); err != nil {
		return x, err
	}
	iss := c.texts("iss")
	aud := c.audience()
	switch {
	case m.o.Issuer != "" && !slices.Equal(iss, []string{m.o.Issuer}):
		return x, errors.New("its issuer is " + quote(strings.Join(iss, ", ")))
	case len(m.o.Audience) > 0 && !slices.ContainsFunc(aud, func(a string) bool { return slices.Contains(m.o.Audience, a) }):
		return x, errors.New("its audience is " + quote(strings.Join(aud, ", ")))
	}
	if x.user, err = c.name(m.o.Username); err != nil {
		return x, err
	}
	if m.o.ClientID != "" {
		id, err := c.name(m.o.ClientID)
		if err != nil {
			return x, err
		}
		if id != r.Client.ID {
			return answer{verdict: no, code: packet.ClientIdentifierNotValid, why: "the token is for client ID " + quote(id)}, nil
		}
	}
	delete(c, "") // an empty setting names no claim
	roles, err := c.roles(m.o.Roles)
	if err != nil {
		return x, fmt.Errorf("claim %s: %w", m.o.Roles, err)
	}
	rules := c[m.o.Rules]
	if rules == nil && m.o.Rules != "" { // a client without rules of its own would have full access if there is no ACL
		rules = []byte("[]")
	}
	if x.grant, err = acl.ParseGrantWithRoles("token", rules, roles); err != nil {
		return x, fmt.Errorf("claim %s: %w", strings.TrimSpace(m.o.Rules+" "+m.o.Roles), err)
	}
	x.verdict = yes
	return x, nil
}

// unprefixed returns an error's text without the name of the library.
func unprefixed(err error) string {
	s := err.Error()
	if i := strings.LastIndex(s, "go-jose: "); i >= 0 {
		s = s[i+len("go-jose: "):]
	}
	return strings.TrimPrefix(s, "go-jose/")
}
