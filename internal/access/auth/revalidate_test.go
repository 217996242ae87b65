package auth

import (
	"slices"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/access/acl"
	"github.com/myelin-mqtt/myelin/packet"
)

// TestStillValid checks that a client stays connected as long as its credentials are valid.
func TestStillValid(t *testing.T) {
	const first, second = "an-example-secret-of-more-than-32-bytes", "another-example-secret-of-32-bytes-and-more"
	ada := "ada:" + newHash([]byte("one")) + "\n"
	eve := "eve:" + newHash([]byte("one")) + "\n"
	users := write(t, "users", ada+eve)
	keys := write(t, "keys", first)
	all := Options{
		Methods: []string{Certificate, PasswordFile, JWT, Anonymous}, PasswordFile: users,
		JWT: JWTOptions{Keys: []string{keys}, Username: "sub"},
	}
	g, _ := open(t, all)
	in := func(c broker.Client, password string) *broker.Client {
		t.Helper()
		c.Version = packet.V5
		a := ask(g, &broker.AuthRequest{Client: &c, Password: []byte(password)})
		if a.Code != packet.Success {
			t.Fatalf("%+v: got %v, want success", c, a.Code)
		}
		if a.Username != "" {
			c.Username = a.Username
		}
		c.Proof = a.Proof
		return &c
	}
	who := map[string]*broker.Client{
		"ada":   in(broker.Client{Username: "ada"}, "one"),
		"eve":   in(broker.Client{Username: "eve"}, "one"),
		"token": in(broker.Client{}, sign(t, jose.HS256, []byte(first), "", map[string]any{"sub": "eve", "exp": int64(4102444800)})),
		"cert":  in(broker.Client{Username: "eve", FromCertificate: true}, ""),
		"":      in(broker.Client{}, ""),
	}
	check := func(what string, out ...string) {
		t.Helper()
		want := map[string]bool{}
		for _, name := range out {
			want[name] = true
		}
		for name, c := range who {
			if g.StillValid(c) == want[name] {
				t.Errorf("%s: %q is still valid: %v", what, name, !want[name])
			}
		}
	}
	reload := func() {
		t.Helper()
		if err := g.Reload(); err != nil {
			t.Fatal(err)
		}
	}
	use := func(o Options) {
		t.Helper()
		if err := g.Use(o); err != nil {
			t.Fatal(err)
		}
	}
	check("at first")
	write(t, users, "# the same\n"+eve+ada)
	reload()
	check("a file that says the same")
	write(t, users, ada)
	reload()
	check("a user was removed", "eve")
	write(t, users, eve+"ada:"+newHash([]byte("one"))+"\n")
	reload()
	check("another hash", "ada")
	write(t, users, ada+eve)
	write(t, keys, second)
	reload()
	check("another key", "token")
	write(t, keys, first)
	reload()
	check("all as it was")
	less := all
	less.Methods = []string{PasswordFile, JWT}
	use(less)
	check("fewer methods", "cert", "")
	less.Methods = []string{Anonymous}
	less.Listeners = map[string][]string{"tcp://other": {PasswordFile, JWT}}
	use(less)
	check("other methods here", "ada", "eve", "token", "cert")
	use(Options{})
	check("no methods at all")
}

// TestRevalidationOfAnonymousClients checks that clients that connected without authentication are checked once it is
// required.
func TestRevalidationOfAnonymousClients(t *testing.T) {
	g, _ := open(t, Options{})
	a := ask(g, &broker.AuthRequest{Client: &broker.Client{Username: "ada"}})
	if a.Code != packet.Success {
		t.Fatalf("got %+v, want success", a)
	}
	c := &broker.Client{Username: "ada", Proof: a.Proof}
	if !g.StillValid(c) {
		t.Error("refused although all clients may connect")
	}
	if err := g.Use(Options{Methods: []string{PasswordFile, Anonymous}, PasswordFile: users1}); err != nil {
		t.Fatal(err)
	}
	if g.StillValid(c) || !g.StillValid(&broker.Client{}) {
		t.Error("a client with an unchecked user name stays connected")
	}
}

func TestMethodsNameRoles(t *testing.T) {
	const url, macKey = "tls://:8883", "a secret of at least thirty-two bytes"
	o := Options{
		Methods: []string{Certificate, JWT}, CertificateRoles: map[string][]string{url: {"sensor"}},
		JWT: JWTOptions{Keys: []string{write(t, "key", macKey)}, Username: "sub", Roles: "roles"},
	}
	g, _ := open(t, o)
	c := &broker.Client{Username: "lamp", FromCertificate: true, Listener: url}
	c.Grant = ask(g, &broker.AuthRequest{Client: c}).Grant
	service, _, _ := parseDecision([]byte(`{"allow": true, "roles": ["sensor"]}`), time.Now())
	token := loginWithToken(g, sign(t, jose.HS256, []byte(macKey), "", ada("roles", []string{"sensor"})))
	for method, grant := range map[string]any{Certificate: c.Grant, Service: service.grant, JWT: token.Grant} {
		if p, _ := grant.(*acl.Policy); p == nil || !slices.Equal(p.Roles(), []string{"sensor"}) {
			t.Errorf("%s grants %v, want the role sensor", method, grant)
		}
	}
	valid := g.StillValid(c)
	o.CertificateRoles = nil
	if err := g.Use(o); err != nil || !valid || g.StillValid(c) {
		t.Errorf("the client keeps the roles that its listener no longer gives: %v", err)
	}
}
