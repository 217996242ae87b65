package scram

import (
	"errors"
	"regexp"
	"strings"
	"testing"
)

// exchange runs both sides; tamper may change a message.
func exchange(password string, v Verifier, tamper func(step int, m []byte) []byte) (server, client error) {
	var s Server
	c := Client{User: "a=d,a", Password: []byte(password)}
	m, err := s.Challenge(tamper(0, c.First()), always(v))
	if err != nil {
		return err, nil
	}
	m, err = c.Final(tamper(1, m))
	if err != nil {
		return nil, err
	}
	if m, err = s.Final(tamper(2, m)); err != nil {
		return err, nil
	}
	if s.User != "a=d,a" {
		return errors.New(s.User), nil
	}
	return nil, c.Finish(tamper(3, m))
}

func always(v Verifier) func(string) Verifier { return func(string) Verifier { return v } }

func same(_ int, m []byte) []byte { return m }

func TestExchange(t *testing.T) {
	v, err := WithSalt([]byte("pencil"), []byte("0123456789abcdef"), 4096)
	if err != nil {
		t.Fatal(err)
	}
	if s, c := exchange("pencil", v, same); s != nil || c != nil {
		t.Errorf("correct password: server error %v, client error %v; want success", s, c)
	}
	if s, _ := exchange("pen", v, same); !errors.Is(s, ErrProof) {
		t.Errorf("wrong password: got %v, want ErrProof", s)
	}
	if s, _ := exchange("pencil", MadeUp([]byte("k"), "eve", 4096), same); !errors.Is(s, ErrProof) {
		t.Errorf("unknown user: got %v, want ErrProof", s)
	}
	w := v
	w.ServerKey = make([]byte, 32)
	if s, c := exchange("pencil", w, same); s != nil || !errors.Is(c, ErrProof) {
		t.Errorf("wrong server key: server error %v, client error %v; want nil and ErrProof", s, c)
	}
	for step := range 4 {
		if s, c := exchange("pencil", v, func(i int, m []byte) []byte {
			if i == step {
				m = append([]byte(nil), m...)
				m[len(m)-3] ^= 1
			}
			return m
		}); s == nil && c == nil {
			t.Errorf("a change of message %d is not noticed", step)
		}
	}
	u := MadeUp([]byte("k"), "eve", 4096)
	if u.String() != MadeUp([]byte("k"), "eve", 4096).String() || u.String() == MadeUp([]byte("k"), "eva", 4096).String() {
		t.Error("what is made up for a name is not the name's alone")
	}
}

// TestRFC7677 is the example of the standard: the client's nonce is the only thing that is given.
func TestRFC7677(t *testing.T) {
	c := Client{User: "user", Password: []byte("pencil")}
	c.exchange = newClient(c.User, c.Password).WithNonceGenerator(func() string { return "rOprNGfwEbeRWgbNEkqO" }).NewConversation()
	if _, err := c.exchange.Step(""); err != nil {
		t.Fatal(err)
	}
	m, err := c.Final([]byte("r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096"))
	if err != nil ||
		string(m) != "c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=" {
		t.Errorf("%s %v", m, err)
	}
	if err := c.Finish([]byte("v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=")); err != nil {
		t.Error(err)
	}
}

// challengeFor starts an exchange, and returns the beginning of a valid answer from the server.
func challengeFor(c *Client) string {
	_, nonce, _ := strings.Cut(string(c.First()), ",r=")
	return "r=" + nonce
}

func TestClientLimitsIterations(t *testing.T) {
	for _, n := range []string{"4095", "10000001", "+2000000000", "-1"} {
		c := Client{User: "u"}
		if _, err := c.Final([]byte(challengeFor(&c) + "x,s=AAAA,i=" + n)); err == nil || !strings.Contains(err.Error(), "allowed range") {
			t.Errorf("%s iterations: got %v, want the allowed range", n, err)
		}
	}
}

func TestServerCannotSkipItsProof(t *testing.T) {
	c := Client{User: "u"}
	if err := c.Finish([]byte(challengeFor(&c) + "x,s=AAAA,i=4096")); !errors.Is(err, ErrProof) {
		t.Errorf("a challenge in place of the proof: got %v, want ErrProof", err)
	}
	if _, err := c.Final([]byte("r=other,s=AAAA,i=4096")); err == nil {
		t.Error("another nonce is accepted")
	}
	if err := c.Finish([]byte("v=")); !errors.Is(err, ErrProof) {
		t.Errorf("an empty proof after an error: got %v, want ErrProof", err)
	}
}

func TestServerRefusesFirstMessages(t *testing.T) {
	for message, want := range map[string]error{
		"p=tls-unique,,n=u,r=x": ErrBinding,
		"n,a=admin,n=u,r=x":     ErrMalformed,
		"n,,n=,r=x":             ErrMalformed,
		"n,,n=u\x00,r=x":        ErrMalformed,
		"n,,n=u,r=" + strings.Repeat("x", maxMessage): ErrMalformed,
	} {
		if _, err := new(Server).Challenge([]byte(message), always(Verifier{})); !errors.Is(err, want) {
			t.Errorf("%.30q: got %v, want %v", message, err, want)
		}
	}
}

func TestParse(t *testing.T) {
	v, err := WithSalt([]byte("x"), []byte("0123456789abcdef"), 4096)
	if err != nil {
		t.Fatal(err)
	}
	got, err := Parse(v.String())
	if err != nil || got.String() != v.String() || !got.Matches([]byte("x")) || got.Matches([]byte("y")) {
		t.Error(got, err)
	}
	for _, bad := range []string{
		"", prefix, strings.Replace(v.String(), "i=4096", "i=1", 1), v.String() + "$", v.String()[:60],
		strings.Replace(v.String(), "s=", "t=", 1),
	} {
		if _, err := Parse(bad); err == nil {
			t.Errorf("Parse(%q) succeeded, want an error", bad)
		}
	}
}

// FuzzServer checks that the server answers or refuses any input, and accepts none.
func FuzzServer(f *testing.F) {
	v := MadeUp([]byte("k"), "u", 4096)
	f.Add("n,,n=user,r=abc", "c=biws,r=abc,p=AAAA")
	f.Add("y,,n=a=2Cb,r=abc,x=y", "c=eSws,r=abc,p=")
	f.Add("p=tls-unique,,n=user,r=abc", "")
	f.Add("n,a=x,n=user,r=abc", "")
	f.Fuzz(func(t *testing.T, first, final string) {
		var s Server
		for _, isProof := range []bool{false, true} {
			challenge, err := s.Challenge([]byte(first), always(v))
			if err != nil {
				return
			}
			if isProof {
				nonce, _, _ := strings.Cut(string(challenge), ",")
				final = "c=biws," + nonce + ",p=" + final
			}
			if _, err := s.Final([]byte(final)); err == nil {
				t.Errorf("the server accepted the final message %q, want an error", final)
			}
		}
	})
}

// FuzzClient checks that the client answers or refuses any input, and accepts no server that does not know the
// password.
func FuzzClient(f *testing.F) {
	f.Add(",s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096", "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=")
	f.Add("x,s=AAAA,i=4097,x=y", "e=other-error")
	f.Add("x,s=,i=99999999999", "")
	f.Fuzz(func(t *testing.T, first, final string) {
		c := Client{User: "u", Password: []byte("p")}
		if regexp.MustCompile(`i=\+?0*[1-9]\d{4,7}\b`).MatchString(first) {
			return // allowed, but slow
		}
		if m, err := c.Final([]byte(challengeFor(&c) + first)); err == nil && len(m) == 0 {
			t.Error("no answer")
		}
		if c.Finish([]byte(final)) == nil {
			t.Error("a server without the password is taken for the right one")
		}
	})
}

// FuzzVerifier checks that a parsed verifier has a bounded cost, and is encoded to the same text.
func FuzzVerifier(f *testing.F) {
	f.Add(MadeUp([]byte("k"), "u", 4096).String())
	f.Add(prefix + "i=4096,s=AAAA$$")
	f.Fuzz(func(t *testing.T, text string) {
		v, err := Parse(text)
		if err != nil {
			return
		}
		if again, err := Parse(v.String()); err != nil || again.String() != v.String() || v.Iterations > maxIterations {
			t.Errorf("%q: %v %v", text, again, err)
		}
	})
}
