package homes

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/test/port"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// patience limits each wait in real time.
const patience = 3 * wait.Patience

// server is the program on its generated configuration, with a clock that the test moves.
type server struct {
	t        *testing.T
	program  string
	dir      string
	address  map[string]string // by the port in the generated configuration
	webhook  string
	control  *http.Client
	notified func(body string)
	offset   time.Duration
	starts   int

	process *exec.Cmd
	input   io.Writer
	output  *bufio.Reader
}

func newServer(t *testing.T, program string, notified func(string)) *server {
	dir, err := os.MkdirTemp("/dev/shm", "home") // a disk would sync for most of the time
	if err != nil {
		dir = t.TempDir()
	}
	s := &server{t: t, program: program, dir: dir, address: map[string]string{}, notified: notified}
	t.Cleanup(s.remove)
	if out, err := s.command("init").CombinedOutput(); err != nil {
		t.Fatalf("init: %v\n%s", err, out)
	}
	file := filepath.Join(dir, "myelin.yaml")
	generated, err := os.ReadFile(file)
	must(t, err)
	// A round trip that begins just before a long jump times out. The longest interval makes that rare.
	config := replaceOnce(t, string(generated), "self_interval: 1m", "self_interval: 1h")
	for _, p := range []string{"/:1883", "/:8883", "/:8884", `":8090`} {
		address, err := port.Free()
		must(t, err)
		s.address[p[2:]] = address
		config = replaceOnce(t, config, p, p[:1]+address)
	}
	must(t, os.WriteFile(file, []byte(config), 0o600))
	s.webhook, err = port.Free()
	must(t, err)
	dial := func(context.Context, string, string) (net.Conn, error) {
		return net.Dial("unix", filepath.Join(dir, "myelin-data", "control.sock"))
	}
	s.control = &http.Client{Timeout: patience, Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	return s
}

func (s *server) remove() {
	if s.process != nil {
		s.stop(os.Kill)
	}
	if *keep {
		s.t.Log("the log and the data are in", s.dir)
		return
	}
	must(s.t, os.RemoveAll(s.dir))
}

// command gives each start a lower uptime, as after a reboot. Otherwise the program would measure an outage by the
// kernel's uptime, which does not jump.
func (s *server) command(args ...string) *exec.Cmd {
	s.starts++
	cmd := withUptime(time.Duration(10_000-s.starts)*day, s.program, args...)
	cmd.Dir = s.dir
	return cmd
}

// withUptime returns a command for which the kernel's uptime is greater.
func withUptime(more time.Duration, program string, args ...string) *exec.Cmd {
	flags := []string{"--map-current-user", "--time", "--boottime", fmt.Sprint(int64(more.Seconds())), program}
	return exec.Command("unshare", append(flags, args...)...)
}

func (s *server) now() time.Time { return time.Now().Add(s.offset) }

func (s *server) start() {
	log, err := os.OpenFile(filepath.Join(s.dir, "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	must(s.t, err)
	defer log.Close()
	cmd := s.command("serve", "--config", "myelin.yaml")
	cmd.Env = append(os.Environ(), "GOMAXPROCS=1", "GOGC=400", "WARP_OFFSET="+s.offset.String(), "WARP_WEBHOOK="+s.webhook)
	cmd.Stderr = log
	s.input, err = cmd.StdinPipe()
	must(s.t, err)
	output, err := cmd.StdoutPipe()
	must(s.t, err)
	s.output = bufio.NewReader(output)
	must(s.t, cmd.Start())
	s.process = cmd
	must(s.t, wait.Poll(patience, func() error {
		s.jump(100 * time.Millisecond)
		return s.try("GET", "monitor/alerts", nil, nil)
	}))
}

func (s *server) stop(signal os.Signal) {
	_ = s.process.Process.Signal(signal) // Wait reports if it has already ended
	_, _ = s.answer()                    // reads the last notifications
	err := s.process.Wait()
	s.process = nil
	if signal != os.Kill {
		must(s.t, err)
	}
	s.dateFiles()
}

// jump moves the clock, and returns when the program has done all that was due.
func (s *server) jump(d time.Duration) {
	s.offset += d
	s.ask(d.String())
}

func (s *server) ask(command string) string {
	_, _ = fmt.Fprintln(s.input, command) // if this fails, so does the answer
	answer, err := s.answer()
	if err != nil {
		log, _ := os.ReadFile(filepath.Join(s.dir, "log"))
		s.t.Fatalf("the program has ended or hung: %v\n%s", err, log[max(0, len(log)-4000):])
	}
	return answer
}

// answer passes notifications on until the program answers a command. It kills a program that hangs.
func (s *server) answer() (string, error) {
	process := s.process.Process
	hung := time.AfterFunc(patience, func() { _ = process.Kill() })
	defer hung.Stop()
	for {
		line, err := s.output.ReadString('\n')
		if err != nil {
			return "", err
		}
		switch word, rest, _ := strings.Cut(strings.TrimSpace(line), " "); word {
		case "done":
			return rest, nil
		case "notified":
			s.notified(rest)
		}
	}
}

// files calls visit for each file of the data directory that is not deleted meanwhile.
func (s *server) files(visit func(path string, info fs.FileInfo)) {
	must(s.t, filepath.Walk(filepath.Join(s.dir, "myelin-data"), func(path string, info fs.FileInfo, err error) error {
		if err == nil && info.Mode().IsRegular() {
			visit(path, info)
		}
		return nil
	}))
}

// dateFiles gives newly written files of the monitor the program's time. The kernel dates them by the real clock, and
// the monitor deletes old ones.
func (s *server) dateFiles() {
	s.files(func(path string, info fs.FileInfo) {
		if filepath.Base(filepath.Dir(path)) == "devices" && info.ModTime().Before(time.Now()) {
			_ = os.Chtimes(path, s.now(), s.now()) // it may just have been replaced
		}
	})
}

type usage struct{ heap, goroutines, files, data int }

func (s *server) usage() (u usage) {
	_, err := fmt.Sscan(s.ask("measure"), &u.heap, &u.goroutines)
	must(s.t, err)
	open, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", s.process.Process.Pid))
	must(s.t, err)
	u.files = len(open)
	s.files(func(_ string, info fs.FileInfo) { u.data += int(info.Size()) })
	return u
}

// call calls the API as an administrator, and fails the test if that fails.
func (s *server) call(method, path string, in object, out any) {
	s.t.Helper()
	must(s.t, s.try(method, path, in, out))
}

func (s *server) try(method, path string, in object, out any) error {
	var body io.Reader
	if in != nil {
		body = strings.NewReader(in.String())
	}
	request, err := http.NewRequest(method, "http://localhost/api/v1/"+path, body)
	must(s.t, err)
	request.Header.Set("Content-Type", "application/json")
	return exchange(s.control, request, out)
}

func exchange(c *http.Client, request *http.Request, out any) error {
	response, err := c.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if response.StatusCode >= 300 {
		return fmt.Errorf("%s %s: %s %s", request.Method, request.URL.Path, response.Status, text)
	}
	if err != nil || out == nil {
		return err
	}
	return json.Unmarshal(text, out)
}
