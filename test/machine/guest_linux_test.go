//go:build machine

package machine

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

const (
	bootLimit = 20 * time.Minute // ends a guest that hangs
	// files is the disk that files.sh has made of the packages, the image and the scenarios.
	files = "../../bin/machine/files"
)

// guest is a machine whose disk lasts from one boot to the next.
type guest struct {
	t        *testing.T
	scenario string
	base     string // the folder of guest.sh
	disk     string
	log      *os.File      // gets all lines of the console
	clock    time.Time     // what the hardware clock shows at a boot; zero: the right time
	memory   int           // in MiB
	limit    time.Duration // of a boot
	setting  string        // NAME=VALUE for the scenario, or ""
}

func newGuest(t *testing.T, scenario string) *guest {
	t.Helper()
	t.Parallel()
	base, err := filepath.EvalSymlinks("../../bin/machine/guest")
	if err != nil {
		t.Fatalf("%v; `make test-machine` builds the guest", err)
	}
	disk := filepath.Join(t.TempDir(), "disk")
	out, err := exec.Command("qemu-img", "create", "-f", "qcow2", "-F", "raw", "-b", filepath.Join(base, "disk"), disk).CombinedOutput()
	if err != nil {
		t.Fatalf("copy the disk: %v: %s", err, out)
	}
	log, err := os.Create("../../bin/machine/" + scenario + ".log")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = log.Close() })
	return &guest{t: t, scenario: scenario, base: base, disk: disk, log: log, memory: 1024, limit: bootLimit}
}

// boot runs a function of the scenario, which must succeed. The guest then shuts down.
func (g *guest) boot(function string) {
	g.t.Helper()
	g.bootAndWatch(function, func(string) bool { return false })
}

// bootAndWatch runs a function of the scenario, and passes each line of the console to watch. When watch returns true,
// the power is cut. watch still gets the lines that the guest has printed until then.
func (g *guest) bootAndWatch(function string, watch func(line string) (cut bool)) {
	g.t.Helper()
	began := time.Now()
	ctx, cutPower := context.WithTimeout(g.t.Context(), g.limit)
	defer cutPower()
	qemu := g.emulator(ctx, function)
	output, err := qemu.StdoutPipe()
	if err != nil {
		g.t.Fatal(err)
	}
	if err := qemu.Start(); err != nil {
		g.t.Fatal(err)
	}
	var console []string
	passed := false
	for reader := bufio.NewReader(output); ; {
		line, err := reader.ReadString('\n')
		if err != nil {
			break // a power cut may leave half a line
		}
		line = strings.TrimSpace(line)
		console = append(console, line)
		fmt.Fprintln(g.log, time.Now().Format(time.TimeOnly), line)
		if strings.HasPrefix(line, "measured:") {
			g.t.Log(line)
		}
		if watch(line) {
			cutPower()
			passed = true
		}
		if line == "the scenario has passed" {
			passed = true
		}
	}
	err = qemu.Wait()
	if !passed || ctx.Err() == context.DeadlineExceeded {
		last := console[max(0, len(console)-150):]
		g.t.Fatalf("%s has failed (QEMU's error: %v). The console ends with:\n%s", function, err, strings.Join(last, "\n"))
	}
	g.t.Logf("%s took %v", function, time.Since(began).Round(time.Second))
}

// emulator returns the command that boots the guest. The end of ctx kills it.
func (g *guest) emulator(ctx context.Context, function string) *exec.Cmd {
	clock := g.clock
	if clock.IsZero() {
		clock = time.Now()
	}
	// With norandmaps, QEMU translates a program once, and not at each start.
	options := "root=/dev/nvme0n1 rootwait rw console=ttyS0 quiet loglevel=1 systemd.show_status=no panic=-1 norandmaps"
	options += " mitigations=off cryptomgr.notests init_on_alloc=0" // these only save time
	options += fmt.Sprintf(" systemd.setenv=SCENARIO=%s systemd.setenv=FUNCTION=%s systemd.setenv=BOOTED_AT=%d",
		g.scenario, function, time.Now().Unix())
	if g.setting != "" {
		options += " systemd.setenv=" + g.setting
	}
	qemu := exec.CommandContext(ctx, "qemu-system-x86_64",
		// The guest's clock counts instructions, so a busy host does not make the guest miss its time limits.
		"-accel", "tcg", "-icount", "shift=0",
		"-cpu", "qemu64,+rdrand", "-m", fmt.Sprint(g.memory), "-nodefaults", "-nic", "none", "-display", "none",
		"-serial", "stdio", "-no-reboot", "-rtc", "clock=vm,base="+clock.UTC().Format("2006-01-02T15:04:05"),
		"-kernel", filepath.Join(g.base, "kernel"), "-append", options,
		// The host's cache outlives the emulator, so the host need not sync.
		"-drive", "if=none,id=root,format=qcow2,cache=unsafe,file="+g.disk,
		"-drive", "if=virtio,format=raw,readonly=on,file="+files,
		// The kernel has NVMe built in, so it needs no initrd.
		"-device", "nvme,serial=1,drive=root")
	qemu.Stderr = os.Stderr
	qemu.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return qemu
}
