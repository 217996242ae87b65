package devices

import (
	"slices"
	"strings"
	"testing"
)

func TestRemovalShowsNoControlCharacters(t *testing.T) {
	var all removal
	all.run("Delete.", each([]string{"a\x03b", "Küche", "a\rb", "Küche"}, clearCommand)...)
	want := []string{"myelin ctl pub -t 'Küche' -n -r"}
	if !slices.Equal(all[0].Commands, want) || !strings.Contains(all[0].Text, "leaves out 2 commands") {
		t.Errorf("got %q, want %q and a remark", all, want)
	}
}
