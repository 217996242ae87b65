package interop

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/myelin-mqtt/myelin/test/port"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// service is a program on loopback that a test may end and start again.
type service struct {
	broker
	t       *testing.T
	command []string
	user    *syscall.Credential
	crash   syscall.Signal // ends it at once
}

func freeAddress(t *testing.T) string {
	t.Helper()
	addr, err := port.Free()
	succeed(t, err)
	return addr
}

func succeed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newService(t *testing.T) *service {
	dir, err := os.MkdirTemp("", "sinks") // other users cannot enter t.TempDir
	succeed(t, err)
	s := &service{broker: broker{tcp: freeAddress(t), data: dir, log: new(logBuffer)}, t: t, crash: syscall.SIGKILL}
	t.Cleanup(func() {
		s.kill()
		if t.Failed() && s.command != nil {
			log := s.log.String()
			t.Logf("log of %s:\n%s", s.command[0], log[max(len(log)-1500, 0):])
		}
		_ = os.RemoveAll(dir)
	})
	return s
}

func (s *service) file(name, text string) string {
	name = filepath.Join(s.data, name)
	succeed(s.t, os.WriteFile(name, []byte(text), 0o644))
	return name
}

func (s *service) program(command ...string) *exec.Cmd {
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Dir, cmd.Env = s.data, environment()
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Credential: s.user}
	return cmd
}

// output runs a program to its end.
func (s *service) output(command ...string) string {
	s.t.Helper()
	out, err := s.program(command...).CombinedOutput()
	if err != nil {
		s.t.Fatalf("%v: %v (deps.sh installs the servers)\n%s", command, err, out)
	}
	return strings.TrimSpace(string(out))
}

func (s *service) launch() {
	s.t.Helper()
	cmd := s.program(s.command...)
	done := make(chan error, 1)
	cmd.Stdout = s.log
	cmd.Stderr = s.log
	if err := cmd.Start(); err != nil {
		s.t.Fatalf("%v (deps.sh installs the servers)", err)
	}
	s.cmd = cmd
	s.done = done
	go func() { done <- cmd.Wait() }()
}

func (s *service) start() {
	s.t.Helper()
	s.launch()
	succeed(s.t, s.accepts(s.tcp))
}

func (s *service) kill() {
	if s.cmd != nil {
		_ = s.cmd.Process.Signal(s.crash)
		<-s.done
		s.cmd = nil
	}
}

// awaitText waits until get returns a text that contains want.
func awaitText(t *testing.T, want string, get func() string) {
	t.Helper()
	err := wait.Poll(recovery, func() error {
		if got := get(); !strings.Contains(got, want) {
			return fmt.Errorf("got %.2000s\nwant %s", got, want)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// postgres is a server whose user myelin has the password hunter2, and no rights. Its commits do not wait for its log,
// unless a transaction asks for that.
type postgres struct {
	*service
	bin string
}

func startPostgres(t *testing.T) postgres {
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin")
	if found == nil {
		t.Fatal("PostgreSQL is missing; deps.sh installs it")
	}
	p := postgres{newService(t), found[len(found)-1] + "/"}
	p.crash = syscall.SIGQUIT
	if os.Getuid() == 0 { // it does not run as root
		u, err := user.Lookup("postgres")
		succeed(t, err)
		uid, _ := strconv.Atoi(u.Uid)
		gid, _ := strconv.Atoi(u.Gid)
		p.user = &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
		succeed(t, os.Chown(p.data, uid, gid))
	}
	p.output(p.bin+"initdb", "-D", "db", "-U", "admin", "-E", "UTF8", "--no-locale", "--no-sync", "-A", "trust")
	p.file("db/pg_hba.conf", "host all admin 127.0.0.1/32 trust\nhost all all 127.0.0.1/32 scram-sha-256\n")
	host, number, _ := net.SplitHostPort(p.tcp)
	p.command = []string{p.bin + "postgres", "-D", "db", "-h", host, "-p", number, "-k", "", "-F", "--synchronous_commit=off"}
	p.start()
	p.sql("CREATE USER myelin PASSWORD 'hunter2'")
	return p
}

func (p postgres) start() {
	p.service.start()
	awaitText(p.t, "accepting", func() string {
		out, _ := p.program(p.bin+"pg_isready", "-d", "postgres://admin@"+p.tcp+"/postgres").Output()
		return string(out)
	})
}

func (p postgres) sql(text string) string {
	p.t.Helper()
	return p.output(p.bin+"psql", "-XAtq", "-d", "postgres://admin@"+p.tcp+"/postgres?client_encoding=UTF8", "-c", text)
}

// startInfluxDB starts a server with the database home. Its user myelin has the password hunter2.
func startInfluxDB(t *testing.T) *service {
	s := newService(t)
	s.command = []string{"influxd", "-config", s.file("influxdb.conf", fmt.Sprintf(`reporting-enabled = false
reporting-disabled = true
bind-address = %q
[meta]
dir = "meta"
[data]
dir = "data"
wal-dir = "wal"
query-log-enabled = false
[monitor]
store-enabled = false
[http]
bind-address = %q
auth-enabled = true
log-enabled = false
`, freeAddress(t), s.tcp))}
	s.start()
	influxQL(s, "CREATE USER myelin WITH PASSWORD 'hunter2' WITH ALL PRIVILEGES")
	influxQL(s, "CREATE DATABASE home")
	return s
}

func startVictoriaMetrics(t *testing.T) *service {
	s := newService(t)
	s.command = []string{"victoria-metrics", "-httpListenAddr", s.tcp, "-storageDataPath", "data", "-memory.allowedBytes", "128MiB"}
	s.crash = syscall.SIGTERM // it acknowledges what it has only in memory
	s.start()
	return s
}

// sinkBroker is the program under test, with a configuration file.
type sinkBroker struct{ *service }

func newSinkBroker(t *testing.T, settings string) sinkBroker {
	bin, err := filepath.Abs(program())
	succeed(t, err)
	m := sinkBroker{newService(t)}
	m.command = []string{bin, "serve", "--config", "myelin.yaml"}
	m.configure(settings)
	return m
}

func (m sinkBroker) configure(settings string) {
	m.file("myelin.yaml", "listeners: [tcp://"+m.tcp+"]\ndata: data\n"+settings)
}

// ctl returns the answer of a command, or its error.
func (m sinkBroker) ctl(arguments ...string) string {
	out, _ := m.program(append([]string{m.command[0], "ctl", "--data", "data"}, arguments...)...).CombinedOutput()
	return string(out)
}
