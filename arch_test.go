package myelin_test

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"unicode/utf8"
)

const module = "github.com/myelin-mqtt/myelin"

// layers says what a package may import besides the standard library: packages of this module by folder, and other
// modules' by prefix. A package that is not here fails the test; so does an arrow that points upwards. The last row
// that is the package's folder, or a parent of it, counts. packages_test.go makes the table in ARCHITECTURE.md of it.
var layers = []struct {
	folder string
	may    []string
}{
	{".", nil},
	{"packet", nil},
	{"topic", nil},

	{"internal/core/ids", nil},
	{"internal/observe/traffic", []string{"topic"}},
	{"internal/base/histogram", nil},
	{"internal/base/loglimit", nil},
	{"internal/core/quota", nil},
	{"internal/base/clock", []string{"golang.org/x/sys/unix"}},
	{"internal/core/qos", []string{"packet"}},
	{"internal/core/route", []string{"topic"}},
	{"internal/core/session", []string{"packet", "internal/core/qos"}},
	{"internal/core/store", []string{"packet", "internal/base/histogram", "internal/core/route", "internal/core/qos",
		"internal/core/session"}},
	{"internal/core/store/mem", []string{"packet", "internal/core/qos", "internal/core/session", "internal/core/store"}},
	{
		"internal/core/store/disk", []string{
			"packet", "topic", "internal/base/control", "internal/base/histogram", "internal/core/ids", "internal/core/session",
			"internal/core/store", "github.com/cockroachdb/pebble/v2", "github.com/cockroachdb/pebble/v2/vfs",
			"github.com/cockroachdb/pebble/v2/vfs/atomicfs", "github.com/cockroachdb/pebble/v2/sstable",
			"github.com/cockroachdb/pebble/v2/sstable/block", "github.com/cockroachdb/pebble/v2/sstable/colblk",
			"github.com/cockroachdb/pebble/v2/objstorage/objstorageprovider", "golang.org/x/text/encoding/unicode",
			"golang.org/x/text/transform",
		},
	},
	{
		"internal/core/store/replicated", []string{
			"packet", "topic", "internal/core/route", "internal/core/session", "internal/core/store",
			"github.com/cockroachdb/pebble/v2", "github.com/cockroachdb/pebble/v2/vfs",
		},
	},
	{"internal/core/store/storetest", []string{"packet", "topic", "internal/core/route", "internal/core/store"}},
	{"internal/core/transport", []string{"internal/core/quota", "internal/core/transport/ws", "golang.org/x/sys/unix"}},
	{"internal/core/transport/ws", nil},

	{
		"broker", []string{
			"packet", "topic", "internal/base/histogram", "internal/core/ids", "internal/base/loglimit", "internal/core/qos",
			"internal/core/quota",
			"internal/core/route", "internal/core/session", "internal/core/store", "internal/core/store/mem",
			"internal/core/store/disk", "internal/core/transport",
		},
	},

	{
		"internal/server/cluster", []string{
			"internal/server/cluster/standby", "broker", "internal/core/store", "internal/core/store/disk",
			"internal/core/store/replicated", "github.com/cockroachdb/pebble/v2/vfs",
		},
	},
	{"internal/server/leaf", []string{"broker", "packet", "topic", "internal/dial", "internal/core/store"}},
	{"internal/server/cluster/standby", []string{"internal/core/store/disk"}},
	{"internal/server/cluster/mesh", []string{"github.com/nats-io/nats-server/v2/server", "github.com/nats-io/nats.go"}},

	{"internal/access/scram", nil},
	{"internal/base/follow", nil},
	{"internal/base/background", nil},
	{"internal/base/phrase", nil},
	{"internal/base/fault", nil},
	{"internal/base/atomicfile", nil},
	{"internal/base/setting", nil},
	{"internal/base/yamlfile", []string{"go.yaml.in/yaml/v3"}},
	{"internal/base/readable", nil},
	{
		"internal/access/auth", []string{
			"packet", "broker", "internal/access/acl", "internal/base/follow", "internal/access/scram",
			"github.com/go-jose/go-jose/v4", "golang.org/x/crypto/argon2", "golang.org/x/crypto/bcrypt",
		},
	},

	{
		"internal/dial", []string{
			"internal/core/transport/ws", "golang.org/x/net/proxy", "github.com/youmark/pkcs8", "software.sslmate.com/src/go-pkcs12",
		},
	},
	{"client", []string{"packet", "topic", "internal/core/qos", "internal/dial", "internal/access/scram"}},

	{"encryption", []string{"client", "topic", "golang.org/x/crypto/chacha20poly1305"}},

	{"internal/base/control", nil},
	{"web", nil},
	{"internal/observe/otlp", nil},
	{"internal/observe/tap", []string{"broker", "internal/observe/otlp", "internal/tools/show", "internal/wire",
		"internal/wire/dissect", "packet", "topic"}},
	{"internal/observe/trends", []string{"broker", "go.etcd.io/bbolt"}},
	{
		"internal/server/api", []string{
			"internal/server/leaf", "internal/server/cluster", "github.com/klauspost/compress/gzhttp", "internal/wire/inspect",
			"internal/observe/tap", "internal/wire", "internal/observe/traffic", "web", "internal/observe/trends", "packet",
			"topic", "broker", "internal/base/control", "internal/core/store/disk", "internal/monitor/probe",
			"internal/monitor", "internal/monitor/alert", "internal/monitor/remote", "internal/monitor/series",
		},
	},
	{"internal/access/certs", []string{"internal/base/follow", "golang.org/x/crypto/acme", "golang.org/x/crypto/acme/autocert"}},
	{
		"internal/server/metrics", []string{
			"internal/server/leaf", "internal/server/cluster", "broker", "packet", "internal/access/acl", "internal/access/auth",
			"internal/base/histogram", "internal/monitor", "internal/monitor/alert", "internal/monitor/remote",
			"internal/monitor/probe", "github.com/prometheus/client_golang/prometheus",
			"github.com/prometheus/client_golang/prometheus/collectors",
			"github.com/prometheus/client_golang/prometheus/promhttp", "github.com/prometheus/client_model/go",
		},
	},
	{"internal/server/config", []string{"broker", "internal/access/auth", "internal/access/certs", "internal/base/yamlfile",
		"go.yaml.in/yaml/v3"}},
	{"internal/server/systemd", []string{"golang.org/x/sys/unix"}},
	{"internal/mosquitto", []string{"internal/server/config", "go.yaml.in/yaml/v3"}},
	{"internal/mosquitto/mosquittodb", []string{"packet", "topic", "internal/core/store/disk"}},
	{
		"internal/access/acl", []string{
			"packet", "topic", "broker", "internal/base/yamlfile", "go.yaml.in/yaml/v3", "github.com/expr-lang/expr",
			"github.com/expr-lang/expr/ast", "github.com/expr-lang/expr/vm",
		},
	},
	{
		"internal/server/daemon", []string{
			"internal/server/cluster/standby", "internal/server/leaf", "internal/dial", "internal/server/cluster",
			"internal/server/cluster/mesh", "broker", "internal/access/acl", "internal/server/api", "internal/access/auth",
			"internal/access/certs", "internal/server/config", "internal/base/control", "internal/base/follow",
			"internal/base/loglimit", "internal/server/metrics",
			"internal/monitor", "internal/core/store/disk", "internal/server/systemd", "internal/observe/otlp",
			"internal/observe/tap", "internal/observe/trends",
		},
	},
	{"internal/cli", []string{ // one a line, as everybody adds to it
		"client",
		"encryption",
		"internal/access/acl",
		"internal/server/api",
		"internal/access/auth",
		"internal/tools/check",
		"internal/server/cluster/mesh",
		"internal/tools/compare",
		"internal/server/config",
		"internal/base/control",
		"internal/server/daemon",
		"internal/dial",
		"internal/wire/inspect",
		"internal/tools/jq",
		"internal/tools/load",
		"internal/base/loglimit",
		"internal/monitor",
		"internal/monitor/alert",
		"internal/monitor/series",
		"internal/mosquitto",
		"internal/mosquitto/mosquittodb",
		"internal/mosquitto/mosquittotools",
		"internal/monitor/probe",
		"internal/dial/raw",
		"internal/tools/show",
		"internal/core/store/disk",
		"internal/tools/watch",
		"internal/wire",
		"internal/wire/capture",
		"internal/wire/decrypt",
		"internal/wire/hextext",
		"internal/wire/live",
		"packet",
		"topic",
		"github.com/HdrHistogram/hdrhistogram-go",
		"github.com/spf13/cobra",
		"github.com/spf13/pflag",
		"golang.org/x/sys/unix",
		"golang.org/x/term",
	}},
	{
		"internal/wire", []string{
			"packet", "internal/core/transport/ws", "internal/wire/capture", "internal/wire/decrypt",
			"internal/wire/dissect", "internal/wire/tcp",
		},
	},
	{"internal/wire/capture", nil},
	{"internal/wire/tcp", []string{"internal/wire/capture"}},
	{"internal/wire/decrypt", []string{"golang.org/x/crypto/chacha20poly1305"}},
	{"internal/wire/dissect", []string{"packet"}},
	{"internal/wire/hextext", nil},
	{"internal/wire/live", []string{"internal/wire/capture", "golang.org/x/sys/unix"}},
	{
		"internal/wire/inspect", []string{
			"internal/wire/dissect", "packet", "internal/monitor/probe", "internal/tools/show", "internal/wire", "internal/wire/capture",
		},
	},
	{"internal/tools/show", []string{"client", "github.com/itchyny/timefmt-go", "golang.org/x/text/width"}},
	{
		"internal/mosquitto/mosquittotools", []string{
			"client", "packet", "topic", "internal/access/auth", "internal/dial", "internal/tools/show", "golang.org/x/term",
		},
	},
	{"internal/tools/jq", []string{"internal/tools/show", "github.com/itchyny/gojq"}},
	{"internal/tools/watch", []string{"internal/tools/show"}},
	{
		"internal/tools/load", []string{
			"packet", "topic", "client", "internal/base/yamlfile", "github.com/HdrHistogram/hdrhistogram-go", "go.yaml.in/yaml/v3",
		},
	},
	{"internal/dial/raw", []string{"packet", "internal/dial"}},
	{"internal/tools/check", []string{"packet", "internal/dial", "internal/dial/raw"}},
	{"internal/tools/compare", []string{"packet", "broker", "client", "internal/dial", "internal/dial/raw", "golang.org/x/sys/unix"}},
	{
		"internal/monitor", []string{
			"client", "internal/server/config", "internal/dial", "internal/base/yamlfile", "internal/base/histogram",
			"internal/monitor/remote", "internal/monitor/alert", "internal/monitor/slo", "internal/monitor/probe",
			"internal/monitor/series", "github.com/robfig/cron/v3", "go.yaml.in/yaml/v3",
		},
	},
	{
		"internal/monitor/probe", []string{
			"encryption", "packet", "topic", "internal/base/yamlfile", "internal/dial", "internal/dial/raw", "github.com/expr-lang/expr",
			"github.com/expr-lang/expr/ast", "github.com/expr-lang/expr/file", "github.com/expr-lang/expr/vm",
		},
	},
	{"internal/monitor/slo", nil},
	{"internal/monitor/remote", []string{"client", "packet", "topic", "internal/monitor/probe", "internal/monitor/alert"}},
	{
		"internal/monitor/alert", []string{
			"client", "packet", "topic", "internal/monitor/probe", "internal/monitor/series", "internal/monitor/slo", "go.yaml.in/yaml/v3",
		},
	},
	{
		"internal/monitor/series", []string{
			"internal/monitor/probe", "go.etcd.io/bbolt", "go.etcd.io/bbolt/errors", "github.com/klauspost/compress/zstd",
		},
	},
	{"cmd/myelin", []string{"internal/cli"}},

	{"test", []string{"packet", "topic", "broker", "client", "test", "golang.org/x/sys/unix"}},
	{
		"test/bench", []string{
			"packet", "client", "internal/tools/load",
			"internal/base/clock", "internal/base/phrase", "internal/base/background", "test/bench", "test/pki", "test/port",
			"github.com/HdrHistogram/hdrhistogram-go", "github.com/prometheus/client_model/go",
			"github.com/prometheus/common/expfmt", "github.com/prometheus/common/model", "golang.org/x/sys/unix",
		},
	},
	{"examples", public},
}

// basics are small packages that layers does not repeat. Every package may import them, except that a pure package
// imports only pure ones, and test and examples import none.
var basics = []string{
	"internal/base/atomicfile", "internal/base/background", "internal/base/clock", "internal/base/fault", "internal/base/phrase",
	"internal/base/readable",
	"internal/base/setting",
}

// public are the packages that other modules can import.
var public = []string{"packet", "topic", "broker", "client", "encryption"}

// pure packages have no clock, no goroutine and no I/O.
var pure = []string{
	"packet", "topic", "internal/core/ids", "internal/base/phrase", "internal/core/qos", "internal/core/quota", "internal/core/route",
	"internal/core/session", "internal/observe/traffic", "internal/wire/dissect", "internal/wire/hextext",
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

func TestImportLayers(t *testing.T) {
	for folder, files := range packages(t) {
		may, known := layer(folder)
		if !known {
			t.Errorf("%s is in no layer: say in arch_test.go what it may import", folder)
			continue
		}
		for _, f := range files.code {
			for _, imported := range f.imports(t) {
				if !allowed(imported, may) && !allowedBasic(folder, strings.TrimPrefix(imported, module+"/")) {
					t.Errorf("%s imports %s, which its layer may not", f.name, imported)
				}
			}
		}
	}
}

func layer(folder string) (may []string, known bool) {
	for _, l := range layers {
		if folder == l.folder || strings.HasPrefix(folder, l.folder+"/") {
			may, known = l.may, true
		}
	}
	return may, known
}

func allowedBasic(folder, imported string) bool {
	if top, _, _ := strings.Cut(folder, "/"); top == "test" || top == "examples" {
		return false
	}
	return slices.Contains(basics, imported) && (slices.Contains(pure, imported) || !slices.Contains(pure, folder))
}

func allowed(imported string, may []string) bool {
	if own, ours := strings.CutPrefix(imported, module+"/"); ours {
		return slices.ContainsFunc(may, func(m string) bool {
			// Only folders whose packages stand apart name themselves, and mean all below them.
			return own == m || (m == "test" || m == "test/bench") && strings.HasPrefix(own, m+"/")
		})
	}
	if first, _, _ := strings.Cut(imported, "/"); !strings.Contains(first, ".") {
		return true // the standard library
	}
	return slices.Contains(may, imported)
}

// TestPurePackages checks that pure packages import no I/O, start no goroutine and read no clock.
func TestPurePackages(t *testing.T) {
	io := []string{"net", "os", "io/fs", "syscall", "log", "log/slog", "runtime", "context"}
	clock := []string{"Now", "Since", "Until", "After", "AfterFunc", "Sleep", "NewTimer", "NewTicker", "Tick"}
	all := packages(t)
	for _, folder := range pure {
		for _, f := range all[folder].code {
			for _, imported := range f.imports(t) {
				if slices.ContainsFunc(io, func(p string) bool { return imported == p || strings.HasPrefix(imported, p+"/") }) {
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
		if !slices.Contains([]string{"broker", "client", "internal/core/transport", "internal/access/auth",
			"internal/core/store"}, folder) &&
			!strings.HasPrefix(folder, "internal/core/store/") {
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
	"internal/server/cluster/mesh/timers.go": "NATS keeps its election timers in variables of its package",
	"internal/core/transport/sys_linux_race.go": "descriptors belong to the process, and so does the check of " +
		"who owns each; built for tests only",
	"internal/core/store/storetest/run.go": "tokens that no two calls of one process share; imported by tests only",
}

// TestNoGlobalState checks that no function changes a package variable, that no such variable has a mutable type, and
// that no code runs before main. Tests are exempt.
func TestNoGlobalState(t *testing.T) {
	for folder, files := range packages(t) {
		if folder == "cmd/myelin" {
			continue // the linker sets its version
		}
		globals := map[string]bool{}
		for _, f := range files.code {
			for _, d := range f.syntax.Decls {
				if g, ok := d.(*ast.GenDecl); ok && g.Tok == token.VAR && globalState[f.name] == "" {
					declared(t, f, g, globals)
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

// declared records the names in a variable declaration.
func declared(t *testing.T, f file, g *ast.GenDecl, names map[string]bool) {
	t.Helper()
	for _, spec := range g.Specs {
		v := spec.(*ast.ValueSpec)
		for _, n := range v.Names {
			names[n.Name] = n.Name != "_"
		}
		for _, x := range append([]ast.Expr{v.Type}, v.Values...) {
			if x == nil {
				continue
			}
			ast.Inspect(x, func(n ast.Node) bool {
				if s, ok := n.(*ast.SelectorExpr); ok {
					if p, ok := s.X.(*ast.Ident); ok && (p.Name == "sync" || p.Name == "atomic") {
						t.Errorf("%s: a %s.%s of the package", f.at(s.Pos()), p.Name, s.Sel.Name)
					}
				}
				_, isFunc := n.(*ast.FuncLit)
				return !isFunc
			})
		}
	}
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
	list, err := os.ReadFile("testdata/statements.txt")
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
	for folder, files := range packages(t) {
		for _, f := range slices.Concat(files.code, files.tests) {
			if !strings.HasPrefix(folder, "examples") && !strings.HasPrefix(path.Base(f.name), "example") {
				continue
			}
			for _, imported := range f.imports(t) {
				own, ours := strings.CutPrefix(imported, module+"/")
				if ours && !slices.Contains(public, own) {
					t.Errorf("%s imports %s, which other modules cannot", f.name, imported)
				}
			}
		}
	}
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
	err := filepath.WalkDir(".", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() {
			return enter(name, d)
		}
		if !strings.HasSuffix(name, ".go") {
			return nil
		}
		f := file{name: filepath.ToSlash(name), set: token.NewFileSet()}
		if f.text, err = os.ReadFile(name); err != nil {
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
	if _, err := os.Stat(filepath.Join(name, "go.mod")); err == nil {
		return fs.SkipDir
	}
	return nil
}
