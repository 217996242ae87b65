package main

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/test/pki"
	"github.com/myelin-mqtt/myelin/test/port"
)

const password = "let me in"

// program is the broker under attack.
type program struct {
	path         string
	argv         []string
	limits       limits
	tlsConfig    *tls.Config // of its clients
	dir          string
	tcp, tls, ws string // host:port
	started      time.Time
	cmd          *exec.Cmd
	done         chan error
	read         int64 // how far its log was read
}

// startProgram starts the broker with its defaults and the settings of a public server: passwords, and a limit on
// unauthenticated connections for each address.
func startProgram(o options, l limits, dir string) (*program, error) {
	p := &program{limits: l, dir: dir, started: time.Now(), done: make(chan error, 1)}
	ca := pki.New(dir, "ca")
	ca.Server("localhost", "127.0.0.1")
	p.tlsConfig = &tls.Config{RootCAs: pki.Pool(ca)}
	for _, addr := range []*string{&p.tcp, &p.tls, &p.ws} {
		var err error
		if *addr, err = port.Free(); err != nil {
			return nil, err
		}
	}
	path, err := filepath.Abs(o.program)
	if err != nil {
		return nil, err
	}
	passwd := exec.Command(path, "passwd", filepath.Join(dir, "users"), "--batch")
	passwd.Stdin = strings.NewReader("crowd:" + password + "\nmallory:" + password + "\n")
	if out, err := passwd.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("make the password file: %w: %s", err, out)
	}
	conf := fmt.Sprintf("listeners: ['tcp://%s', 'tls://%s', 'ws://%s/mqtt']\n", p.tcp, p.tls, p.ws) + `
durability: memory
tls: {cert: localhost.crt, key: localhost.key}
authentication: {methods: [password_file], password_file: users}
log: {format: json}
`
	if err := os.WriteFile(filepath.Join(dir, "myelin.yaml"), []byte(conf), 0o600); err != nil {
		return nil, err
	}
	p.path = path
	p.argv = append([]string{path, "serve", "--config", filepath.Join(dir, "myelin.yaml")}, strings.Fields(o.flags)...)
	p.argv = l.apply(p.argv)
	return p, p.start()
}

func (p *program) start() error {
	log, err := os.Create(p.logName())
	if err != nil {
		return err
	}
	defer log.Close()
	p.cmd = exec.Command(p.argv[0], p.argv[1:]...)
	p.cmd.Stdout = log
	p.cmd.Stderr = log
	// The broker would read these variables as additional settings.
	p.cmd.Env = slices.DeleteFunc(os.Environ(), func(s string) bool { return strings.HasPrefix(s, "MYELIN_") })
	p.cmd.SysProcAttr = dieWithUs()
	if err := p.cmd.Start(); err != nil {
		return fmt.Errorf("start the broker: %w", err)
	}
	go func() { p.done <- p.cmd.Wait() }()
	for late := time.Now().Add(patience); ; time.Sleep(10 * time.Millisecond) {
		c, err := net.Dial("tcp", p.ws) // the last to listen
		if err == nil {
			return c.Close()
		}
		select {
		case err := <-p.done:
			return fmt.Errorf("the broker has ended (%v): %s", err, p.logTail())
		default:
		}
		if time.Now().After(late) {
			return fmt.Errorf("the broker does not listen: %s", p.logTail())
		}
	}
}

func (p *program) stop() error {
	_ = p.cmd.Process.Signal(os.Interrupt) // if it is gone, done says how
	select {
	case err := <-p.done:
		if err != nil {
			return fmt.Errorf("the broker did not end well: %w", err)
		}
		return nil
	case <-time.After(patience):
		_ = p.cmd.Process.Kill()
		<-p.done
		return errors.New("the broker did not end when it was asked to")
	}
}

func (p *program) version() string {
	out, _ := exec.Command(p.path, "version").Output()
	line, _, _ := bytes.Cut(out, []byte("\n"))
	return string(line)
}

func (p *program) logName() string { return filepath.Join(p.dir, "log") }

// logTail returns the end of the program's log.
func (p *program) logTail() string {
	b, err := os.ReadFile(p.logName())
	if err != nil {
		return err.Error()
	}
	return string(b[max(0, len(b)-3000):])
}

// usage is the broker's peak memory, peak descriptors and total processor time in one period.
type usage struct {
	memory    int64 // resident bytes
	anonymous int64 // the same without the pages of files, which the system can reclaim
	files     int
	cpu       time.Duration
	length    time.Duration
}

// watch samples the broker's resource usage until the returned function is called.
func (p *program) watch() (stop func() usage) {
	var u usage
	start := time.Now()
	cpu := processorTime(p.cmd.Process.Pid)
	end := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		tick := time.NewTicker(50 * time.Millisecond)
		defer tick.Stop()
		for {
			memory, anonymous := residentMemory(p.cmd.Process.Pid)
			u.memory = max(u.memory, memory)
			u.anonymous = max(u.anonymous, anonymous)
			u.files = max(u.files, openFiles(p.cmd.Process.Pid))
			select {
			case <-end:
				return
			case <-tick.C:
			}
		}
	})
	return func() usage {
		close(end)
		wg.Wait()
		u.cpu = processorTime(p.cmd.Process.Pid) - cpu
		u.length = time.Since(start)
		return u
	}
}

// reason is why something was refused, and how often a log line said so.
type reason struct {
	text string
	n    int
}

// varies matches the parts that differ between log lines with the same reason.
var varies = regexp.MustCompile(`"[^"]*"|[0-9]+`)

// refusals returns the log's warnings since the last call, the most frequent first.
func (p *program) refusals() ([]reason, error) {
	f, err := os.Open(p.logName())
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if _, err := f.Seek(p.read, io.SeekStart); err != nil {
		return nil, err
	}
	count := map[string]int{}
	for r := bufio.NewReader(f); ; {
		line, err := r.ReadBytes('\n')
		if err != nil {
			break // an incomplete line is read next time
		}
		p.read += int64(len(line))
		var x struct {
			Level, Msg, Err, Reason string
			Out                     int `json:"left_out"` // lines before this one
		}
		if json.Unmarshal(line, &x) != nil || x.Level == "INFO" {
			continue
		}
		text := x.Msg
		for _, s := range []string{x.Err, x.Reason} {
			if s != "" {
				text += ": " + s
			}
		}
		count[varies.ReplaceAllString(text, "N")] += 1 + x.Out
	}
	var all []reason
	for text, n := range count {
		all = append(all, reason{text, n})
	}
	slices.SortFunc(all, func(a, b reason) int {
		if a.n != b.n {
			return b.n - a.n
		}
		return strings.Compare(a.text, b.text)
	})
	return all, nil
}
