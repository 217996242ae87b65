package accounts

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
)

// TestOldExportNamesWhomItLetsIn imports an export from before a revocation.
func TestOldExportNamesWhomItLetsIn(t *testing.T) {
	k, ctx := open(t, ""), t.Context()
	for _, name := range []string{"certified", "removed", "renewed", "same"} {
		k.must(k.user(name, "other", Fields{Methods: []string{"certificate"}}))
	}
	_, err := k.NewPassword(ctx, Actor{}, "renewed", "", false)
	k.must(err)
	var export strings.Builder
	k.must(k.Export(&export, true))
	k.must(k.RemoveUser(ctx, Actor{}, "removed"))
	k.must(k.SetUser(ctx, Actor{}, "certified", 0, Fields{Methods: []string{}}))
	k.Replaced(k.Table().User("renewed"))
	k.endOldPasswords(ctx)
	for _, dry := range []bool{true, false} {
		r, err := k.Import(ctx, Actor{}, []byte(export.String()), false, dry)
		k.must(err)
		if want := []string{"certified", "removed", "renewed"}; !slices.Equal(r.Reopened, want) {
			t.Errorf("dry run %t: got %v, want %v", dry, r.Reopened, want)
		}
	}
}

// TestTooManyPasswordsAreRefusedAtOnce uses a context that has ended, with which an import hashes nothing.
func TestTooManyPasswordsAreRefusedAtOnce(t *testing.T) {
	file := []byte("user,password\n")
	for i := range maxChosen + 1 {
		file = fmt.Appendf(file, "u%d,secret\n", i)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := open(t, "").Import(ctx, Actor{}, file, false, false)
	if !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), "too many passwords") {
		t.Errorf("got %v, want a refusal for too many passwords", err)
	}
}
