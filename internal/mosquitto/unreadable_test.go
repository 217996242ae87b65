//go:build unix

package mosquitto

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestNotesSayWhyAFileCannotBeUsed(t *testing.T) {
	dir := t.TempDir()
	loop := filepath.Join(dir, "loop") // not even root can follow a link to itself
	if err := os.Symlink(loop, loop); err != nil {
		t.Fatal(err)
	}
	const mutualTLS = "certfile a.crt\nkeyfile a.key\nrequire_certificate true\n"
	for lines, want := range map[string]string{
		"password_file " + loop:          "too many levels",
		"persistence_location " + loop:   "too many levels",
		"log_dest file " + loop + "/log": "too many levels",
		mutualTLS + "cafile " + dir:      "CAs are not checked",
	} {
		result, err := imported(t, "listener 1883\nallow_anonymous true\n"+lines+"\n")
		if got := fmt.Sprint(result.Notes); err != nil || !strings.Contains(got, want) {
			t.Errorf("%q: got %s and %v, want a note with %q", lines, got, err, want)
		}
	}
}
