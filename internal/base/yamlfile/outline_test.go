package yamlfile

import (
	"fmt"
	"strings"
	"testing"
)

// numbered repeats a format that has a verb for a number.
func numbered(format string, n int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, format, i)
	}
	return b.String()
}

func TestForeignFileIsRefusedBeforeParsing(t *testing.T) {
	const broken = "a: b: [\n" // the parser would report it
	for _, x := range []struct{ text, want string }{
		{"# devices\n---\n" + numbered("k%d:\r\n  a: b\r\n", 10_000) + broken, "the file has more than 1000 keys at the top level"},
		{"{" + numbered(`"k%d":1,`, 10_000) + `"a":[]}`, "the file has more than 1000 keys at the top level"},
		{"devices:\n" + numbered("  k%d: v\n", 28_001) + broken, "the file has a mapping with more than 28000 keys"},
		{`{"a":{` + numbered(`"k%d":"\":",`, maxKeys) + `"b":1}}`, "the file has a mapping with more than 28000 keys"},
		{strings.Repeat("- a long enough line of text\n", 40_000) + broken, "the file is a list, and larger than 1MiB"},
	} {
		if _, faults := Parse("f", []byte(x.text), 16); len(faults) != 1 || faults[0].What != x.want {
			t.Errorf("%.30q: got %v, want %q", x.text, faults, x.want)
		}
	}
}

func TestFirstKeyOfALargeFile(t *testing.T) {
	rest := strings.Repeat("x", largeFile)
	for begin, want := range map[string]string{
		"\uFEFF# a: b\r\n\r\n---\r\nitems:\r\n": `f:4: unknown key "items"`,
		"{\n \"version\": ":                     `f:2: unknown key "version"`,
		"# items: b\ntext: ":                    "",
		"keep:\n  days: ":                       "",
		"&a text: ":                             "",
	} {
		if got := CheckFirstKey[allKinds]("f", []byte(begin+rest)).Error(); got != want {
			t.Errorf("%q: got %q, want %q", begin, got, want)
		}
	}
}

func TestOutlineOfValidFiles(t *testing.T) {
	for _, text := range []string{
		"probes:\n" + numbered("- name: p%d\n  target: x\n", 9),
		"probes:\n" + numbered("  -\n    name: p%d\n    target: x\n", 9),
		"probes: [\n" + numbered("{\nname: p%d,\ntarget: x\n},\n", 9) + "]",
		"users: {\n" + numbered("u%d: [a], # one\n", 9) + "}",
		"a:\n  payload: |- # text\n" + numbered("    k%d: v\n\n", 9),
		"a: b\n---\n" + numbered("k%d: v\n", 9),
		`{"probes": [` + numbered("{\n\"name\": \"p%d\"\n},\n", 9) + "{}]}",
	} {
		if got := outlineOf([]byte(text)); got.isList || got.keys > 2 || got.topKeys > 1 {
			t.Errorf("%q: got %+v, want a mapping with one key, and at most two keys in any other", text, got)
		}
	}
	if faults := checkOutline("f", []byte("users:\n"+numbered("  u%d: [a]\n", maxKeys+1)), true); faults != nil {
		t.Errorf("a fleet is refused: %v", faults)
	}
}

func TestFileWithoutAliasesIsNotBlamedForThem(t *testing.T) {
	_, faults := Parse("f", []byte("a: {"+numbered("k%d, ", maxKeys)+"}"), 1)
	if got := fmt.Sprintf("%#v", faults); len(faults) != 1 || strings.Contains(got, "alias") {
		t.Errorf("got %s, want one fault that mentions no alias", got)
	}
}
