package main

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/port"
	"github.com/myelin-mqtt/myelin/test/wait"
)

func TestMain(m *testing.M) {
	// Scripts mostly wait for processes to start.
	if err := flag.Set("test.parallel", "6"); err != nil {
		panic(err)
	}
	testscript.Main(m, map[string]func(){
		"myelin": main, "mosquitto_pub": main, "mosquitto_sub": main, "mosquitto_rr": main, "mosquitto_passwd": main,
	})
}

// TestScripts runs the real main from testdata/script. Besides testscript's own commands the scripts have:
//
//	exits CODE PROGRAM ARG...  run it to its end and check the exit code
//	start ARG...    run myelin in the background, its standard error in the file log
//	await REGEXP    wait until the log has a line like it
//	signal NAME     send TERM, INT, HUP or KILL to it
//	finish CODE     wait for its end and check the exit code; KILLED: by a signal
//	occupy VAR      listen on a free port of 127.0.0.1 and put host:port into $VAR
//	vacant VAR...   put a free host:port of 127.0.0.1 into each variable
//	connected NET ADDRESS  connect as an MQTT client, over tcp or unix, and stay
//	stall PROTOCOL ADDRESS  connect over TCP, send a CONNECT with a password (mqtt) or many requests (http), and read nothing
//	queue ADDRESS CLIENT N  publish N messages, acknowledged, to the topic t, to which CLIENT has a durable subscription and is away;
//	                        over unix
//	port VAR        put the host:port of the program's first TCP or TLS listener into $VAR, after await
//	fetch CODE URL REGEXP  ask for it until the answer has this status, and a body like it
//	until PROGRAM ARG...  run it again and again, until it ends with 0
//	flip FILE...    change a byte in the middle of files
//	same A B        two directories have the same files with the same contents
//
// and those of client_test.go.
func TestScripts(t *testing.T) {
	cmds := clientCmds()
	maps.Copy(cmds, map[string]func(ts *testscript.TestScript, neg bool, args []string){
		"exits":     exits,
		"start":     start,
		"await":     await,
		"signal":    signalTo,
		"finish":    finish,
		"occupy":    occupy,
		"vacant":    vacant,
		"connected": connected,
		"queue":     queue,
		"stall":     stall,
		"port":      firstPort,
		"fetch":     fetch,
		"until":     until,
		"flip":      flip,
		"same":      same,
	})
	testscript.Run(t, testscript.Params{
		Files:               scripts(t),
		RequireExplicitExec: true,
		RequireUniqueNames:  true,
		Setup: func(e *testscript.Env) error {
			e.Setenv("XDG_CACHE_HOME", filepath.Join(e.Getenv("TMPDIR"), "cache")) // or ctl would find the brokers of other scripts
			// Most commands then end without a garbage collection. The daemons of start keep the default.
			e.Setenv("GOGC", "400")
			e.Values[daemonKey{}] = &daemon{}
			e.Values[authorityKey{}] = &authority{}
			saved, err := filepath.Abs("../../internal/mosquitto/mosquittodb/testdata/2.0.11.db")
			e.Setenv("SAVED", saved) // by Mosquitto
			return err
		},
		Cmds: cmds,
		Condition: func(c string) (bool, error) {
			switch c {
			case "long": // the script tries all of its cases
				return need.AllCases(), nil
			case "root":
				return permitted(os.Geteuid() == 0)
			case "captures":
				return permitted(mayCapture())
			}
			return false, fmt.Errorf("unknown condition %q", c)
		},
	})
}

// quickScripts take the program once through each part. The long tests run all scripts.
var quickScripts = strings.Fields(`acl check cluster config-check config-import ctl inspect monitor mosquitto probe pub serve
	serve-crash serve-nodes serve-page serve-reload store-import usage version`)

func scripts(t *testing.T) (files []string) {
	patterns := quickScripts
	if need.All() {
		patterns = []string{"*"}
	}
	for _, pattern := range patterns {
		found, err := filepath.Glob("testdata/script/" + pattern + ".txtar")
		if len(found) == 0 {
			t.Fatalf("there is no script %s: %v", pattern, err)
		}
		files = append(files, found...)
	}
	return files
}

// permitted is a condition without which a script is skipped. It is an error if the tests must leave out nothing.
func permitted(holds bool) (bool, error) {
	if !holds && need.All() {
		return false, errors.New("the test lacks this permission")
	}
	return holds, nil
}

// mayCapture reports whether the process may capture on network interfaces.
func mayCapture() bool {
	status, _ := os.ReadFile("/proc/self/status") // other systems have none
	m := regexp.MustCompile(`CapEff:\s*([0-9a-f]+)`).FindSubmatch(status)
	if m == nil {
		return false
	}
	capabilities, err := strconv.ParseUint(string(m[1]), 16, 64)
	return err == nil && capabilities>>13&1 != 0 // CAP_NET_RAW
}

type daemonKey struct{}

// daemon is the program that a script runs in the background.
type daemon struct {
	cmd  *exec.Cmd
	log  string
	done chan struct{} // closed when it has ended
}

func of(ts *testscript.TestScript) *daemon {
	return ts.Value(daemonKey{}).(*daemon)
}

func exits(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: exits CODE PROGRAM ARG...")
	}
	err := ts.Exec(args[1], args[2:]...)
	code := 0
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		code = exit.ExitCode()
	} else {
		ts.Check(err)
	}
	if fmt.Sprint(code) != args[0] {
		ts.Fatalf("exit code %d, want %s", code, args[0])
	}
}

func start(ts *testscript.TestScript, neg bool, args []string) {
	d := of(ts)
	if neg || d.cmd != nil {
		ts.Fatalf("usage: start ARG..., one at a time")
	}
	path := ts.Getenv("PATH")
	name, err := lookPath("myelin", path)
	ts.Check(err)
	d.log = ts.MkAbs("log")
	log, err := os.Create(d.log)
	ts.Check(err)
	d.cmd = exec.Command(name, args...)
	d.cmd.Stderr = log
	d.cmd.Dir = ts.MkAbs(".")
	d.cmd.Env = []string{"PATH=" + path}
	passed := []string{"MYELIN_CPUPROFILE", "MYELIN_CONFIG", "MYELIN_CONTAINER", "MYELIN_ALLOW_UNAUTHENTICATED", "GOCOVERDIR", "GORACE"}
	for _, v := range passed {
		if s := ts.Getenv(v); s != "" {
			d.cmd.Env = append(d.cmd.Env, v+"="+s)
		}
	}
	d.done = make(chan struct{})
	ts.Check(d.cmd.Start())
	cmd := d.cmd
	done := d.done
	go func() {
		_ = cmd.Wait() // its state is checked below
		_ = log.Close()
		close(done)
	}()
	ts.Defer(func() {
		_ = cmd.Process.Kill()
		<-done
	})
}

func lookPath(name, path string) (string, error) {
	if filepath.IsAbs(name) {
		return name, nil
	}
	for _, dir := range filepath.SplitList(path) {
		file := filepath.Join(dir, name)
		if _, err := os.Stat(file); err == nil {
			return file, nil
		}
	}
	return "", fmt.Errorf("no %s in %s", name, path)
}

func await(ts *testscript.TestScript, neg bool, args []string) {
	d := of(ts)
	if neg || len(args) != 1 || d.cmd == nil {
		ts.Fatalf("usage: await REGEXP, after start")
	}
	want := regexp.MustCompile("(?m)" + args[0])
	ts.Check(wait.Poll(wait.Patience, func() error {
		ended := false
		select {
		case <-d.done:
			ended = true
		default:
		}
		log, err := os.ReadFile(d.log)
		ts.Check(err)
		if want.Match(log) {
			return nil
		}
		err = fmt.Errorf("the log has no %s:\n%s", args[0], log)
		if ended {
			ts.Check(err)
		}
		return err
	}))
}

func signalTo(ts *testscript.TestScript, neg bool, args []string) {
	signals := map[string]os.Signal{"TERM": syscall.SIGTERM, "INT": os.Interrupt, "HUP": syscall.SIGHUP, "KILL": os.Kill}
	if neg || len(args) != 1 || signals[args[0]] == nil {
		ts.Fatalf("usage: signal TERM|INT|HUP|KILL")
	}
	ts.Check(of(ts).cmd.Process.Signal(signals[args[0]]))
}

func finish(ts *testscript.TestScript, neg bool, args []string) {
	d := of(ts)
	if neg || len(args) != 1 {
		ts.Fatalf("usage: finish CODE|KILLED")
	}
	select {
	case <-d.done:
	case <-time.After(wait.Patience):
		ts.Fatalf("it still runs:\n%s", ts.ReadFile("log"))
	}
	got := fmt.Sprint(d.cmd.ProcessState.ExitCode())
	if d.cmd.ProcessState.ExitCode() < 0 {
		got = "KILLED"
	}
	if got != args[0] {
		ts.Fatalf("exit code %s, want %s:\n%s", got, args[0], ts.ReadFile("log"))
	}
	d.cmd = nil // another one can be started
}

func occupy(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: occupy VAR")
	}
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	ts.Check(err)
	ts.Defer(func() { _ = ln.Close() })
	ts.Setenv(args[0], ln.Addr().String())
}

func vacant(ts *testscript.TestScript, _ bool, names []string) {
	for _, name := range names {
		address, err := port.Free()
		ts.Check(err)
		ts.Setenv(name, address)
	}
}

// connected connects with MQTT 3.1.1 and no keep alive, and expects success. The connection stays open until the script
// ends.
func connected(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: connected NETWORK ADDRESS")
	}
	network := args[0]
	address := args[1]
	if network == "unix" {
		address = ts.MkAbs(address)
	}
	c, err := net.DialTimeout(network, address, wait.Patience)
	ts.Check(err)
	ts.Defer(func() { _ = c.Close() })
	ts.Check(c.SetDeadline(time.Now().Add(wait.Patience)))
	_, err = c.Write([]byte("\x10\x0d\x00\x04MQTT\x04\x02\x00\x00\x00\x01x"))
	ts.Check(err)
	var answer [4]byte
	_, err = io.ReadFull(c, answer[:])
	ts.Check(err)
	if !bytes.Equal(answer[:], []byte{0x20, 2, 0, 0}) {
		ts.Fatalf("CONNACK %x", answer)
	}
}

// stall is a client that does not read. It stays until the script ends.
func stall(ts *testscript.TestScript, neg bool, args []string) {
	said := map[string]string{
		"mqtt": "\x10\x13\x00\x04MQTT\x04\xc2\x00\x3c\x00\x01y\x00\x01u\x00\x01p",
		"http": strings.Repeat("GET /api/v1/openapi.json HTTP/1.1\r\nHost: localhost\r\n\r\n", 1000),
	}
	if neg || len(args) != 2 || said[args[0]] == "" {
		ts.Fatalf("usage: stall mqtt|http ADDRESS")
	}
	c, err := net.DialTimeout("tcp", args[1], wait.Patience)
	ts.Check(err)
	ts.Defer(func() { _ = c.Close() })
	_, err = io.WriteString(c, said[args[0]])
	ts.Check(err)
}

// queue fills the queue of a client that is away, in MQTT 3.1.1.
func queue(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 3 {
		ts.Fatalf("usage: queue ADDRESS CLIENT N")
	}
	n, err := strconv.Atoi(args[2])
	ts.Check(err)
	dial := func(id string, clean byte) net.Conn {
		c, err := net.DialTimeout("unix", ts.MkAbs(args[0]), wait.Patience)
		ts.Check(err)
		ts.Check(c.SetDeadline(time.Now().Add(wait.Patience)))
		exchange(ts, c, fmt.Sprintf("\x10%c\x00\x04MQTT\x04%c\x00\x00\x00%c%s", 12+len(id), clean, len(id), id), 4)
		return c
	}
	c := dial(args[1], 0)
	exchange(ts, c, "\x82\x06\x00\x01\x00\x01t\x01", 5)
	_, err = c.Write([]byte("\xe0\x00"))
	ts.Check(err)
	_, _ = c.Read(make([]byte, 1)) // until the broker has closed
	_ = c.Close()
	c = dial("publisher", 2)
	defer c.Close()
	for i := range n {
		exchange(ts, c, fmt.Sprintf("\x32\x0d\x00\x01t%smessage%d", []byte{1, byte(i)}, i%10), 4)
	}
}

// exchange writes a packet and reads an answer of n bytes.
func exchange(ts *testscript.TestScript, c net.Conn, packet string, n int) {
	_, err := io.WriteString(c, packet)
	ts.Check(err)
	_, err = io.ReadFull(c, make([]byte, n))
	ts.Check(err)
}

func firstPort(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: port VAR")
	}
	found := regexp.MustCompile(`url=(?:tcp|tls)://(\S+:\d+)`).FindStringSubmatch(ts.ReadFile("log"))
	if found == nil {
		ts.Fatalf("the log names no TCP or TLS listener:\n%s", ts.ReadFile("log"))
	}
	ts.Setenv(args[0], found[1])
}

func fetch(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 3 {
		ts.Fatalf("usage: fetch CODE URL REGEXP")
	}
	want := regexp.MustCompile("(?m)" + args[2])
	ts.Check(wait.Poll(wait.Patience, func() error {
		a, err := http.Get(args[1])
		ts.Check(err)
		body, err := io.ReadAll(a.Body)
		ts.Check(err)
		_ = a.Body.Close()
		if fmt.Sprint(a.StatusCode) != args[0] || !want.Match(body) {
			return fmt.Errorf("%s %s", a.Status, body)
		}
		return nil
	}))
}

// until waits for an effect of a program in the background.
func until(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) == 0 {
		ts.Fatalf("usage: until PROGRAM ARG...")
	}
	ts.Check(wait.Poll(wait.Patience, func() error { return ts.Exec(args[0], args[1:]...) }))
}

func flip(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) == 0 {
		ts.Fatalf("usage: flip FILE...")
	}
	for _, pattern := range args {
		files, err := filepath.Glob(ts.MkAbs(pattern))
		ts.Check(err)
		if len(files) == 0 {
			ts.Fatalf("no file %s", pattern)
		}
		for _, name := range files {
			text, err := os.ReadFile(name)
			ts.Check(err)
			text[len(text)/2] ^= 4
			ts.Check(os.WriteFile(name, text, 0o600))
		}
	}
}

func same(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: same A B")
	}
	contents := func(dir string) map[string]string {
		all := map[string]string{}
		entries, err := os.ReadDir(ts.MkAbs(dir))
		ts.Check(err)
		for _, x := range entries {
			text, err := os.ReadFile(filepath.Join(ts.MkAbs(dir), x.Name()))
			ts.Check(err)
			all[x.Name()] = string(text)
		}
		return all
	}
	a := contents(args[0])
	b := contents(args[1])
	for name := range a {
		if text, there := b[name]; !there || text != a[name] {
			ts.Fatalf("%s differs", name)
		}
	}
	if len(a) != len(b) {
		ts.Fatalf("%d files and %d", len(a), len(b))
	}
}
