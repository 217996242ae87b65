package config

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"go.yaml.in/yaml/v3"
)

func TestReadSections(t *testing.T) {
	name := filepath.Join(t.TempDir(), "client.yaml")
	f := func(text string, want []Entry, faults ...string) {
		t.Helper()
		write(t, name, text)
		got, bad := ReadSections(name)
		for i := range got {
			got[i].At.Where = ""
		}
		if d := cmp.Diff(want, got); d != "" {
			t.Errorf("%q (-want +got):\n%s", text, d)
		}
		var said []string
		for _, b := range bad {
			said = append(said, strings.TrimPrefix(b.String(), name+":"))
			if b.Hint == "" {
				t.Errorf("%q: no hint with %s", text, b)
			}
		}
		if d := cmp.Diff(faults, said); d != "" {
			t.Errorf("%q: faults (-want +got):\n%s", text, d)
		}
	}
	f("", nil)
	f("# nothing\n", nil)
	f("~\n", nil)
	f("all:\n", []Entry{{At: Fault{Line: 1}, Section: "all"}})
	f("all:\n  a: 1\n  b: [x, 2.50, yes]\nsub:\n  c: 'x y'\n", []Entry{
		{At: Fault{Line: 1}, Section: "all"}, {At: Fault{Line: 2}, Section: "all", Key: "a", Values: []string{"1"}},
		{At: Fault{Line: 3}, Section: "all", Key: "b", Values: []string{"x", "2.50", "yes"}, List: true},
		{At: Fault{Line: 4}, Section: "sub"}, {At: Fault{Line: 5}, Section: "sub", Key: "c", Values: []string{"x y"}},
	})
	f("all:\n  a:\n  b: {c: 1}\n  d: [1, [2]]\n", []Entry{{At: Fault{Line: 1}, Section: "all"}},
		"2: a has no value", "3: b: expected a value, got a section", "4: d: expected a value, got a list")
	f("all: x\n", []Entry{{At: Fault{Line: 1}, Section: "all"}}, `1: section all: expected keys with values, got the text "x"`)
	f("- a\n", nil, "1: the file: expected keys with values, got a list")
	f("all:\n  a: 1\n  a: 2\n", []Entry{
		{At: Fault{Line: 1}, Section: "all"}, {At: Fault{Line: 2}, Section: "all", Key: "a", Values: []string{"1"}},
		{At: Fault{Line: 3}, Section: "all", Key: "a", Values: []string{"2"}},
	},
		`3: "a" appears twice`)
	f("all:\n  a: &x 1\n  b: *x\n", []Entry{
		{At: Fault{Line: 1}, Section: "all"}, {At: Fault{Line: 2}, Section: "all", Key: "a", Values: []string{"1"}},
	},
		"3: b: expected a value, got an alias, *x")

	write(t, name, "all: [\n")
	if _, bad := ReadSections(name); len(bad) != 1 || !strings.Contains(bad[0].What, "not valid YAML") {
		t.Errorf("got %v, want one fault about invalid YAML", bad)
	}
	if _, bad := ReadSections(name + ".gone"); len(bad) != 1 || !strings.Contains(bad[0].What, "cannot read the file") {
		t.Errorf("got %v, want one fault about an unreadable file", bad)
	}
}

// TestSectionElsewhere checks the line numbers of faults when a section is part of another file.
func TestSectionElsewhere(t *testing.T) {
	name := filepath.Join("etc", "monitor.yaml")
	var doc yaml.Node
	if err := yaml.Unmarshal([]byte("listen: off\ncert: web.crt\ntoken: x\n"), &doc); err != nil {
		t.Fatal(err)
	}
	c, faults := Section(name, "http", doc.Content[0])
	if c.HTTP.Listen != "off" || c.HTTP.Cert != filepath.Join("etc", "web.crt") {
		t.Errorf("it has %+v", c.HTTP)
	}
	if len(faults) != 1 || faults[0].Place() != name+":3" {
		t.Errorf("the faults are %v", faults)
	}
}
