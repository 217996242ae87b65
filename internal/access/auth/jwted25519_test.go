package auth

import (
	"crypto/ed25519"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"testing"

	"github.com/myelin-mqtt/myelin/packet"
)

// TestEd25519Name: a token and a key may call the algorithm Ed25519 [RFC 9864] or EdDSA, where EdDSA is allowed.
func TestEd25519Name(t *testing.T) {
	pub, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	_, other, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	text := func(b []byte) string { return base64.RawURLEncoding.EncodeToString(b) }
	claims, err := json.Marshal(ada())
	if err != nil {
		t.Fatal(err)
	}
	token := func(header string, key ed25519.PrivateKey) string {
		s := text([]byte(header)) + "." + text(claims)
		return s + "." + text(ed25519.Sign(key, []byte(s)))
	}
	good := token(`{"alg":"Ed25519"}`, private)
	for _, alg := range []string{"", `,"alg":"EdDSA"`, `,"alg":"Ed25519"`} {
		jwk := fmt.Sprintf(`{"kty":"OKP","crv":"Ed25519","x":"%s"%s}`, text(pub), alg)
		for _, x := range []struct {
			token   string
			allowed []string
			want    packet.Reason
		}{
			{good, nil, packet.Success},
			{good, []string{"EdDSA"}, packet.Success},
			{token(`{"alg":"EdDSA"}`, private), nil, packet.Success},
			{good, []string{"ES256"}, packet.BadUserNameOrPassword},
			{token(`{"alg":"Ed25519"}`, other), nil, packet.BadUserNameOrPassword},
			{token(`{"alg":"Ed448"}`, private), nil, packet.BadUserNameOrPassword},
			{token(`{"alg":"Ed25519","crit":["b64"],"b64":false}`, private), nil, packet.BadUserNameOrPassword},
			{good[:len(good)-4] + "AAAA", nil, packet.BadUserNameOrPassword},
		} {
			g, log := open(t, Options{
				Methods: []string{JWT}, JWT: JWTOptions{Keys: []string{write(t, "key", jwk)}, Username: "sub", Algorithms: x.allowed},
			})
			if a := loginWithToken(g, x.token); a.Code != x.want {
				t.Errorf("%s of a key%s, allowed %v: %v, want %v\n%s", x.token[:30], alg, x.allowed, a.Code, x.want, log)
			}
		}
	}
}
