package install

import (
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/program"
)

// TestRelease packs a release candidate for this machine, without the image, and looks into each download.
func TestRelease(t *testing.T) {
	need.Long(t)
	need.NoRace(t)
	need.Program(t, "dpkg-deb")
	const arch = runtime.GOARCH
	if arch != "amd64" && arch != "arm64" {
		t.Skip("there is no add-on for this machine")
	}
	bin := programs(t)
	env := []string{"BIN=" + bin, "DEB_COMPRESSION=none", "VERSION=v1.0.0-rc1", "IMAGE="}
	run(t, "", env, "../../packaging/release.sh", "linux/"+arch)
	dir := filepath.Join(bin, "release")
	archive := "myelin_1.0.0-rc1_linux_" + arch
	deb := "myelin_1.0.0-rc1_" + arch + ".deb"
	addon := "myelin-home-assistant_1.0.0-rc1_" + arch + ".tar.gz"
	want := []string{
		"DEPENDENCIES.txt", "myelin-1.0.0-rc1.tgz", addon, "myelin-mosquitto-clients_1.0.0-rc1_all.deb", deb, archive + ".tar.gz",
	}
	checked := strings.Fields(strings.ReplaceAll(run(t, dir, []string{"LC_ALL=C"}, "sha256sum", "--check", "SHA256SUMS"), ": OK", ""))
	if !slices.Equal(checked, want) {
		t.Fatalf("SHA256SUMS names %q, want %q", checked, want)
	}
	run(t, dir, nil, "tar", "-xf", archive+".tar.gz")
	run(t, dir, nil, "tar", "-xf", addon)
	run(t, dir, nil, "dpkg-deb", "--extract", deb, "root")

	for _, name := range []string{archive, "myelin", "root/usr/bin"} {
		run(t, dir, nil, filepath.Join(dir, name, "myelin"), "--version")
	}
	for _, name := range []string{archive, "root/usr/share/doc/myelin"} {
		checkLinks(t, filepath.Join(dir, name))
	}
	for _, name := range []string{".", archive, "myelin", "root/usr/share/doc/myelin"} {
		text := read(t, dir, name, "DEPENDENCIES.txt")
		if !strings.Contains(text, "\ngo.etcd.io/bbolt v") || !strings.Contains(text, "go.etcd.io/bbolt: LICENSE\n\nThe MIT License") {
			t.Errorf("DEPENDENCIES.txt in %s lacks a module or its license: %.300q", name, text)
		}
	}
	if text := read(t, dir, "myelin/config.yaml"); !strings.Contains(text, "\nversion: \"1.0.0-rc1\"\n") {
		t.Errorf("the add-on lacks the version of the release:\n%s", text)
	}
	settings := read(t, dir, "root/etc/myelin/myelin.yaml") + read(t, dir, "root/usr/lib/systemd/system/myelin.service")
	for _, name := range regexp.MustCompile(`/usr/share/doc/\S+\.md`).FindAllString(settings, -1) {
		read(t, dir, "root", name)
	}
	read(t, dir, "root/usr/share/doc/myelin/install.md") // myelin.yaml names it without its folder
}

var (
	code = regexp.MustCompile("(?s)```.*?```|`[^`\n]*`")
	link = regexp.MustCompile(`(?m)(?:\]\(|\b(?:href|src|srcset)="|^\[[^]]+\]: )([^)"#\s]+)`)
)

// checkLinks checks that the manual is in a folder, and that no link of a document there is dead or leaves the folder.
func checkLinks(t *testing.T, dir string) {
	t.Helper()
	read(t, dir, "docs/README.md")
	folder := os.DirFS(dir)
	err := fs.WalkDir(folder, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() || path.Ext(name) != ".md" {
			return err
		}
		for _, m := range link.FindAllStringSubmatch(code.ReplaceAllString(read(t, dir, name), ""), -1) {
			_, err := fs.Stat(folder, path.Join(path.Dir(name), m[1]))
			if err != nil && !strings.Contains(m[1], ":") {
				t.Errorf("%s in %s links to %s, which is not there", name, filepath.Base(dir), m[1])
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// programs returns a folder with the programs that the scripts in packaging need for this machine.
func programs(t *testing.T) string {
	for _, pattern := range []string{"testdata/*", "../../packaging/*", "../../packaging/*/*", "../../*.md", "../../docs/*/*"} {
		files, _ := filepath.Glob(pattern)
		for _, name := range files {
			_, _ = os.Stat(name) // the go command then repeats the test when the file changes
		}
	}
	dir := t.TempDir()
	for _, name := range []string{"myelin", "myelin-" + runtime.GOARCH} {
		if err := os.Symlink(program.Path(t), filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func read(t *testing.T, name ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(name...))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestATagNeedsItsDocuments(t *testing.T) {
	for _, c := range []struct{ tag, heading, install, want string }{
		{"v1.2.0", "1.2.0", "Download it.", ""},
		{"v1.2.0-rc1", "1.2.0", "Download it.", ""},
		{"v1.2.0", "Unreleased", "Download it.", "CHANGELOG.md"},
		{"v1.2.0", "1.2.0", "There are no downloads yet.", "docs/start/install.md"},
	} {
		dir := t.TempDir()
		err := os.CopyFS(dir, fstest.MapFS{
			"packaging/announced.sh": {Data: []byte(read(t, "../../packaging/announced.sh"))},
			"CHANGELOG.md":           {Data: []byte("# Changelog\n## " + c.heading + "\n## 1.1.0\n")},
			"README.md":              {},
			"docs/start/install.md":  {Data: []byte(c.install)},
		})
		if err != nil {
			t.Fatal(err)
		}
		out, err := exec.Command("sh", filepath.Join(dir, "packaging/announced.sh"), c.tag).CombinedOutput()
		if named, _, _ := strings.Cut(string(out), ":"); named != c.want || (err == nil) != (c.want == "") {
			t.Errorf("%+v: got %v and %q", c, err, out)
		}
	}
}
