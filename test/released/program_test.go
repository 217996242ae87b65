//go:build unix

package released

import (
	"context"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/cli"
	"github.com/myelin-mqtt/myelin/test/parts"
	"github.com/myelin-mqtt/myelin/test/port"
	"github.com/myelin-mqtt/myelin/test/wait"
)

var record = flag.String("record", "", "`program` of a release, which records the scene and the archives that are missing in testdata")

// asProgram is the variable of the environment that turns the test binary into today's program.
const asProgram = "RELEASED_AS_PROGRAM"

func TestMain(m *testing.M) {
	if os.Getenv(asProgram) == "" {
		debug.SetGCPercent(400)
		m.Run()
		return
	}
	ctx, _ := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	os.Exit(cli.Run(ctx, cli.Process{
		Name: "myelin", Args: os.Args[1:], Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr, Parts: parts.All(),
	}))
}

// site is a folder, and the program that works in it. The program gets only relative paths, so that its files do not
// name the machine on which they were written.
type site struct {
	*testing.T
	program, dir string
	notes        notes
	api          string // HTTP address of the server that was started last, if it has one
}

// notes is what the tests must know about a recording, besides its files.
type notes struct {
	Time      time.Time         // of its start
	PacketIDs map[string]uint16 `json:",omitempty"` // of messages in flight, by topic
	Nodes     map[string]string `json:",omitempty"` // cluster addresses, by name
	Monitor   string            `json:",omitempty"` // the node that ran the monitor
	Runs      string            `json:",omitempty"` // the first results of that monitor
	Payloads  map[string][]byte `json:",omitempty"` // as the broker delivered them, by topic
	Secrets   map[string]string `json:",omitempty"` // passwords and tokens that the program generated, by name
	Answers   map[string]string `json:",omitempty"` // of `myelin ctl`, by its arguments
	LastSeen  time.Time         `json:",omitzero"`  // when the plug of a home has left
}

func (s *site) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *site) path(name string) string { return filepath.Join(s.dir, name) }

func (s *site) read(name string) []byte {
	s.Helper()
	content, err := os.ReadFile(s.path(name))
	s.must(err)
	return content
}

func (s *site) write(name string, content []byte) {
	s.Helper()
	s.must(os.MkdirAll(filepath.Dir(s.path(name)), 0o700))
	s.must(os.WriteFile(s.path(name), content, 0o600))
}

func (s *site) freeAddress() string {
	s.Helper()
	address, err := port.Free()
	s.must(err)
	return address
}

func (s *site) command(args ...string) *exec.Cmd {
	cmd := exec.Command(s.program, args...)
	cmd.Dir, cmd.Env = s.dir, []string{asProgram + "=1", "GOGC=400"}
	return cmd
}

// run runs a command that must succeed, and returns its output.
func (s *site) run(args ...string) string {
	s.Helper()
	out, err := s.command(args...).CombinedOutput()
	if err != nil {
		s.Fatalf("myelin %q: %v: %s", args, err, out)
	}
	return string(out)
}

// ctlAt runs `myelin ctl` for the server with this data directory, and returns its standard output. The tests repeat
// such commands while they wait, so today's program runs them in this process.
func (s *site) ctlAt(data string, args ...string) (string, error) {
	var out, said strings.Builder
	var err error
	if s.program == *record || s.program == *sceneProgram {
		cmd := s.command(slices.Concat([]string{"ctl"}, args, []string{"--data", data})...)
		cmd.Stdout, cmd.Stderr = &out, &said
		err = cmd.Run()
	} else {
		words := slices.Concat([]string{"ctl"}, args, []string{"--data", s.path(data)})
		if code := cli.Run(s.Context(), cli.Process{Args: words, Stdout: &out, Stderr: &said, Parts: parts.All()}); code != 0 {
			err = fmt.Errorf("exit code %d", code)
		}
	}
	if err != nil {
		return "", fmt.Errorf("myelin ctl %q: %w: %s", args, err, &said)
	}
	return out.String(), nil
}

// server is a running broker.
type server struct {
	*site
	data    string
	address string
	cmd     *exec.Cmd
}

// serve starts a broker. If the test fails, it shows the broker's log.
func (s *site) serve(data string, flags ...string) *server {
	s.Helper()
	b := &server{site: s, data: data, address: s.freeAddress()}
	b.cmd = s.command(append([]string{"serve", "--data", data, "--listen", "tcp://" + b.address, "--http-listen", "off"}, flags...)...)
	log, err := os.Create(filepath.Join(s.TempDir(), "log"))
	s.must(err)
	defer log.Close()
	b.cmd.Stderr = log
	s.must(b.cmd.Start())
	s.Cleanup(func() {
		b.end(syscall.SIGKILL)
		if text, _ := os.ReadFile(log.Name()); s.Failed() {
			s.Logf("log of %s:\n%s", data, text)
		}
	})
	return b
}

// listening waits until the broker has opened its listener.
func (b *server) listening() *server {
	b.Helper()
	wait.NoError(b.T, "the listener", func() error {
		c, err := net.Dial("tcp", b.address)
		if err != nil {
			return err
		}
		return c.Close()
	})
	return b
}

// end sends a signal, and waits until the broker has ended. It does nothing if that has happened before.
func (b *server) end(with syscall.Signal) {
	if b.cmd.Process.Signal(with) == nil {
		_ = b.cmd.Wait() // it reports the signal
	}
}
