package auth

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/packet"
)

// TestPrepareChangesNothing checks that the old methods and users apply before Commit, and after an error. A file that
// was read for an abandoned change is still watched.
func TestPrepareChangesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ada := "ada:" + newHash([]byte("x")) + "\n"
		eve := "eve:" + newHash([]byte("x")) + "\n"
		file := write(t, "users", ada+eve)
		o := Options{Methods: []string{PasswordFile}, PasswordFile: file}
		g, _ := open(t, o)
		defer g.Close()
		check := func(what string, ada, eve packet.Reason) {
			t.Helper()
			if a, e := login(g, "ada", "x"), login(g, "eve", "x"); a != ada || e != eve {
				t.Errorf("%s: ada got %v and eve %v, want %v and %v", what, a, e, ada, eve)
			}
		}
		write(t, file, ada)
		p, err := g.Prepare(o)
		if err != nil {
			t.Fatal(err)
		}
		check("prepared", packet.Success, packet.Success)
		p.Commit()
		check("committed", packet.Success, packet.BadUserNameOrPassword)

		write(t, file, eve+"#")
		bad := o
		bad.Methods = []string{PasswordFile, JWT}
		bad.JWT = JWTOptions{Keys: []string{file + ".none"}}
		if _, err := g.Prepare(bad); err == nil || !strings.Contains(err.Error(), "users.none: ") {
			t.Errorf("keys that are not there: %v", err)
		}
		check("refused", packet.Success, packet.BadUserNameOrPassword)
		g.reloadChanged()
		g.reloadChanged()
		check("followed", packet.BadUserNameOrPassword, packet.Success)
	})
}

// TestFollowedFileWithFault checks that the users stay the same when their file becomes unusable, and that this is
// logged once.
func TestFollowedFileWithFault(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for what, spoil := range map[string]func(file string) error{
			"gone":   os.Remove,
			"empty":  func(file string) error { return os.Truncate(file, 0) },
			"faulty": func(file string) error { return os.WriteFile(file, []byte("eve\n"), 0o600) },
		} {
			file := write(t, "users", "")
			if _, err := Edit(file, []Change{{User: "ada", Password: []byte("x")}}); err != nil {
				t.Fatal(err)
			}
			g, log := open(t, Options{Methods: []string{PasswordFile}, PasswordFile: file})
			if err := spoil(file); err != nil {
				t.Fatal(err)
			}
			for range 5 {
				g.reloadChanged()
			}
			if a, b, c := login(g, "ada", "x"), login(g, "eve", "x"), login(g, "", ""); a != packet.Success ||
				b == packet.Success || c == packet.Success {
				t.Errorf("%s: ada got %v, eve %v and an anonymous client %v; want only ada accepted", what, a, b, c)
			}
			if n := strings.Count(log.String(), "authentication not reloaded"); n != 1 {
				t.Errorf("%s: the failed reload was logged %d times, want once:\n%s", what, n, log)
			}
			g.Close()
		}
	})
}

// TestDeleteLastUser checks that deleting the last user leaves a valid file, and locks that user out.
func TestDeleteLastUser(t *testing.T) {
	file := filepath.Join(t.TempDir(), "users")
	if _, err := Edit(file, []Change{{User: "ada", Password: []byte("x")}}); err != nil {
		t.Fatal(err)
	}
	g, _ := open(t, Options{Methods: []string{PasswordFile}, PasswordFile: file})
	if _, err := Edit(file, []Change{{User: "ada", Delete: true}}); err != nil {
		t.Fatal(err)
	}
	if err := g.Reload(); err != nil {
		t.Error(err)
	}
	if got := login(g, "ada", "x"); got != packet.BadUserNameOrPassword {
		t.Errorf("got %v, want %v", got, packet.BadUserNameOrPassword)
	}
}

// TestListenerThatIsLeftOut checks that a removed listener does not inherit the methods of the others.
func TestListenerThatIsLeftOut(t *testing.T) {
	const old = "tcp://:1883"
	for _, methods := range [][]string{nil, {Anonymous}} {
		g, _ := open(t, Options{Methods: []string{PasswordFile}, PasswordFile: users1, Listeners: map[string][]string{old: nil}})
		if err := g.Use(Options{Methods: methods, Listeners: map[string][]string{"tcp://localhost:1883": nil}}); err != nil {
			t.Fatal(err)
		}
		if got := ask(g, &broker.AuthRequest{Client: &broker.Client{Listener: old}}).Code; got != packet.NotAuthorized {
			t.Errorf("methods %v: got %v, want %v", methods, got, packet.NotAuthorized)
		}
	}
}
