package parts_test

import (
	"maps"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/access/identity"
	"github.com/myelin-mqtt/myelin/internal/parts/users"
	"github.com/myelin-mqtt/myelin/internal/server/accounts"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/test/parts"
)

func TestAnImportMayBeSlow(t *testing.T) {
	if o, _ := parts.Find("access-import"); !o.Is(api.Slow) {
		t.Error("access-import gets only the usual time for an answer")
	}
}

// TestImportWhoseAnswerIsLost checks that a repeated import prints passwords until its answer has reached the caller.
func TestImportWhoseAnswerIsLost(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.storeUsers()
	const file = "user\nlamp\nplug\n"
	for _, part := range []string{"user\nlamp\n", "user\nfan\n"} { // as if the broker had stopped before it answered
		if _, err := w.parts.Users.Accounts.Import(t.Context(), accounts.Actor{}, []byte(part), accounts.ImportOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	got := must[users.Import](w, "access-import", params{"file": file})
	if len(got.Passwords) != 2 || got.Reopened != nil {
		t.Fatalf("got %+v, want two passwords and no reopened user", got)
	}
	for _, p := range got.Passwords {
		if !identity.MatchesFast(w.parts.Users.Accounts.Table().User(p.User).Password, []byte(p.Password)) {
			t.Errorf("the printed password of %s is not the stored one", p.User)
		}
	}
	got = must[users.Import](w, "access-import", params{"file": file + "fan\n"})
	if len(got.Passwords) != 1 || got.Passwords[0].User != "fan" {
		t.Errorf("got %+v, want only a password for fan", got)
	}
	if left := maps.Collect(w.parts.Users.Accounts.Table().UnshownBatches); len(left) > 0 {
		t.Errorf("batches %v are still stored, want none", left)
	}
}

func TestImportNeedsReopenToEnableAUser(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.storeUsers()
	must[users.Import](w, "access-import", params{"file": "user,disabled\nlamp,yes"})
	const file = "user,disabled\nlamp,no"
	if got := must[users.Import](w, "access-import", params{"file": file, "dry_run": true}); !got.NeedsReopen || len(got.Warnings) != 1 {
		t.Errorf("dry run: got %+v, want needs_reopen and a warning", got)
	}
	if got := must[users.Import](w, "access-import", params{"file": file, "reopen": true}); got.Changed != 1 {
		t.Errorf("got %+v, want one change", got)
	}
}

// TestDoubtfulRolesAreNamed checks that a stored role gets the warnings of a file, also when it is imported. A
// mistyped denial cannot be added by hand.
func TestDoubtfulRolesAreNamed(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.storeUsers()
	const rules = `[{"deny":"both","topics":["c/${username}/config","secret/*","s/%{site}/%u"]},{"allow":"both","topics":["#"]},` +
		`{"deny":"publish","topics":["late"]}]`
	imported := must[users.Import](w, "access-import", params{"file": `{"role":"b","rules":` + rules + "}"})
	set := must[users.RoleChange](w, "role-set", params{"role": "b", "rules": rules, "dry_run": true})
	_, err := call[users.RoleChange](w, "role-set", params{"role": "a", "rules": rules})
	if err == nil || !strings.Contains(err.Error(), "${username}") {
		t.Errorf("a new role: got %v, want a refusal that names the placeholder", err)
	}
	for _, got := range [][]string{set.Warnings, imported.Warnings} {
		text := strings.Join(got, "\n")
		for _, want := range []string{"also denies c/+/config", "also denies secret/#", "because rule 2 allows"} {
			if len(got) != 3 || !strings.Contains(text, want) {
				t.Errorf("got %q, want three warnings, and one with %q", got, want)
			}
		}
	}
}
