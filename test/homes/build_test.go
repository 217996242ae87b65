package homes

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/test/program"
)

// patches keep a jump of hours from causing a keep-alive timeout, a missed run or a stale result in the monitor.
var patches = []struct{ file, from, to string }{
	{"internal/monitor/probe/compile.go", "cmp.Or(p.KeepAlive, time.Minute)", "cmp.Or(p.KeepAlive, 12*time.Hour)"},
	{"internal/monitor/monitor.go", "\t\t\tcase ctx.Err() != nil:\n", "\t\t\tcase ctx.Err() != nil, nextIsDueToo:\n"},
	{"internal/monitor/plan.go", "gap + max(e.Timeout, 30*time.Second)", "gap + 8*time.Hour"},
}

const starter = `package main

import "github.com/myelin-mqtt/myelin/test/homes/warp"

func init() { warp.Start() }
`

// build links the program with package warp and the patches, and returns its path. It changes no source file.
func build(t *testing.T) string {
	root, err := filepath.Abs("../..")
	must(t, err)
	sources := map[string]string{"cmd/myelin/warp.go": starter}
	for _, p := range patches {
		text, err := os.ReadFile(filepath.Join(root, p.file))
		must(t, err)
		sources[p.file] = replaceOnce(t, string(text), p.from, p.to)
	}
	dir := t.TempDir()
	replace := map[string]string{}
	for name, text := range sources {
		patched := filepath.Join(dir, filepath.Base(name))
		must(t, os.WriteFile(patched, []byte(text), 0o600))
		replace[filepath.Join(root, name)] = patched
	}
	overlay := filepath.Join(dir, "overlay.json")
	must(t, os.WriteFile(overlay, []byte(object{"Replace": replace}.String()), 0o600))
	return program.Variant(t, "myelin-warp", "-tags", "warp", "-overlay", overlay, "-ldflags", "-s -w -checklinkname=0")
}

func replaceOnce(t *testing.T, text, from, to string) string {
	t.Helper()
	if n := strings.Count(text, from); n != 1 {
		t.Fatalf("found %q %d times, want once", from, n)
	}
	return strings.Replace(text, from, to, 1)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// object is a JSON object.
type object map[string]any

func (o object) String() string {
	text, _ := json.Marshal(o) // it holds only plain values
	return string(text)
}
