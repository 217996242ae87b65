package cli

import (
	"bytes"
	"crypto/sha256"
	"regexp"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/access/identity"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/core/store/disk"
)

func TestTokensOfAStoppedBroker(t *testing.T) {
	dir := t.TempDir()
	expect := func(args, want string) {
		t.Helper()
		var out bytes.Buffer
		Run(t.Context(), Process{
			Parts: someParts(), Args: append(strings.Fields("ctl token "+args), "--data", dir), Stdout: &out, Stderr: &out,
		})
		if !regexp.MustCompile(want).Match(out.Bytes()) {
			t.Errorf("ctl token %s: got %q, want %s", args, &out, want)
		}
	}
	expect("list", `^NAME +ROLE\n$`)
	err := disk.EditCatalog(t.Context(), dir, func(c store.Catalog) error {
		var edits []store.Edit
		for _, name := range []string{"both", "lost"} {
			token := identity.Token{Role: "admin", Hash: sha256.Sum256([]byte(name))}
			edits = append(edits, store.Edit{Key: identity.TokenKey(name), Value: token.Value()})
		}
		_, err := c.Change(t.Context(), store.Change{Edits: edits})
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	expect("add both", `^myelin_`)
	expect("add filed", `^myelin_`)
	expect("list", `\nboth +\w+\nboth +\w+\nfiled +read\nlost +admin\n$`)
	expect("remove lost", `^$`)
	expect("remove both", `^$`)
	expect("remove lost", `there is no token "lost"`)
	expect("list", `^NAME +ROLE\nfiled +read\n$`)
}
