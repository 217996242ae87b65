package architecture

import (
	"go/ast"
	"go/token"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

// pure packages have no clock, no goroutine and no I/O.
var pure = []string{
	"packet", "topic", "internal/core/ids", "internal/base/phrase", "internal/core/qos", "internal/core/quota", "internal/core/route",
	"internal/payload/reading", "internal/payload/sparkplug", "internal/core/session", "internal/observe/traffic",
	"internal/wire/dissect", "internal/wire/hextext", "internal/core/reserve", "internal/core/messagerule", "internal/dial/quirk",
	"internal/core/autowindow",
}

// overBudget lists the files and functions that may exceed the length limit, each with its reason. A key is
// "broker/publish.go" or "broker/publish.go:publish".
var overBudget = map[string]string{}

const (
	fileBudget     = 800
	functionBudget = 100
)

func TestEveryPackageHasOnePackageComment(t *testing.T) {
	for folder, files := range packages(t) {
		var documented []string
		for _, f := range files.orTests() {
			if f.syntax.Doc == nil {
				continue
			}
			documented = append(documented, f.name)
			want := "Package " + f.syntax.Name.Name + " "
			if f.syntax.Name.Name == "main" {
				want = "Command " + path.Base(folder) + " "
			}
			if !strings.HasPrefix(f.syntax.Doc.Text(), want) {
				t.Errorf("%s: the package comment does not start with %q", f.name, want)
			}
		}
		if len(documented) != 1 {
			t.Errorf("%s has %d package comments, want one: %v", folder, len(documented), documented)
		}
	}
}

// TestPurePackages checks that pure packages start no goroutine, read no clock, and import only pure packages and those
// of the standard library that do no I/O.
func TestPurePackages(t *testing.T) {
	io := []string{"net", "os", "io/fs", "syscall", "log", "log/slog", "runtime", "context"}
	clock := []string{"Now", "Since", "Until", "After", "AfterFunc", "Sleep", "NewTimer", "NewTicker", "Tick"}
	all := packages(t)
	for _, folder := range pure {
		if len(all[folder].code) == 0 {
			t.Errorf("pure has %s, which does not exist", folder)
		}
		for _, f := range all[folder].code {
			for _, imported := range f.imports(t) {
				own, _ := strings.CutPrefix(imported, module+"/")
				if (!standard(imported) && !slices.Contains(pure, own)) || withinAny(imported, io) {
					t.Errorf("%s imports %s: the package is pure", f.name, imported)
				}
			}
			ast.Inspect(f.syntax, func(n ast.Node) bool {
				switch n := n.(type) {
				case *ast.GoStmt:
					t.Errorf("%s starts a goroutine: the package is pure", f.at(n.Pos()))
				case *ast.SelectorExpr:
					if x, ok := n.X.(*ast.Ident); ok && x.Name == "time" && slices.Contains(clock, n.Sel.Name) {
						t.Errorf("%s uses time.%s: the package takes the time from its caller", f.at(n.Pos()), n.Sel.Name)
					}
				}
				return true
			})
		}
	}
}

// TestDurationsCountElapsedTime checks that the broker and the client measure durations with package clock. People and
// NTP can set the wall clock.
func TestDurationsCountElapsedTime(t *testing.T) {
	for folder, files := range packages(t) {
		if !withinAny(folder, []string{"broker", "client", "internal/core", "internal/cluster/replicated", "internal/access/auth"}) {
			continue
		}
		for _, f := range files.code {
			ast.Inspect(f.syntax, func(n ast.Node) bool {
				unix, ok := n.(*ast.SelectorExpr)
				if !ok || !strings.HasPrefix(unix.Sel.Name, "Unix") {
					return true
				}
				if call, ok := unix.X.(*ast.CallExpr); ok {
					if now, ok := call.Fun.(*ast.SelectorExpr); ok && now.Sel.Name == "Now" {
						if x, ok := now.X.(*ast.Ident); ok && x.Name == "time" {
							t.Errorf("%s reads the wall clock as a number; use a clock.Clock", f.at(n.Pos()))
						}
					}
				}
				return true
			})
		}
	}
}

// globalState lists the files that may have a mutable package variable, each with its reason.
var globalState = map[string]string{
	"internal/base/resolve/multicast.go": "every machine on the network receives an mDNS query, so all clients of " +
		"the process share one",
	"internal/cluster/mesh/timers.go": "NATS keeps its election timers in variables of its package",
	"internal/core/transport/sys_linux_race.go": "descriptors belong to the process, and so does the check of " +
		"who owns each; built for tests only",
	"internal/core/store/disk/lock_unix.go": "locks of files belong to the process, which must not take one twice",
	"test/storetest/run.go":                 "tokens that no two calls of one process share; imported by tests only",
	"test/program/program.go":               "the tests of a package share one build",
}

// TestNoGlobalState checks that no function changes a package variable, that no such variable has a mutable type, and
// that no code runs before main. Tests are exempt.
func TestNoGlobalState(t *testing.T) {
	for folder, files := range packages(t) {
		if folder == "cmd/myelin" {
			continue // the linker sets its version
		}
		globals := map[string]bool{}
		types := declaredTypes(files)
		for _, f := range files.code {
			for _, d := range f.syntax.Decls {
				if g, ok := d.(*ast.GenDecl); ok && g.Tok == token.VAR && globalState[f.name] == "" {
					declared(t, f, g, types, globals)
				}
			}
		}
		for _, f := range files.code {
			for _, d := range f.syntax.Decls {
				fn, ok := d.(*ast.FuncDecl)
				if !ok || fn.Body == nil {
					continue
				}
				if fn.Recv == nil && fn.Name.Name == "init" {
					t.Errorf("%s: an init function", f.at(fn.Pos()))
				}
				for _, x := range assigned(fn) {
					if globals[x.Name] {
						t.Errorf("%s changes %s, a variable of the package", f.at(x.Pos()), x.Name)
					}
				}
			}
		}
	}
}

// declared records the names in a variable declaration, and checks their types.
func declared(t *testing.T, f file, g *ast.GenDecl, types map[string]ast.TypeSpec, names map[string]bool) {
	t.Helper()
	for _, spec := range g.Specs {
		v := spec.(*ast.ValueSpec)
		for _, n := range v.Names {
			names[n.Name] = n.Name != "_"
		}
		for _, x := range append([]ast.Expr{v.Type}, v.Values...) {
			if x == nil || v.Names[0].Name == "_" {
				continue
			}
			if found := syncTypeIn(x, types); found != "" {
				t.Errorf("%s: %s is a variable of the package, and holds a %s", f.at(v.Pos()), v.Names[0].Name, found)
			}
		}
	}
}

// syncTypeIn returns a name of package sync or atomic that x uses, directly or through the package's types, or "".
func syncTypeIn(x ast.Expr, types map[string]ast.TypeSpec) (found string) {
	seen := map[string]bool{}
	var visit func(ast.Node) bool
	visit = func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncLit, *ast.FuncType, *ast.InterfaceType:
			return false
		case *ast.Field: // its name may be that of a type
			ast.Inspect(n.Type, visit)
			return false
		case *ast.KeyValueExpr: // likewise
			ast.Inspect(n.Value, visit)
			return false
		case *ast.SelectorExpr: // of another package, or a method expression
			if p, ok := n.X.(*ast.Ident); ok && (p.Name == "sync" || p.Name == "atomic") {
				found = p.Name + "." + n.Sel.Name
			}
			_, isCall := n.X.(*ast.CallExpr)
			return isCall
		case *ast.Ident:
			if definition := types[n.Name].Type; definition != nil && !seen[n.Name] {
				seen[n.Name] = true
				ast.Inspect(definition, visit)
			}
		}
		return true
	}
	ast.Inspect(x, visit)
	return found
}

// assigned returns the variables that a function changes, wholly or in part, but does not declare.
func assigned(fn *ast.FuncDecl) []*ast.Ident {
	local := map[string]bool{}
	var changed []*ast.Ident
	change := func(x ast.Expr, define bool) {
		for {
			switch y := x.(type) {
			case *ast.Ident:
				if define {
					local[y.Name] = true
				} else {
					changed = append(changed, y)
				}
				return
			case *ast.IndexExpr:
				x = y.X
			case *ast.SelectorExpr:
				x = y.X
			case *ast.StarExpr:
				x = y.X
			case *ast.ParenExpr:
				x = y.X
			default:
				return
			}
		}
	}
	ast.Inspect(fn, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.Field:
			for _, x := range n.Names {
				local[x.Name] = true
			}
		case *ast.ValueSpec:
			for _, x := range n.Names {
				local[x.Name] = true
			}
		case *ast.AssignStmt:
			for _, x := range n.Lhs {
				change(x, n.Tok == token.DEFINE)
			}
		case *ast.RangeStmt:
			for _, x := range []ast.Expr{n.Key, n.Value} {
				if x != nil {
					change(x, n.Tok == token.DEFINE)
				}
			}
		case *ast.IncDecStmt:
			change(n.X, false)
		}
		return true
	})
	return slices.DeleteFunc(changed, func(x *ast.Ident) bool { return local[x.Name] })
}

func TestSizeBudget(t *testing.T) {
	used := map[string]bool{}
	over := func(what string, lines, budget int) {
		if overBudget[what] != "" {
			used[what] = true
			return
		}
		t.Errorf("%s has %d lines, the budget is %d: cut it where it has a joint, or say in overBudget why not", what, lines, budget)
	}
	for _, files := range packages(t) {
		for _, f := range files.code {
			if n := f.set.File(f.syntax.Pos()).LineCount(); n > fileBudget {
				over(f.name, n, fileBudget)
			}
			for _, d := range f.syntax.Decls {
				fn, ok := d.(*ast.FuncDecl)
				if !ok {
					continue
				}
				if n := f.line(fn.End()) - f.line(fn.Pos()) + 1; n > functionBudget {
					over(f.name+":"+fn.Name.Name, n, functionBudget)
				}
			}
		}
	}
	for what := range overBudget {
		if !used[what] {
			t.Errorf("%s is in overBudget and within the budget: take it out", what)
		}
	}
}

// The longest lines of code and of comments, in columns. A tab counts as 4.
const (
	maxWidth        = 140
	maxCommentWidth = 120
)

// TestLineWidth checks that lines fit on a screen. It skips generated files, and lines that cannot be broken: struct
// tags and raw strings.
func TestLineWidth(t *testing.T) {
	for _, files := range packages(t) {
		for _, f := range slices.Concat(files.code, files.tests) {
			if ast.IsGenerated(f.syntax) {
				continue
			}
			exempt := exemptLines(f)
			for i, line := range strings.Split(string(f.text), "\n") {
				width := utf8.RuneCountInString(line) + 3*strings.Count(line, "\t")
				limit := maxWidth
				if strings.HasPrefix(strings.TrimSpace(line), "// ") {
					limit = maxCommentWidth
				}
				if width > limit && !exempt[i+1] {
					t.Errorf("%s:%d has %d columns, the limit is %d", f.name, i+1, width, limit)
				}
			}
		}
	}
}

// exemptLines returns the lines of a file that may be longer than maxWidth.
func exemptLines(f file) map[int]bool {
	exempt := map[int]bool{}
	ast.Inspect(f.syntax, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.Field:
			if n.Tag != nil {
				exempt[f.line(n.Tag.Pos())] = true
			}
		case *ast.BasicLit:
			for line := f.line(n.Pos()) + 1; line <= f.line(n.End()); line++ {
				exempt[line] = true // of a raw string; others have one line
			}
		}
		return true
	})
	return exempt
}

var citation = regexp.MustCompile(`\[(MQTT3?)-(\d[\d.-]*-\d+)\]`)

// TestCitations checks that every statement that the code cites exists. [MQTT-x] is a statement of MQTT 5.0, or of
// 3.1.1 if 5.0 has none with that number; [MQTT3-x] is one of 3.1.1. That standard misprints 3.8.3-4 as 3-8.3-4, so
// both forms are accepted.
func TestCitations(t *testing.T) {
	list, err := fs.ReadFile(repository, "test/architecture/testdata/statements.txt")
	if err != nil {
		t.Fatal(err)
	}
	known := map[string]bool{}
	for _, line := range strings.Split(strings.TrimSpace(string(list)), "\n") {
		version, id, _ := strings.Cut(line, " ")
		known[id] = true
		if version == "3.1.1" {
			known["MQTT3"+strings.TrimPrefix(id, "MQTT")] = true
		}
	}
	cited := 0
	for _, files := range packages(t) {
		for _, f := range slices.Concat(files.code, files.tests) {
			for i, line := range strings.Split(string(f.text), "\n") {
				if !strings.Contains(line, "[MQTT") {
					continue // the expression is slow
				}
				for _, m := range citation.FindAllString(line, -1) {
					cited++
					if !known[strings.Trim(m, "[]")] {
						t.Errorf("%s:%d cites %s, which no standard has", f.name, i+1, m)
					}
				}
			}
		}
	}
	t.Logf("%d citations", cited)
}

// TestExamplesUsePublicPackages checks that examples import only packages that other modules can import.
func TestExamplesUsePublicPackages(t *testing.T) {
	tools := []string{"test/need", "test/port", "test/program", "test/wait"}
	for folder, files := range packages(t) {
		for _, f := range slices.Concat(files.code, files.tests) {
			if !strings.HasPrefix(folder, "examples") && !strings.HasPrefix(path.Base(f.name), "example") {
				continue
			}
			for _, imported := range f.imports(t) {
				own, ours := strings.CutPrefix(imported, module+"/")
				helpsTest := slices.Contains(tools, own) && strings.HasSuffix(f.name, "_test.go")
				if ours && !slices.Contains(public, own) && !helpsTest {
					t.Errorf("%s imports %s, which other modules cannot", f.name, imported)
				}
			}
		}
	}
}
