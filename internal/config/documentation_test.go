package config

import (
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestDocsOfFields keeps documentation.txt in step with the comments of the settings' fields. `make docs` writes it.
func TestDocsOfFields(t *testing.T) {
	names, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	texts := map[string]string{}
	note := func(n ast.Node) bool {
		spec, ok := n.(*ast.TypeSpec)
		if !ok {
			return true
		}
		s, ok := spec.Type.(*ast.StructType)
		if !ok {
			return false
		}
		for _, f := range s.Fields.List {
			if f.Tag != nil && strings.Contains(f.Tag.Value, `key:"`) {
				text := strings.Join(strings.Fields(f.Doc.Text()), " ")
				if text == "" {
					t.Errorf("%s.%s: a setting needs a comment, which is its documentation", spec.Name, f.Names[0])
				}
				texts[spec.Name.Name+"."+f.Names[0].Name] = text
			}
		}
		return false
	}
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		f, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(f, note)
	}
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		b.WriteString(name + "\t" + texts[name] + "\n")
	}
	golden(t, "documentation.txt", b.String())
}

// TestTags validates the tags of the settings, in which a mistake would go unnoticed.
func TestTags(t *testing.T) {
	for _, k := range Keys() {
		var c Config
		if what, _ := k.set(&c, k.Default()); k.defaultText != "" && (what != "" || k.format(&c) != k.defaultText) {
			t.Errorf("%s: the default %q is read as %q: %s", k.Name, k.defaultText, k.format(&c), what)
		}
		if _, ranged := k.field(&c).(*string); !ranged && (k.Kind == Count || k.Kind == Bytes || k.Kind == Span) && k.max <= k.min {
			t.Errorf("%s: its range is %d to %d", k.Name, k.min, k.max)
		}
		if k.Doc == "" || strings.Contains(k.Doc, "$") && !strings.Contains(k.Doc, "$SYS") {
			t.Errorf("%s: its documentation is %q", k.Name, k.Doc)
		}
	}
}
