//go:build machine

package machine

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// node is a guest of the cluster, with its own kernel, page cache and disk. It runs User-mode Linux, because three
// emulated machines are too slow for the timers of Raft.
type node struct {
	t        *testing.T
	number   int
	address  string
	dir      string // has the changes of its disk
	log      *os.File
	cutPower context.CancelFunc
	running  sync.WaitGroup
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// isolate runs the test again in namespaces of its own. It returns true in that second process.
func isolate(t *testing.T) (inside bool) {
	const variable = "MYELINTEST_ISOLATED"
	if os.Getenv(variable) != "" {
		return true
	}
	again := exec.Command(os.Args[0], "-test.v", "-test.run=^"+t.Name()+"$", fmt.Sprint("-cuts=", *cuts))
	again.Env = append(os.Environ(), variable+"=1")
	again.Stdout = os.Stdout
	again.Stderr = os.Stderr
	again.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWPID, Pdeathsig: syscall.SIGKILL}
	must(t, again.Run())
	return false
}

// newNodes connects three nodes and the test to one bridge. Call isolate first.
func newNodes(t *testing.T) (nodes []*node) {
	network := "link add lan up address 52:54:00:00:07:99 type bridge\naddress add 192.168.7.99/24 dev lan\n"
	for i := 1; i <= 3; i++ {
		network += fmt.Sprintf("tuntap add tap%[1]d mode tap\nlink set tap%[1]d master lan up\n", i)
		log, err := os.Create(fmt.Sprintf("../../bin/machine/node%d.log", i))
		must(t, err)
		n := &node{t: t, number: i, address: fmt.Sprint("192.168.7.", i), dir: t.TempDir(), log: log}
		t.Cleanup(func() {
			n.running.Wait()
			_ = log.Close()
		})
		nodes = append(nodes, n)
	}
	ip := exec.Command("ip", "-batch", "-")
	ip.Stdin = strings.NewReader(network)
	ip.Stderr = os.Stderr
	must(t, ip.Run())
	return nodes
}

// kernel returns the command that boots the node. The end of ctx kills it, with all that it has not written yet.
func (n *node) kernel(ctx context.Context) *exec.Cmd {
	base, err := filepath.EvalSymlinks("../../bin/machine/guest/disk")
	must(n.t, err)
	core := fmt.Sprint(n.number % runtime.NumCPU()) // each system call of the guest switches between two processes of the host
	// User-mode Linux executes the guest's memory from /dev/shm, which Docker and hardened hosts mount with noexec.
	const withOwnShm = `mount -t tmpfs tmpfs /dev/shm && exec "$@"`
	kernel := exec.CommandContext(ctx, "unshare", "--mount", "sh", "-c", withOwnShm, "sh",
		"taskset", "-c", core, "env", "LD_PRELOAD=../../bin/machine/xstate.so",
		"linux.uml", "mem=1G", "quiet", "con=null", "con0=null,fd:1",
		"uml_dir="+n.dir, "ubd0="+filepath.Join(n.dir, "disk")+","+base, "ubd1r="+files, "root=/dev/ubda", "rw",
		fmt.Sprintf("vec0:transport=tap,gro=1,ifname=tap%[1]d,mac=52:54:00:00:07:%02[1]d", n.number),
		fmt.Sprint("NODE=", n.number), "HOME=/root", "TERM=dumb", "PATH=/usr/sbin:/usr/bin",
		"init=/bin/sh", "--", "-c", `"mount -o ro /dev/ubdb /test; exec sh /test/cluster.sh"`)
	kernel.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	kernel.Cancel = func() error { return syscall.Kill(-kernel.Process.Pid, syscall.SIGKILL) }
	kernel.Stderr = n.log
	return kernel
}

// powerOn boots the node, and passes each line of its console to watch.
func (n *node) powerOn(watch func(line string)) {
	ctx, cutPower := context.WithCancel(n.t.Context())
	n.cutPower = cutPower
	kernel := n.kernel(ctx)
	output, err := kernel.StdoutPipe()
	must(n.t, err)
	must(n.t, kernel.Start())
	n.running.Go(func() {
		for lines := bufio.NewScanner(output); lines.Scan(); {
			fmt.Fprintln(n.log, time.Now().Format(time.TimeOnly), lines.Text())
			watch(strings.TrimSpace(lines.Text()))
		}
		if err := kernel.Wait(); ctx.Err() == nil {
			n.t.Errorf("a node has stopped by itself (%v); see %s", err, n.log.Name())
		}
	})
}

// anyCertificate is for connections to the guests, whose authority the host does not know.
func anyCertificate() *tls.Config { return &tls.Config{InsecureSkipVerify: true} }

// isReady asks as a load balancer does, and pauses after a failure.
func (n *node) isReady() bool {
	web := http.Client{Timeout: 3 * time.Second, Transport: &http.Transport{TLSClientConfig: anyCertificate(), DisableKeepAlives: true}}
	answer, err := web.Get("https://" + n.address + ":8090/readyz")
	if err == nil && answer.Body.Close() == nil && answer.StatusCode == http.StatusOK {
		return true
	}
	time.Sleep(time.Second / 2)
	return false
}
