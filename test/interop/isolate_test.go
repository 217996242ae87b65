package interop

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/myelin-mqtt/myelin/test/need"
)

const isolatedEnv = "INTEROP_ISOLATED"

// isolated reports whether isolate has started this process.
func isolated() bool { return os.Getpid() == 1 && os.Getenv(isolatedEnv) != "" }

// isolate runs the calling test in a process with its own network, mounts and processes, and calls f there. So f can
// use any address, and the kernel removes all that it leaves. The program under test is on its PATH. The flags with
// the given names are passed on.
func isolate(t *testing.T, f func(), flags ...string) {
	if isolated() {
		execute(t, "ip", "link", "set", "lo", "up")
		f()
		return
	}
	t.Parallel()
	args := []string{"--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"}
	if os.Geteuid() != 0 {
		args = append(args, "--map-root-user")
	}
	if out, err := exec.Command("unshare", append(args, "ip", "link", "add", "type", "veth")...).CombinedOutput(); err != nil {
		need.Lack(t, "cannot make network namespaces, which needs util-linux, iproute2, and root or user namespaces:", err, string(out))
	}
	args = append(args, os.Args[0], "-test.run=^"+t.Name()+"$")
	for _, name := range append(flags, "test.v", "test.timeout") {
		args = append(args, "-"+name+"="+flag.Lookup(name).Value.String())
	}
	bin, err := filepath.Abs(program())
	must(t, err)
	dir := t.TempDir()
	must(t, os.Symlink(bin, dir+"/myelin"))
	c := exec.Command("unshare", args...)
	c.Env = append(environment(), isolatedEnv+"=1", "TMPDIR="+dir, "PATH="+dir+":"+os.Getenv("PATH")+":/usr/sbin")
	c.Stdout = t.Output()
	c.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	c.Stderr = c.Stdout
	must(t, c.Run())
}

// execute runs a program that must succeed, and returns its standard output.
func execute(t *testing.T, command ...string) string {
	t.Helper()
	return outputOf(t, exec.Command(command[0], command[1:]...))
}

func outputOf(t *testing.T, c *exec.Cmd) string {
	t.Helper()
	var errs strings.Builder
	c.Stderr = &errs
	out, err := c.Output()
	if err != nil {
		t.Fatalf("%s: %v: %s", c, err, &errs)
	}
	return string(out)
}

// daemon is a program that runs in the background of an isolated test.
type daemon struct {
	*exec.Cmd
}

// startDaemon starts c, and kills it when the test ends. If that has failed, it prints the end of the output.
func startDaemon(t *testing.T, name string, c *exec.Cmd) daemon {
	t.Helper()
	log := new(logBuffer)
	c.Stdout = log
	c.Stderr = log
	must(t, c.Start())
	d := daemon{c}
	t.Cleanup(func() {
		d.kill()
		if t.Failed() {
			lines := slices.Collect(strings.Lines(log.String()))
			t.Logf("log of %s:\n%s", name, strings.Join(lines[max(0, len(lines)-40):], ""))
		}
	})
	return d
}

func (d daemon) kill() { _, _ = d.Process.Kill(), d.Wait() } // it may have ended
