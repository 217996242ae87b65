// Package install tests how people get Myelin: with the go command, as a Debian package, and from a release.
package install

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/test/need"
)

// module is where the go command looks for Myelin.
const module = "github.com/myelin-mqtt/myelin"

// run runs a program in dir and returns its standard output.
func run(t *testing.T, dir string, env []string, name string, args ...string) string {
	t.Helper()
	c := exec.Command(name, args...)
	c.Dir = dir
	c.Env = append(os.Environ(), env...)
	var stderr strings.Builder
	c.Stderr = &stderr
	out, err := c.Output()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s%s", name, strings.Join(args, " "), err, out, stderr.String())
	}
	return strings.TrimSpace(string(out))
}

// TestGoCommand installs the program and adds the public packages to an empty module, from a repository on this disk.
func TestGoCommand(t *testing.T) {
	if !need.AllCases() {
		t.Skip("it downloads all modules and compiles the program again: make test-long runs it")
	}
	need.Program(t, "git")
	source, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	repository := filepath.Join(dir, "myelin.git")
	git := []string{"GIT_DIR=" + repository, "GIT_WORK_TREE=" + source}
	run(t, dir, nil, "git", "init", "--quiet", "--bare", repository)
	run(t, source, git, "git", "-c", "core.compression=0", "add", "--all")
	run(t, source, git, "git", "-c", "user.name=test", "-c", "user.email=test@localhost", "commit", "--quiet", "--message", "all files")
	run(t, source, git, "git", "tag", "v1.2.3")

	// Myelin comes directly from the repository, and its dependencies from the module cache. A build leaves only a part
	// of them there: `go get` also reads the go.mod files of older versions.
	run(t, source, nil, "go", "mod", "download")
	bin := filepath.Join(dir, "bin")
	home := filepath.Join(dir, "home")
	cache := filepath.ToSlash(run(t, source, nil, "go", "env", "GOMODCACHE"))
	env := []string{
		"GOPROXY=file:///" + strings.TrimPrefix(cache, "/") + "/cache/download", "GONOPROXY=" + module, "GOSUMDB=off", "GOWORK=off",
		"GOMODCACHE=" + filepath.Join(dir, "modules"), "GOBIN=" + bin, "CGO_ENABLED=0", "GOTOOLCHAIN=local",
		"GOFLAGS=-modcacherw -trimpath -ldflags=-w -gcflags=all=-dwarf=false '-gcflags=" + module + "/...=-dwarf=false -N -l'",
		"GIT_CONFIG_COUNT=1", "GIT_CONFIG_KEY_0=url.file://" + filepath.ToSlash(repository) + ".insteadOf",
		"GIT_CONFIG_VALUE_0=https://" + module,
	}
	if err := os.Mkdir(home, 0o755); err != nil {
		t.Fatal(err)
	}
	run(t, home, env, "go", "mod", "init", "example.com/home")
	program := "package main\n\nimport (\n"
	for _, p := range []string{"broker", "client", "packet", "topic"} {
		run(t, home, env, "go", "get", module+"/"+p+"@latest")
		program += "\t_ \"" + module + "/" + p + "\"\n"
	}
	if err := os.WriteFile(filepath.Join(home, "main.go"), []byte(program+")\n\nfunc main() {}\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	run(t, home, env, "go", "list", "-deps", ".")
	if got := run(t, home, env, "go", "list", "-m", module); got != module+" v1.2.3" {
		t.Errorf("the module needs %q", got)
	}
	run(t, home, env, "go", "build", "-o", filepath.Join(bin, "home"), ".")
	run(t, dir, env, "go", "install", module+"/cmd/myelin@latest")
	if got := run(t, dir, nil, filepath.Join(bin, "myelin"), "--version"); got != "myelin v1.2.3" {
		t.Errorf("the program says %q", got)
	}
}

// TestDebianVersion: a later commit or release has a higher version, so that apt upgrades to it.
func TestDebianVersion(t *testing.T) {
	need.Program(t, "dpkg")
	script, err := filepath.Abs("../../packaging/debversion.sh")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	run(t, dir, nil, "git", "init", "--quiet")
	commit := func() {
		run(t, dir, nil, "git", "-c", "user.name=test", "-c", "user.email=test@localhost", "commit",
			"--quiet", "--allow-empty", "--message", "x")
	}
	var versions []string
	add := func(described string) { versions = append(versions, run(t, dir, nil, script, described)) }
	for _, hash := range []string{"fedcba9", "1234567", "1234567-dirty", "0abcdef"} { // hashes have no order
		if !strings.HasSuffix(hash, "dirty") {
			commit()
		}
		add(hash)
	}
	for range 8 {
		commit()
	}
	for _, described := range []string{
		"0000000", "v0.9.0", "v0.9.0-dirty", "v1.0.0-RC1", "v1.0.0-dev",
		"v1.0.0-rc1", "v1.0.0-rc1-2-gfff", "v1.0.0-rc2", "v1.0.0", "v1.0.0-9-gfff", "v1.0.0-10-gaaa", "v1.0.1",
	} {
		add(described)
	}
	older := "0.0.0+fedcba9" // how packages were numbered before
	for _, v := range versions {
		if err := exec.Command("dpkg", "--compare-versions", older, "lt", v).Run(); err != nil {
			t.Errorf("%s is not older than %s: %v", older, v, err)
		}
		older = v
	}
}
