package auth

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/crypto/bcrypt"

	"github.com/myelin-mqtt/myelin/broker"
)

// mosquittoLine is a line with a salt of its own, as other tools write it.
func mosquittoLine(user string) string {
	text, _ := hashFor(SHA512, []byte("secret"), nil)
	return user + ":" + text + "\n"
}

// idOf logs in, and returns what the broker stores with the session.
func idOf(g *Authenticator, user string) string {
	c := &broker.Client{Username: user}
	c.Proof = ask(g, &broker.AuthRequest{Client: c, Password: []byte("secret")}).Proof
	return g.UserID(c)
}

func TestUserState(t *testing.T) {
	ada := mosquittoLine("ada")
	bob := mosquittoLine("bob")
	newAda := mosquittoLine("ada")
	const wait = "an hour passes"
	for name, x := range map[string]struct {
		files []string // that follow the one with ada and bob
		want  broker.UserState
	}{
		"new password":              {[]string{newAda + bob, wait}, broker.UserExists},
		"invalid line":              {[]string{"ada:$6$\n" + bob, wait}, broker.UserExists},
		"invalid line, then a new":  {[]string{"ada:$6$\n" + bob, newAda + bob}, broker.UserExists},
		"a lost colon, then a new":  {[]string{strings.Replace(ada, ":", "", 1) + bob, newAda + bob}, broker.UserExists},
		"the file is written again": {[]string{"", bob, newAda + bob, wait}, broker.UserExists},
		"empty file":                {[]string{"", wait}, broker.UserExists},
		"missing":                   {[]string{bob}, broker.UserMissing},
		"missing for long":          {[]string{bob, wait}, broker.UserDeleted},
		"back":                      {[]string{bob, ada + bob, wait}, broker.UserExists},
		"back, then a new password": {[]string{bob, ada + bob, newAda + bob}, broker.UserExists},
		"missing again":             {[]string{bob, ada + bob, wait, bob}, broker.UserMissing},
		"a new password is back":    {[]string{newAda + bob, bob, newAda + bob}, broker.UserExists},
		"another user takes over":   {[]string{bob, newAda + bob}, broker.UserDeleted},
	} {
		t.Run(name, func(t *testing.T) {
			file := write(t, "users", ada+bob)
			synctest.Test(t, func(t *testing.T) {
				g, _ := open(t, Options{Methods: []string{PasswordFile}, PasswordFile: file, KeepMissing: time.Hour})
				id := idOf(g, "ada")
				bobs := idOf(g, "bob")
				for _, text := range x.files {
					if text == wait {
						time.Sleep(time.Hour)
					} else {
						write(t, file, text)
						_ = g.Reload() // an empty file is an error
					}
					g.UserState("ada", id) // as the broker does
				}
				if got, other := g.UserState("ada", id), g.UserState("bob", bobs); got != x.want || other != broker.UserExists {
					t.Errorf("ada is in state %d, bob in %d; want %d and 0", got, other, x.want)
				}
			})
		})
	}
}

// TestOtherNodesUsers checks that a node whose file lacks a user leaves the sessions alone that another one has opened.
func TestOtherNodesUsers(t *testing.T) {
	node := func(name, text string) *Authenticator {
		g, _ := open(t, Options{Methods: []string{PasswordFile}, PasswordFile: write(t, "users", text), Node: name})
		return g
	}
	id := idOf(node("a", mosquittoLine("ada")), "ada")
	if got := node("b", mosquittoLine("bob")).UserState("ada", id); got != broker.UserExists {
		t.Errorf("another node finds state %d", got)
	}
	if got := node("a", mosquittoLine("bob")).UserState("ada", id); got != broker.UserDeleted {
		t.Errorf("the same node finds state %d after a restart", got)
	}
}

// TestPasswdKeepsTheUser checks that a deletion finds the sessions from before a change of the password, whatever the
// kinds of the hashes, and not those of a later user.
func TestPasswdKeepsTheUser(t *testing.T) {
	first, _ := bcrypt.GenerateFromPassword([]byte("secret"), bcrypt.MinCost)
	file := write(t, "users", "ada:"+string(first)+"\n")
	g, _ := open(t, Options{Methods: []string{PasswordFile}, PasswordFile: file, KeepMissing: time.Hour})
	id := idOf(g, "ada")
	passwd := func(changes ...Change) {
		t.Helper()
		for _, c := range changes {
			c.User = "ada"
			c.Password = []byte("secret")
			if _, err := Edit(file, []Change{c}); err != nil {
				t.Fatal(err)
			}
		}
		if err := g.Reload(); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []Change{{SCRAM: true}, {Hash: PBKDF2}, {}, {Hash: SHA512}} {
		passwd(c)
		if idOf(g, "ada") != id {
			t.Errorf("%+v changes the identifier", c)
		}
	}
	passwd(Change{Delete: true}, Change{Hash: SHA512})
	if old, next := g.UserState("ada", id), g.UserState("ada", idOf(g, "ada")); old != broker.UserDeleted || next != broker.UserExists {
		t.Errorf("the deleted user is in state %d, and the new one in %d", old, next)
	}
}

func TestDeletionsAreBounded(t *testing.T) {
	text := mosquittoLine("ada")
	for i := range maxDeletions {
		text += fileUser{name: fmt.Sprint("u", i)}.deletedLine()
	}
	file := write(t, "users", text)
	if _, err := Edit(file, []Change{{User: "ada", Delete: true}}); err != nil {
		t.Fatal(err)
	}
	got, _ := os.ReadFile(file)
	lines := strings.Split(strings.TrimSpace(string(got)), "\n")
	n := len(lines)
	if n != maxDeletions || !strings.HasPrefix(lines[0], "# deleted u1:") || !strings.HasPrefix(lines[n-1], "# deleted ada:") {
		t.Errorf("%d lines, from %q to %q", n, lines[0], lines[n-1])
	}
}

// TestSessionsWithoutAnID checks the sessions of older releases, which only have a user name.
func TestSessionsWithoutAnID(t *testing.T) {
	file := write(t, "users", mosquittoLine("ada")+fileUser{"eve", [idBytes]byte{1}}.deletedLine())
	g, log := open(t, Options{Methods: []string{PasswordFile}, PasswordFile: file, KeepMissing: time.Hour})
	for user, want := range map[string]broker.UserState{"ada": broker.UserExists, "eve": broker.UserDeleted, "bob": broker.UserMissing} {
		if got := g.UserState(user, g.UserID(&broker.Client{Username: user})); got != want {
			t.Errorf("%s is in state %d, want %d", user, got, want)
		}
	}
	if !strings.Contains(log.String(), "first=bob after=1h") {
		t.Errorf("the log does not warn of the missing user:\n%s", log)
	}
	g, _ = open(t, Options{Methods: []string{Certificate, PasswordFile}, PasswordFile: file})
	if id := g.UserID(&broker.Client{Username: "eve"}); id != "" {
		t.Errorf("a name that may come from a certificate has the identifier %s", id)
	}
}

func TestOneNodesFileEndsNoSessions(t *testing.T) {
	file := write(t, "users", mosquittoLine("ada"))
	same := false
	before, _ := open(t, Options{Methods: []string{PasswordFile}, PasswordFile: file, Node: "a"})
	g, _ := open(t, Options{
		Methods: []string{PasswordFile}, PasswordFile: write(t, "users", mosquittoLine("bob")), Node: "a",
		SameFiles: func(time.Time) bool { return same },
	})
	for _, want := range []broker.UserState{broker.UserMissing, broker.UserDeleted} {
		if got := g.UserState("ada", idOf(before, "ada")); got != want {
			t.Errorf("same files %v: the state is %d, want %d", same, got, want)
		}
		same = true
	}
}
