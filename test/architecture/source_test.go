// Package architecture checks the repository as a whole: the imports between its folders, the rules for code in
// CONTRIBUTING.md, and the links and figures in documents. It has only tests.
//
// Start with the table in folders_test.go.
package architecture

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
)

const module = "github.com/myelin-mqtt/myelin"

const root = "../.."

// repository has the files that the tests read. A change of directory in TestMain would hide them from Go's test cache.
var repository = os.DirFS(root)

// within reports whether a path is dir, or is below it.
func within(name, dir string) bool { return name == dir || strings.HasPrefix(name, dir+"/") }

func withinAny(name string, dirs []string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return within(name, dir) })
}

// standard reports whether an import path belongs to the standard library.
func standard(imported string) bool {
	first, _, _ := strings.Cut(imported, "/")
	return !strings.Contains(first, ".")
}

// pkg is one folder's Go files, those of every system and build tag.
type pkg struct{ code, tests []file }

// orTests returns the package's code, or its tests if it has no other files.
func (p pkg) orTests() []file {
	if len(p.code) > 0 {
		return p.code
	}
	return p.tests
}

type file struct {
	name   string
	text   []byte
	set    *token.FileSet
	syntax *ast.File
}

func (f file) line(p token.Pos) int  { return f.set.Position(p).Line }
func (f file) at(p token.Pos) string { return fmt.Sprintf("%s:%d", f.name, f.line(p)) }

func (f file) imports(t *testing.T) []string {
	t.Helper()
	var all []string
	for _, i := range f.syntax.Imports {
		p, err := strconv.Unquote(i.Path.Value)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, p)
	}
	return all
}

// packages returns this module's packages, by folder. Modules of their own, such as test/interop, follow their own
// rules.
func packages(t *testing.T) map[string]pkg {
	t.Helper()
	all, err := parsePackages()
	if err != nil {
		t.Fatal(err)
	}
	if len(all) < 3 {
		t.Fatalf("found only %d packages", len(all))
	}
	return all
}

// parsePackages parses each file once for all tests.
var parsePackages = sync.OnceValues(func() (map[string]pkg, error) {
	all := map[string]pkg{}
	err := fs.WalkDir(repository, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() {
			return enter(name, d)
		}
		if !strings.HasSuffix(name, ".go") {
			return nil
		}
		f := file{name: name, set: token.NewFileSet()}
		if f.text, err = fs.ReadFile(repository, name); err != nil {
			return err
		}
		if f.syntax, err = parser.ParseFile(f.set, name, f.text, parser.ParseComments|parser.SkipObjectResolution); err != nil {
			return err
		}
		folder := path.Dir(f.name)
		p := all[folder]
		if strings.HasSuffix(name, "_test.go") {
			p.tests = append(p.tests, f)
		} else {
			p.code = append(p.code, f)
		}
		all[folder] = p
		return nil
	})
	return all, err
})

// enter skips folders that hold no package of this module.
func enter(name string, d fs.DirEntry) error {
	if name == "." {
		return nil
	}
	if d.Name() == "testdata" || d.Name() == "node_modules" || strings.HasPrefix(d.Name(), ".") || strings.HasPrefix(d.Name(), "_") {
		return fs.SkipDir
	}
	if _, err := fs.Stat(repository, path.Join(name, "go.mod")); err == nil {
		return fs.SkipDir
	}
	return nil
}
