package incidents

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/port"
	"github.com/myelin-mqtt/myelin/test/program"
)

// patience is how long an incident waits for an expected event.
const patience = 2 * time.Minute

// stage is where one incident is played.
type stage struct {
	t     *testing.T
	dir   string
	title string
	names []string // addresses and folders of this run, each followed by its name in the story

	groupWait time.Duration // how long the monitor collects alerts for one notification

	mu       sync.Mutex // guards what follows
	changed  *sync.Cond // uses mu; signals a new message or log line
	steps    []string
	received []delivery
}

// newStage sets up an incident with its receivers. title is the first line of its story.
func newStage(t *testing.T, title string) *stage {
	need.NoRace(t) // brokers and monitors are programs without the detector
	t.Parallel()
	s := &stage{t: t, dir: t.TempDir(), title: title, groupWait: 100 * time.Millisecond}
	s.changed = sync.NewCond(&s.mu)
	s.names = []string{s.dir, "DIR"}
	return s
}

// step says what happens next. Messages belong to the step during which they come.
func (s *stage) step(text string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.steps = append(s.steps, fmt.Sprintf(text, args...))
}

// await waits until holds returns true. It calls holds with mu locked.
func (s *stage) await(what string, holds func() bool) {
	s.t.Helper()
	late := false
	t := time.AfterFunc(patience, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		late = true
		s.changed.Broadcast()
	})
	defer t.Stop()
	s.mu.Lock()
	defer s.mu.Unlock()
	for !holds() {
		if late {
			s.t.Fatalf("step %d: %s did not come within %v; so far:\n%s", len(s.steps), what, patience, s.story())
		}
		s.changed.Wait()
	}
}

// notified waits until each notifier has reported this number of alerts since the last step began.
func (s *stage) notified(alerts int) {
	s.t.Helper()
	s.await(fmt.Sprintf("notifications about %d alerts from each notifier", alerts), func() bool {
		count := map[string]int{}
		for _, d := range s.received {
			if d.step == len(s.steps) {
				count[d.notifier] += d.alerts
			}
		}
		for _, n := range notifiers {
			if count[n] < alerts {
				return false
			}
		}
		return true
	})
}

// write makes a file in the incident's folder, and returns its path.
func (s *stage) write(name, text string, args ...any) string {
	s.t.Helper()
	name = filepath.Join(s.dir, name)
	if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
		s.t.Fatal(err)
	}
	// A program may read it at any time.
	if err := os.WriteFile(name+".new", fmt.Appendf(nil, text, args...), 0o600); err != nil {
		s.t.Fatal(err)
	}
	if err := os.Rename(name+".new", name); err != nil {
		s.t.Fatal(err)
	}
	return name
}

// address returns a free address, which the story calls by a name.
func (s *stage) address(name string) string {
	s.t.Helper()
	a, err := port.Free()
	if err != nil {
		s.t.Fatal(err)
	}
	s.names = append(s.names, a, name)
	return a
}

// process is a running program.
type process struct {
	s    *stage
	name string
	args []string
	cmd  *exec.Cmd
	done chan struct{}
	url  string // of a monitor's HTTP server

	// s.mu guards what follows.
	lines []string // of its log
	read  int      // how many of them were searched
	over  bool     // it has ended
}

// environment returns the test's environment without the program's settings.
func environment() []string {
	return slices.DeleteFunc(os.Environ(), func(s string) bool { return strings.HasPrefix(s, "MYELIN_") })
}

// start runs the program until the test ends. name identifies it in failures.
func (s *stage) start(name string, args ...string) *process {
	s.t.Helper()
	p := &process{s: s, name: name, args: args}
	p.start()
	s.t.Cleanup(func() {
		p.end(syscall.SIGKILL)
		if s.t.Failed() {
			s.t.Logf("log of the %s:\n%s", name, strings.Join(p.lines, "\n"))
		}
	})
	return p
}

func (p *process) start() {
	p.s.t.Helper()
	cmd := exec.Command(program.Path(p.s.t), p.args...)
	cmd.Dir = p.s.dir
	cmd.Env = append(environment(), "TZ=UTC")
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	out, err := cmd.StderrPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		p.s.t.Fatal(err)
	}
	done := make(chan struct{})
	p.cmd = cmd
	p.done = done
	p.s.mu.Lock()
	p.over, p.read = false, len(p.lines) // lines of an earlier start do not count
	p.s.mu.Unlock()
	go func() {
		defer close(done)
		for r := bufio.NewScanner(out); r.Scan(); {
			p.s.mu.Lock()
			p.lines = append(p.lines, r.Text())
			p.s.changed.Broadcast()
			p.s.mu.Unlock()
		}
		_ = cmd.Wait() // a signal ended it
		p.s.mu.Lock()
		p.over = true
		p.s.changed.Broadcast()
		p.s.mu.Unlock()
	}()
}

// signal sends a signal to the program.
func (p *process) signal(x syscall.Signal) {
	p.s.t.Helper()
	if err := p.cmd.Process.Signal(x); err != nil {
		p.s.t.Fatalf("%v to the %s: %v", x, p.name, err)
	}
}

// end ends the program with a signal, if it runs.
func (p *process) end(x syscall.Signal) {
	_ = p.cmd.Process.Signal(x) // it may have ended
	<-p.done
}

// awaitLog waits for the next line of the log that has all the words, and returns it.
func (p *process) awaitLog(words ...string) (line string) {
	p.s.t.Helper()
	p.s.await(fmt.Sprintf("a line of the %s with %q", p.name, words), func() bool {
		for p.read < len(p.lines) {
			line = p.lines[p.read]
			p.read++
			all := true
			for _, w := range words {
				all = all && strings.Contains(line, w)
			}
			if all {
				return true
			}
		}
		if p.over {
			p.s.t.Fatalf("the %s has ended, and did not log %q", p.name, words)
		}
		return false
	})
	return line
}

// monitoring waits until a monitor has started.
func (p *process) monitoring() {
	p.s.t.Helper()
	_, p.url, _ = strings.Cut(p.awaitLog(`msg="serving HTTP"`), " url=")
	p.awaitLog("msg=monitoring")
}

// succeeds waits until a monitor has a new, successful run of its probe at a location. An incident that begins then
// does not interrupt a run, and does not overlap with the start of the programs.
func (p *process) succeeds(location string) {
	p.s.t.Helper()
	before, _ := p.lastRun(location)
	poll, deadline := time.Tick(200*time.Millisecond), time.After(patience) // successful runs are not logged
	for {
		select {
		case <-poll:
			if at, ok := p.lastRun(location); ok && at != before {
				return
			}
		case <-deadline:
			p.s.t.Fatalf("the %s had no successful run at %q within %v", p.name, location, patience)
		}
	}
}

// lastRun returns the time of the last run at a location, and whether it succeeded, from a monitor's metrics.
func (p *process) lastRun(location string) (at string, ok bool) {
	p.s.t.Helper()
	r, err := (&http.Client{Timeout: patience}).Get(p.url + "/metrics")
	if err != nil {
		p.s.t.Fatal(err)
	}
	defer r.Body.Close() //nolint:errcheck // only read
	text, err := io.ReadAll(r.Body)
	if err != nil {
		p.s.t.Fatal(err)
	}
	value := func(metric string) string {
		m := regexp.MustCompile(metric + `\{.*location="` + location + `".*\} (.*)`).FindSubmatch(text)
		if m == nil {
			return ""
		}
		return string(m[1])
	}
	return value("myelin_probe_last_run_timestamp_seconds"), value("myelin_probe_up") == "1"
}
