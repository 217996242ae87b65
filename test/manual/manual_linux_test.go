package manual

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/program"
)

var (
	fenced = regexp.MustCompile("(?ms)^( *)```(sh|yaml|csv)\n(.*?)^ *```")
	// A block that begins with such a comment is saved as that file.
	fileName = regexp.MustCompile(`^# ([\w-]+\.(?:ya?ml|csv))\n`)
)

// elsewhere are the pages that other tests follow.
var elsewhere = []string{
	"home",  // examples/home
	"cells", // test/interop
}

var namespaces = []string{"--map-root-user", "--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"}

func needShell(t *testing.T) {
	t.Helper()
	need.NoRace(t)
	for _, name := range []string{"bash", "unshare", "ip", "curl", "jq", "openssl", "python3", "make"} {
		need.Program(t, name)
	}
	if out, err := exec.Command("unshare", append(namespaces, "true")...).CombinedOutput(); err != nil {
		need.Lack(t, "cannot make namespaces:", err, string(out))
	}
}

func TestReadme(t *testing.T) {
	needShell(t)
	t.Parallel()
	home := filepath.Join(t.TempDir(), "home")
	if _, err := program.Go("build", "-ldflags", "-s -w", "-o", home, "../../examples/home"); err != nil {
		t.Fatal(err)
	}
	out, err := follow(t, "README", read(t, "../../README.md"), "HOME_PROGRAM="+home)
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for _, want := range []string{"\nhome/kitchen 21.5\n", "MqttUser lamp"} {
		if !strings.Contains(out, want) {
			t.Errorf("got no %q in the output:\n%s", want, out)
		}
	}
}

func TestPages(t *testing.T) {
	needShell(t)
	starting, _ := filepath.Glob("../../docs/start/*.md")
	tasks, _ := filepath.Glob("../../docs/tasks/*.md")
	if len(starting) == 0 || len(tasks) == 0 {
		t.Fatal("the manual has no pages")
	}
	for _, path := range slices.Concat(starting, tasks) {
		name := strings.TrimSuffix(filepath.Base(path), ".md")
		if slices.Contains(elsewhere, name) {
			continue
		}
		t.Run(name, func(t *testing.T) {
			if slices.Contains(tasks, path) {
				need.Long(t)
			}
			t.Parallel()
			if out, err := follow(t, name, read(t, path)); err != nil {
				t.Errorf("%v\n%s", err, out)
			}
		})
	}
}

func TestStalePagesFail(t *testing.T) {
	need.Long(t)
	need.NoRace(t)
	for _, block := range []string{
		"sh\nmyelin ctl client-list\n",
		"sh\nmyelin ctl sub -t a --no-such-flag\n",
		"sh\nmyelin ctl user password unknown | cat\n",
		"sh\ndocker compose exec myelin /myelin ctl open --no-such-flag\n",
		"yaml\nhistory: {retention: 1d} # replace this section\n",
		"yaml\nlimits: {max_connections: 5} # add at the end\n",
		"yaml\nprobes: [{name: a, kind: ping}]\n",
	} {
		if out, err := follow(t, "stale", "```"+block+"```\n"); err == nil || !strings.Contains(out, "the page begins") {
			t.Errorf("%q: got %v, want that the block fails\n%s", block, err, out)
		}
	}
}

// follow runs the script of a page, and returns its output.
func follow(t *testing.T, name, page string, env ...string) (string, error) {
	dir := t.TempDir()
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	script := read(t, "testdata/shell.sh") + read(t, "testdata/pages.sh") + "begin " + name + "\n" + steps(page) + "finish\n"
	file := filepath.Join(dir, "page.sh")
	if err := os.WriteFile(file, []byte(script), 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	c := exec.CommandContext(ctx, "unshare", append(slices.Clone(namespaces), "bash", file)...)
	c.Env = []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "PROGRAM=" + program.Path(t), "REPOSITORY=" + root}
	c.Env = append(c.Env, env...)
	c.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	out, err := c.CombinedOutput()
	return string(out), err
}

// local puts the hosts and folders of the examples into the namespaces.
var local = strings.NewReplacer(
	"broker.example", "localhost", "hub.example", "localhost",
	"node1:7883,node2:7883,node3:7883", "127.0.0.1:7883,127.0.0.1:7884,127.0.0.1:7885",
	" /backup/", " /mnt/backup/", " /srv/", " /mnt/srv/", " /var/lib/", " /mnt/lib/", " /etc/", " /mnt/etc/",
)

// steps returns the blocks of a page as commands.
func steps(page string) string {
	var b strings.Builder
	for i, m := range fenced.FindAllStringSubmatch(page, -1) {
		indent := m[1]
		language := m[2]
		text := strings.TrimPrefix(strings.ReplaceAll(m[3], "\n"+indent, "\n"), indent)
		if language == "sh" {
			b.WriteString(local.Replace(text))
			continue
		}
		name := fmt.Sprint("block", i, ".", language)
		if named := fileName.FindStringSubmatch(text); named != nil {
			name = named[1]
		}
		fmt.Fprintf(&b, "cat >%s <<'END_OF_BLOCK'\n%sEND_OF_BLOCK\n", name, text)
		if language == "yaml" {
			fmt.Fprintf(&b, "check %s\n", name)
		}
	}
	return b.String()
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
