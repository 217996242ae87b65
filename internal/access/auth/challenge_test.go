package auth

import (
	"testing"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/access/scram"
	"github.com/myelin-mqtt/myelin/packet"
)

// runSCRAM runs a SCRAM exchange, and returns its result.
func runSCRAM(t *testing.T, g *Authenticator, who *broker.Client, again bool, user, password string) packet.Reason {
	t.Helper()
	c := scram.Client{User: user, Password: []byte(password)}
	r := &broker.AuthRequest{Client: who, Method: scram.Method, Data: c.First(), Reauthenticate: again}
	a := ask(g, r)
	if a.Code != packet.ContinueAuthentication {
		return a.Code
	}
	data, err := c.Final(a.Data)
	if err != nil {
		t.Fatal(err)
	}
	a = ask(g, &broker.AuthRequest{Client: who, Method: scram.Method, Data: data, Reauthenticate: again, State: a.State})
	if a.Code == packet.Success {
		if err := c.Finish(a.Data); err != nil || a.Username != user {
			t.Error(err, a.Username)
		}
	}
	return a.Code
}

func TestSCRAM(t *testing.T) {
	v, err := scram.WithSalt([]byte("secret"), newSalt(saltBytes, nil), 4096)
	if err != nil {
		t.Fatal(err)
	}
	file := write(t, "users", "ada:"+v.String()+"\nbob:"+newHash([]byte("secret"))+"\n")
	g, log := open(t, Options{Methods: []string{SCRAM, PasswordFile}, PasswordFile: file})
	nobody := func() *broker.Client { return &broker.Client{ID: "c", Version: packet.V5} }
	for _, x := range []struct {
		user, password string
		want           packet.Reason
	}{
		{"ada", "secret", packet.Success}, {"ada", "wrong", packet.NotAuthorized},
		{"eve", "secret", packet.NotAuthorized}, {"bob", "secret", packet.NotAuthorized},
	} {
		if got := runSCRAM(t, g, nobody(), false, x.user, x.password); got != x.want {
			t.Errorf("%+v: got %v, want %v\n%s", x, got, x.want, log)
		}
	}
	if got := runSCRAM(t, g, &broker.Client{Username: "eve"}, false, "ada", "secret"); got != packet.NotAuthorized {
		t.Errorf("with another user name in the CONNECT: %v", got)
	}
	// Re-authentication accepts only the same user.
	if got := runSCRAM(t, g, &broker.Client{Username: "ada"}, true, "ada", "secret"); got != packet.Success {
		t.Errorf("reauthentication as the same user: got %v, want success", got)
	}
	if got := runSCRAM(t, g, nobody(), true, "ada", "secret"); got != packet.NotAuthorized {
		t.Errorf("reauthentication as another user: got %v, want %v", got, packet.NotAuthorized)
	}
	if got := login(g, "ada", "secret"); got != packet.Success { // the same file serves both
		t.Errorf("login with a password: got %v, want success", got)
	}
	if a := ask(g, &broker.AuthRequest{
		Client: nobody(), Method: scram.Method, Data: []byte("p=tls-unique,,n=ada,r=x"),
	}); a.Code != packet.NotAuthorized {
		t.Errorf("channel binding: got %+v, want code %v", a, packet.NotAuthorized)
	}
}
