package accounts

import "testing"

func TestSpacesAfterSeparators(t *testing.T) {
	for text, want := range map[string]string{ // the password, or "" for a fault
		"user, password\nada, secret\n":           "secret",
		"user; password\r\nada;   secret\r\n":     "secret",
		"user, password\nada, \"a, b\"\n":         "a, b",
		"sep=;\nuser; password\nada; secret\n":    "secret",
		"user\t kind\t password\nada\t\tsecret\n": "secret",
		"user, password\nada, \" secret\"\n":      "",
		"user,password\nada, secret\n":            "", // the space may belong to the password
	} {
		got := ""
		_, faults := parseImport([]byte(text), func(x *item) { got = x.chosen })
		if got != want || (len(faults) > 0) != (want == "") {
			t.Errorf("%q: got the password %q and %v, want %q", text, got, faults, want)
		}
	}
}
