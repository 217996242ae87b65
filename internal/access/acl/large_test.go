package acl

import (
	"strings"
	"testing"
)

func TestJunkIsRefusedByItsShape(t *testing.T) {
	for _, c := range []struct{ begin, item, end, want string }{
		{"[", "a,", "]", "got a list"},
		{"", "a:\n", "", `unknown key "a"`},
		{"users: {", "a,", "}", `"a" appears twice`},
		{"rules: [", "a,", "]", `got the text "a"`},
	} {
		_, faults := Parse("f.yaml", YAML, []byte(c.begin+strings.Repeat(c.item, 2000)+c.end))
		if !strings.Contains(faults.Error(), c.want) {
			t.Errorf("%q: got %.100q, want %q", c.begin+c.item, faults.Error(), c.want)
		}
	}
}

func TestLinesThatEndWithCRAreNotOneComment(t *testing.T) {
	_, faults := Parse("acl", Mosquitto, []byte("# sensors\ruser a\rtopic a/#\rnonsense\r"))
	if len(faults) != 1 || faults[0].Line != 4 {
		t.Errorf("got %q, want only an error in line 4", faults.Error())
	}
}
