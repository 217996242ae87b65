package interop

import (
	"bytes"
	"crypto/tls"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/test/port"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// recovery is how long a test waits for bridges, clusters and other programs to start, or to get over a fault.
const recovery = 2 * time.Minute

// broker is a running program under test.
type broker struct {
	config string      // the file of firstStart
	name   string      // for the names of subtests
	tcp    string      // host:port
	ws     string      // ws://host:port/path, or "" if it has no such listener
	tls    *tls.Config // of paho.golang's connections; nil: tcp has none

	data string // its data directory
	cmd  *exec.Cmd
	log  *logBuffer
	done chan error // yields what Wait returned
}

// brokersUnderTest lists the brokers that every test runs against. TestMain fills it once, before any test runs.
var brokersUnderTest []*broker

func TestMain(m *testing.M) {
	// Pdeathsig fires when the thread that started the child ends, so this thread must stay.
	runtime.LockOSThread()
	// Most tests wait for other programs. The flag -parallel replaces this number.
	if err := flag.Set("test.parallel", "8"); err != nil {
		panic(err)
	}
	os.Exit(run(m))
}

func run(m *testing.M) int {
	if os.Getenv(echoEnv) != "" {
		return echoMain()
	}
	if isolated() {
		return m.Run()
	}
	stop, err := startEcho()
	if err == nil {
		defer stop()
		err = startAll()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "interop:", err)
		stopAll(true)
		return 1
	}
	code := m.Run()
	if !stopAll(code != 0) {
		code = 1
	}
	return code
}

func startAll() error {
	if tcp := os.Getenv("MYELIN_TCP"); tcp != "" {
		brokersUnderTest = []*broker{{name: "external", tcp: tcp, ws: os.Getenv("MYELIN_WS")}}
		return nil
	}
	if _, err := os.Stat(program()); err != nil {
		return fmt.Errorf("find the program under test: %w (build it first, or set MYELIN_BIN)", err)
	}
	for _, d := range drivers() {
		b, err := start(d)
		if b != nil {
			brokersUnderTest = append(brokersUnderTest, b)
		}
		if err != nil {
			return fmt.Errorf("start myelin with io %s: %w", d, err)
		}
	}
	return nil
}

// program returns the path of the program under test.
func program() string {
	if bin := os.Getenv("MYELIN_BIN"); bin != "" {
		return bin
	}
	return filepath.Join("..", "..", "bin", "myelin")
}

func drivers() []string {
	if d := os.Getenv("MYELIN_IO"); d != "" {
		return strings.Split(d, ",")
	}
	return []string{"reactor", "goroutine"}
}

// start runs one broker on free ports and waits until it accepts connections on both.
func start(driver string) (*broker, error) {
	tcp, err := port.Free()
	if err != nil {
		return nil, err
	}
	ws, err := port.Free()
	if err != nil {
		return nil, err
	}
	b := &broker{name: driver, tcp: tcp, ws: "ws://" + ws + "/mqtt"}
	if b.data, err = os.MkdirTemp("", "interop"); err != nil {
		return nil, err
	}
	return b, b.serve([]string{tcp, ws}, "--data", b.data, "--io", driver, "--listen", "tcp://"+tcp, "--listen", b.ws)
}

// environment returns the program's environment without MYELIN_ variables, which it would read as settings.
func environment() []string {
	return slices.DeleteFunc(os.Environ(), func(kv string) bool { return strings.HasPrefix(kv, "MYELIN_") })
}

func programWith(args ...string) *exec.Cmd {
	cmd := exec.Command(program(), args...)
	cmd.Env = environment()
	return cmd
}

// serve starts the program and waits until it listens on the addresses.
func (b *broker) serve(addrs []string, args ...string) error {
	return b.run(programWith(append([]string{"serve"}, args...)...), addrs)
}

// serveMosquitto starts Mosquitto with a configuration, and waits until it listens on b.tcp.
func (b *broker) serveMosquitto(dir, conf string) error {
	path, err := exec.LookPath("mosquitto")
	if err != nil {
		path = "/usr/sbin/mosquitto" // which may not be in PATH
	}
	if os.Getuid() == 0 {
		conf += "user root\n"
	}
	name := filepath.Join(dir, "mosquitto.conf")
	if err := os.WriteFile(name, []byte(conf), 0o600); err != nil {
		return err
	}
	cmd := exec.Command(path, "-c", name)
	cmd.Dir = dir
	if err := b.run(cmd, []string{b.tcp}); err != nil {
		return fmt.Errorf("start mosquitto, which deps.sh installs: %w\n%s", err, b.log)
	}
	return nil
}

func (b *broker) run(cmd *exec.Cmd, addrs []string) error {
	b.cmd = cmd
	b.log = new(logBuffer)
	b.done = make(chan error, 1)
	b.cmd.Stdout = b.log
	b.cmd.Stderr = b.log
	b.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := b.cmd.Start(); err != nil {
		return err
	}
	go func(done chan<- error) { done <- cmd.Wait() }(b.done)
	for _, addr := range addrs {
		if err := b.accepts(addr); err != nil {
			return err
		}
	}
	return nil
}

// dial makes a connection for a client that brings none of its own.
func (b *broker) dial() (net.Conn, error) {
	d := &net.Dialer{Timeout: wait.Patience}
	if b.tls != nil {
		return tls.DialWithDialer(d, "tcp", b.tcp, b.tls)
	}
	return d.Dial("tcp", b.tcp)
}

// accepts waits until the broker takes a connection at addr, or has ended.
func (b *broker) accepts(addr string) error {
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	late := time.After(wait.Patience)
	for {
		c, err := net.DialTimeout("tcp", addr, time.Second)
		if err == nil {
			return c.Close()
		}
		select {
		case err := <-b.done:
			b.done <- err
			return fmt.Errorf("the program ended before it listened on %s (%v)", addr, err)
		case <-late:
			return fmt.Errorf("nothing listens on %s after %v", addr, wait.Patience)
		case <-tick.C:
		}
	}
}

// stopAll stops all started brokers, and reports whether they exited cleanly. It prints their logs if loud is set or
// one has failed.
func stopAll(loud bool) bool {
	ok := true
	for _, b := range brokersUnderTest {
		if b.cmd == nil {
			continue
		}
		err := b.stop()
		_ = os.RemoveAll(b.data)
		if err != nil {
			ok = false
			fmt.Fprintf(os.Stderr, "interop: stop broker %s: %v\n", b.name, err)
		}
		if loud || err != nil {
			fmt.Fprintf(os.Stderr, "interop: log of broker %s:\n%s\n", b.name, b.log)
		}
	}
	return ok
}

// stop ends it, if it still runs, and returns how it ended.
func (b *broker) stop() error {
	_ = b.cmd.Process.Signal(syscall.SIGTERM)
	select {
	case err := <-b.done:
		b.done <- err // for the next call
		return err
	case <-time.After(wait.Patience):
		_ = b.cmd.Process.Kill()
		b.done <- <-b.done
		return fmt.Errorf("it did not end within %v of SIGTERM", wait.Patience)
	}
}

// kill ends it with SIGKILL, if it still runs.
func (b *broker) kill() {
	if b.cmd.Process != nil && b.cmd.Process.Kill() == nil {
		b.done <- <-b.done
	}
}

// each runs f once for every broker under test, in parallel with everything else.
func each(t *testing.T, f func(t *testing.T, b *broker)) {
	t.Helper()
	t.Parallel()
	for _, b := range brokersUnderTest {
		t.Run(b.name, func(t *testing.T) {
			t.Parallel()
			f(t, b)
		})
	}
}

// urls lists the addresses of b for clients that speak both transports, by name.
func (b *broker) urls() map[string]string {
	u := map[string]string{"tcp": "tcp://" + b.tcp}
	if b.ws != "" {
		u["ws"] = b.ws
	}
	return u
}

// logBuffer keeps the last part of what a program wrote; the program's writer and the tests may use it at once.
type logBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

const logKept = 64 << 10

func (l *logBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n := l.buf.Len() + len(p) - logKept; n > 0 {
		l.buf.Next(n)
	}
	return l.buf.Write(p)
}

func (l *logBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.String()
}
