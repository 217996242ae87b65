//go:build linux

package bench

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/test/pki"
	"github.com/myelin-mqtt/myelin/test/port"
)

// Broker is a program to measure.
type Broker struct {
	Name    string
	Version string
	Path    string // of its program
	// Command returns the command that starts the broker with a Setup and without authentication.
	Command func(Setup) (argv []string, err error)
}

// Setup configures a broker for one run.
type Setup struct {
	Addr netip.AddrPort // where it listens
	Dir  string         // empty at the first start, and the broker's own
	// Keep: sessions and their messages have to outlive the process, as far as the broker can do that. Queues have no
	// limits.
	Keep bool
	// TLS is the broker's certificate, or nil for plain TCP. CA has signed it.
	TLS *pki.Leaf
	CA  *pki.Authority
}

// url is where clients find the broker.
func (s *Setup) url() string {
	if s.TLS != nil {
		return "tls://" + s.Addr.String()
	}
	return "tcp://" + s.Addr.String()
}

// Myelin returns the broker at path. It always has a data directory, and syncs it.
func Myelin(path string) Broker {
	return Broker{
		Name:    product,
		Version: versionOf(path, "version"),
		Path:    path,
		Command: func(s Setup) ([]string, error) {
			argv := []string{path, "serve", "--listen", s.url(), "--http-listen", "off", "--data", filepath.Join(s.Dir, "data")}
			if s.Keep {
				argv = append(argv, "--queue-max-messages", "0", "--queue-max-bytes", "0")
			}
			if s.TLS != nil {
				argv = append(argv, "--tls-cert", s.TLS.Cert, "--tls-key", s.TLS.Key)
			}
			return argv, nil
		},
	}
}

// Mosquitto returns the broker at path. Its limits on queues and messages in flight are off, and so is Nagle's
// algorithm, as in the other brokers. It saves its state as by default: every half hour, and when it stops.
func Mosquitto(path string) Broker {
	return Broker{
		Name:    "mosquitto",
		Version: versionOf(path, "-h"),
		Path:    path,
		Command: func(s Setup) ([]string, error) {
			lines := []string{
				fmt.Sprintf("listener %d %s", s.Addr.Port(), s.Addr.Addr()),
				"allow_anonymous true",
				fmt.Sprintf("persistence %t", s.Keep),
				"persistence_location " + s.Dir + "/",
				"max_inflight_messages 0",
				"max_queued_messages 0",
				"set_tcp_nodelay true",
				"log_dest stderr",
				"log_type error",
				"log_type warning",
			}
			if s.TLS != nil {
				lines = append(lines, "cafile "+s.CA.File, "certfile "+s.TLS.Cert, "keyfile "+s.TLS.Key)
			}
			if os.Getuid() == 0 {
				lines = append(lines, "user root")
			}
			file := filepath.Join(s.Dir, "mosquitto.conf")
			err := os.WriteFile(file, []byte(strings.Join(lines, "\n")+"\n"), 0o600)
			return []string{path, "-c", file}, err
		},
	}
}

// Mochi is the program built from the folder mochi. It keeps everything in memory.
func Mochi(path string) Broker {
	return Broker{
		Name:    "mochi",
		Version: versionOf(path, "-version"),
		Path:    path,
		Command: func(s Setup) ([]string, error) {
			argv := []string{path, "-listen", s.Addr.String()}
			if s.TLS != nil {
				argv = append(argv, "-cert", s.TLS.Cert, "-key", s.TLS.Key)
			}
			return argv, nil
		},
	}
}

// versionOf returns the first line of a program's output, whatever its exit code is.
func versionOf(path, arg string) string {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	out, _ := exec.CommandContext(ctx, path, arg).CombinedOutput()
	line, _, _ := strings.Cut(strings.TrimSpace(string(out)), "\n")
	return line
}

// process is a broker that runs.
type process struct {
	name  string
	path  string
	argv  []string
	setup Setup
	run   atomic.Pointer[running]
}

// running is a process from its start to its exit.
type running struct {
	cmd  *exec.Cmd
	done chan struct{} // closed when it has ended
	err  error         // of its end
}

// startWithin bounds the time from the first start of a broker to its first connection.
const startWithin = 10 * time.Second

// launch starts b on core (any, if negative) with a directory in root and waits until it listens. The caller has
// to stop it.
func launch(ctx context.Context, b Broker, l Load, core int, root string) (_ *process, err error) {
	dir, err := os.MkdirTemp(root, "myelin-bench-")
	if err != nil {
		return nil, err
	}
	p := &process{name: b.Name, path: b.Path}
	defer func() {
		if err != nil {
			err = fmt.Errorf("start %s: %w%s", b.Name, err, p.said())
			p.stop()
		}
	}()
	p.setup = Setup{Dir: dir, Keep: l.Keep}
	addr, err := port.Free()
	if err != nil {
		return nil, err
	}
	p.setup.Addr = netip.MustParseAddrPort(addr)
	if l.TLS {
		p.setup.CA = pki.New(dir, "ca")
		p.setup.TLS = p.setup.CA.Server(p.setup.Addr.Addr().String())
	}
	if p.argv, err = b.Command(p.setup); err != nil {
		return nil, err
	}
	if core >= 0 {
		p.argv = append([]string{"taskset", "-c", strconv.Itoa(core)}, p.argv...)
	}
	return p, p.start(ctx, startWithin)
}

// start starts the program and waits until it listens.
func (p *process) start(ctx context.Context, within time.Duration) error {
	log, err := os.OpenFile(p.logFile(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := exec.Command(p.argv[0], p.argv[1:]...)
	cmd.Stdout, cmd.Stderr, cmd.Dir = log, log, p.setup.Dir
	cmd.Env = append(os.Environ(), "GOMAXPROCS=1")
	// Linux shares a busy core fairly between sessions, so the broker gets its own.
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setsid: true}
	if err := cmd.Start(); err != nil {
		return err
	}
	r := &running{cmd: cmd, done: make(chan struct{})}
	p.run.Store(r)
	go func() {
		r.err = cmd.Wait()
		close(r.done)
	}()
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	for range clock.Ticks(ctx.Done(), 10*time.Millisecond) {
		if c, err := net.DialTimeout("tcp", p.setup.Addr.String(), time.Second); err == nil {
			return c.Close()
		}
		if err := p.alive(); err != nil {
			return err
		}
	}
	return fmt.Errorf("nothing listens on %v: %w", p.setup.Addr, ctx.Err())
}

func (p *process) logFile() string { return filepath.Join(p.setup.Dir, "log") }

// kill ends the program with SIGKILL: nothing that it has only in its memory survives.
func (p *process) kill() {
	if r := p.run.Load(); r != nil {
		_ = r.cmd.Process.Kill()
		<-r.done
	}
}

// said quotes the end of what the broker wrote, for errors.
func (p *process) said() string {
	b, _ := os.ReadFile(p.logFile())
	b = bytes.TrimSpace(b)
	if len(b) == 0 {
		return ""
	}
	return fmt.Sprintf("; it wrote: %s", b[max(len(b)-500, 0):])
}

// stop ends the broker, waits for its exit and removes its files.
func (p *process) stop() {
	if r := p.run.Load(); r != nil {
		_ = r.cmd.Process.Signal(syscall.SIGTERM)
		select {
		case <-r.done:
		case <-time.After(5 * time.Second):
			p.kill()
		}
	}
	_ = os.RemoveAll(p.setup.Dir)
}

// alive returns an error if the broker has ended by itself.
func (p *process) alive() error {
	r := p.run.Load()
	select {
	case <-r.done:
		return fmt.Errorf("the broker has ended (%v)", r.err)
	default:
		return nil
	}
}
