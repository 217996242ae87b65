package architecture

import (
	"cmp"
	"go/ast"
	"path"
	"strings"
	"testing"
)

// TestAliasesListTheirFields checks the structs of internal/core that package broker exports. `go doc` shows only the
// comment of an alias, so that has to repeat the fields and their comments.
func TestAliasesListTheirFields(t *testing.T) {
	all := packages(t)
	checked := 0
	for name, alias := range declaredTypes(all["broker"]) {
		target, ok := alias.Type.(*ast.SelectorExpr)
		if !ok || !alias.Name.IsExported() || strings.Contains(alias.Doc.Text(), "Deprecated:") {
			continue
		}
		spec := declaredTypes(all[path.Join("internal/core", target.X.(*ast.Ident).Name)])[target.Sel.Name]
		fields, ok := spec.Type.(*ast.StructType)
		if !ok {
			continue
		}
		checked++
		for _, f := range fields.Fields.List {
			for _, field := range f.Names {
				for _, want := range []string{field.Name, f.Doc.Text(), f.Comment.Text()} {
					if field.IsExported() && !strings.Contains(plainWords(alias.Doc.Text()), plainWords(want)) {
						t.Errorf("the comment of broker.%s lacks %q", name, want)
					}
				}
			}
		}
	}
	if checked == 0 {
		t.Error("found no alias")
	}
}

// TestMessagesNameTheirFields checks the aliases of a public type, whose comments link to the explanations.
func TestMessagesNameTheirFields(t *testing.T) {
	all := packages(t)
	for _, name := range []string{"broker", "client"} {
		comment := declaredTypes(all[name])["Message"].Doc.Text()
		for _, f := range declaredTypes(all["packet"])["Message"].Type.(*ast.StructType).Fields.List {
			for _, field := range f.Names {
				if !strings.Contains(comment, field.Name) {
					t.Errorf("the comment of %s.Message lacks the field %s", name, field.Name)
				}
			}
		}
	}
}

// declaredTypes returns the types of a package by name, each with its comment.
func declaredTypes(p pkg) map[string]ast.TypeSpec {
	types := map[string]ast.TypeSpec{}
	for _, f := range p.code {
		for _, decl := range f.syntax.Decls {
			group, ok := decl.(*ast.GenDecl)
			if !ok {
				continue
			}
			for _, spec := range group.Specs {
				if x, ok := spec.(*ast.TypeSpec); ok {
					types[x.Name.Name] = ast.TypeSpec{Doc: cmp.Or(x.Doc, group.Doc), Name: x.Name, Type: x.Type}
				}
			}
		}
	}
	return types
}

func plainWords(comment string) string {
	return strings.Join(strings.Fields(strings.ReplaceAll(comment, "//", "")), " ")
}
