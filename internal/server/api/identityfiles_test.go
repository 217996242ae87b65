package api

import (
	"maps"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/access/identity"
	"github.com/myelin-mqtt/myelin/internal/server/accounts"
)

// TestSlowImportIsAnswered lets the usual time for an answer end before the import does.
func TestSlowImportIsAnswered(t *testing.T) {
	o, _ := Find("access-import")
	s := httptest.NewUnstartedServer(newWorld(t).server.serveOperation(o))
	s.Config.WriteTimeout = time.Nanosecond
	s.Start()
	defer s.Close()
	answer, err := s.Client().Post(s.URL, "application/json", strings.NewReader(`{"file": "user\nlamp\n"}`))
	if err != nil {
		t.Fatal(err)
	}
	answer.Body.Close()
}

// TestImportWhoseAnswerIsLost checks that a repeated import prints passwords until its answer has reached the caller.
func TestImportWhoseAnswerIsLost(t *testing.T) {
	w := newWorld(t)
	w.storeUsers()
	const file = "user\nlamp\nplug\n"
	for _, part := range []string{"user\nlamp\n", "user\nfan\n"} { // as if the broker had stopped before it answered
		if _, err := w.server.o.Accounts.Import(t.Context(), accounts.Actor{}, []byte(part), false, false); err != nil {
			t.Fatal(err)
		}
	}
	got := must[Import](w, "access-import", params{"file": file})
	if len(got.Passwords) != 2 || got.Reopened != nil {
		t.Fatalf("got %+v, want two passwords and no reopened user", got)
	}
	for _, p := range got.Passwords {
		if !identity.MatchesFast(w.server.o.Accounts.Table().User(p.User).Password, []byte(p.Password)) {
			t.Errorf("the printed password of %s is not the stored one", p.User)
		}
	}
	got = must[Import](w, "access-import", params{"file": file + "fan\n"})
	if len(got.Passwords) != 1 || got.Passwords[0].User != "fan" {
		t.Errorf("got %+v, want only a password for fan", got)
	}
	if left := maps.Collect(w.server.o.Accounts.Table().UnshownBatches); len(left) > 0 {
		t.Errorf("batches %v are still stored, want none", left)
	}
}

// TestDoubtfulRolesAreNamed checks that a stored role gets the warnings of a file, also when it is imported.
func TestDoubtfulRolesAreNamed(t *testing.T) {
	w := newWorld(t)
	w.storeUsers()
	const rules = `[{"deny":"both","topics":["c/${username}/config","secret/*","s/%{site}/%u"]},{"allow":"both","topics":["#"]},` +
		`{"deny":"publish","topics":["late"]}]`
	set := must[RoleChange](w, "role-set", params{"role": "a", "rules": rules, "dry_run": true})
	imported := must[Import](w, "access-import", params{"file": `{"role":"b","rules":` + rules + "}"})
	for _, got := range [][]string{set.Warnings, imported.Warnings} {
		text := strings.Join(got, "\n")
		for _, want := range []string{"rule 1: the denial takes ${username}", "takes the *", "because rule 2 allows"} {
			if len(got) != 3 || !strings.Contains(text, want) {
				t.Errorf("got %q, want three warnings, and one with %q", got, want)
			}
		}
	}
}
