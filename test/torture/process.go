package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// program is a broker that can be started again and again on one directory.
type program struct {
	name string
	dir  string // its data and its log
	addr string // host:port
	path string // of the program
	argv []string

	env   []string // besides ours
	files int      // limit of file descriptors, 0: ours
}

// myelinProgram returns the program at path, with its data in dir.
func myelinProgram(path, dir, addr, flags string) (*program, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return nil, err
	}
	if err := os.WriteFile(configName(dir), []byte(goodConfig), 0o600); err != nil {
		return nil, err
	}
	argv := []string{path, "serve", "--config", configName(dir), "--data", filepath.Join(dir, "data"), "--listen", "tcp://" + addr}
	return &program{name: "myelin", dir: dir, addr: addr, path: path, argv: append(argv, strings.Fields(flags)...)}, nil
}

// mosquittoProgram returns Mosquitto with persistence and unlimited queues. It gets Myelin's limit of messages in
// flight, because it disconnects a 3.1.1 client that exceeds its own.
func mosquittoProgram(path, dir, addr, flags string) (*program, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	data := filepath.Join(dir, "data")
	if err := os.MkdirAll(data, 0o700); err != nil {
		return nil, err
	}
	conf := fmt.Sprintf("listener %s %s\nallow_anonymous true\npersistence true\npersistence_location %s/\n"+
		"max_queued_messages 0\nmax_queued_bytes 0\nmax_inflight_messages 1024\n", port, host, data)
	if os.Getuid() == 0 {
		conf += "user root\n"
	}
	name := filepath.Join(dir, "mosquitto.conf")
	if err := os.WriteFile(name, []byte(conf), 0o600); err != nil {
		return nil, err
	}
	return &program{
		name: "mosquitto",
		dir:  dir,
		addr: addr,
		path: path,
		argv: append([]string{path, "-c", name}, strings.Fields(flags)...),
	}, nil
}

// version returns the first line in which the program names its version.
func (p *program) version() string {
	args := []string{"version"}
	if p.name == "mosquitto" {
		args = []string{"-h"} // it ends with an error all the same
	}
	out, _ := exec.Command(p.argv[0], args...).Output()
	line, _, _ := bytes.Cut(out, []byte("\n"))
	return string(line)
}

// process is a running program.
type process struct {
	cmd     *exec.Cmd
	started time.Time
	done    chan error
}

// start runs the program. Its output goes to the end of the log.
func (p *program) start(round int) (*process, error) {
	log, err := os.OpenFile(p.logName(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	defer log.Close()
	fmt.Fprintf(log, "--- round %d\n", round)
	argv := p.argv
	if p.files > 0 {
		argv = append([]string{"sh", "-c", fmt.Sprintf(`ulimit -n %d && exec "$0" "$@"`, p.files)}, argv...)
	}
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Dir = p.dir
	cmd.Stdout = log
	cmd.Stderr = log
	// The broker would read these variables as additional settings.
	cmd.Env = slices.DeleteFunc(os.Environ(), func(s string) bool { return strings.HasPrefix(s, "MYELIN_") })
	cmd.Env = append(cmd.Env, p.env...)
	cmd.SysProcAttr = dieWithUs()
	r := &process{cmd: cmd, started: time.Now(), done: make(chan error, 1)}
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("start the broker: %w", err)
	}
	go func() { r.done <- cmd.Wait() }()
	return r, nil
}

func (p *program) data() string { return filepath.Join(p.dir, "data") }

// check runs `myelin store check`, which also compares the outcomes of tracked messages with the queues.
func (p *program) check(ctx context.Context) error {
	if out, err := exec.CommandContext(ctx, p.path, "store", "check", p.data()).CombinedOutput(); err != nil {
		return fmt.Errorf("check the data directory: %w\n%s", err, out)
	}
	return nil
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

// kill ends the process with SIGKILL, and waits for its end. It is an error if the process had already ended.
func (r *process) kill() error {
	select {
	case err := <-r.done:
		return fmt.Errorf("the broker has ended by itself (%v)", err)
	default:
	}
	if err := r.cmd.Process.Kill(); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("kill the broker: %w", err)
	}
	<-r.done
	if s, ok := r.cmd.ProcessState.Sys().(syscall.WaitStatus); ok && !s.Signaled() {
		return fmt.Errorf("the broker has ended by itself (%v)", r.cmd.ProcessState)
	}
	return nil
}

// stop asks the process to end, and waits.
func (r *process) stop(ctx context.Context) error {
	if err := r.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		return fmt.Errorf("stop the broker: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	select {
	case err := <-r.done:
		if err != nil {
			return fmt.Errorf("the broker did not stop well: %w", err)
		}
		return nil
	case <-ctx.Done():
		r.cmd.Process.Kill()
		<-r.done
		return errors.New("the broker did not end when it was asked to")
	}
}

// findMosquitto also searches Debian's directory, which may not be in PATH.
func findMosquitto() (string, error) {
	if path, err := exec.LookPath("mosquitto"); err == nil {
		return path, nil
	}
	path, err := exec.LookPath("/usr/sbin/mosquitto")
	if err != nil {
		return "", fmt.Errorf("find Mosquitto, which test/interop/deps.sh installs: %w", err)
	}
	return path, nil
}
