package incidents

import (
	"crypto/x509"
	"fmt"
	"os/exec"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/test/fault"
	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/pki"
	"github.com/myelin-mqtt/myelin/test/program"
)

// serve starts a broker with a configuration, and returns its address.
func (s *stage) serve(scheme, config string) (p *process, address string) {
	s.t.Helper()
	address = s.address("broker:1883")
	s.write("broker.yaml", "%s", config)
	p = s.start("broker", "serve", "--config", "broker.yaml", "--listen", scheme+"://"+address,
		"--http-listen", "127.0.0.1:0", "--durability", "memory")
	p.awaitLog("msg=listening")
	return p, address
}

// open is the configuration of a broker that accepts every local client.
const open = "limits: {}\n"

// monitor starts a monitor that notifies a receiver of each kind.
func (s *stage) monitor(file string, args ...any) *process {
	s.t.Helper()
	s.configure(s.notify(), file, args...)
	p := s.start("monitor", "monitor", "--config", "monitor.yaml")
	p.monitoring()
	return p
}

// configure writes the monitor's file.
func (s *stage) configure(notify, file string, args ...any) {
	s.t.Helper()
	s.write("monitor.yaml", "http: {listen: '127.0.0.1:0'}\n%s\n%s", notify, fmt.Sprintf(file, args...))
}

func TestBrokerStopped(t *testing.T) {
	s := newStage(t, "A broker is stopped, and started again.")
	b, address := s.serve("tcp", open)
	s.step("A monitor watches the broker.")
	m := s.monitor(`
location: cellar
probes: [{name: broker, target: "mqtt://%s", interval: 5s}]
alerts: [{name: down, when: failed(3) >= 2}]
`, address)
	m.succeeds("cellar")
	s.step("The broker is stopped.")
	b.end(syscall.SIGTERM)
	s.notified(1)
	s.step("The broker is started again.")
	b.start()
	s.notified(1)
	m.end(syscall.SIGTERM)
	s.compare("broker_stopped")
}

func TestBrokerHangs(t *testing.T) {
	need.Long(t)
	s := newStage(t, "A broker hangs: it accepts connections, and says nothing.")
	b, address := s.serve("tcp", open)
	s.step("A monitor watches the broker.")
	m := s.monitor(`
probes: [{name: broker, target: "mqtt://%s", interval: 3s}]
alerts: [{name: down, when: failed(3) >= 3}]
`, address)
	m.succeeds("")
	s.step("The broker hangs.")
	b.signal(syscall.SIGSTOP)
	s.notified(1)
	s.step("The broker goes on.")
	b.signal(syscall.SIGCONT)
	s.notified(1)
	m.end(syscall.SIGTERM)
	s.compare("broker_hangs")
}

func TestBrokerRestarted(t *testing.T) {
	s := newStage(t, "A broker is restarted, which takes a moment. Nobody on call has to know.")
	b, address := s.serve("tcp", open)
	s.step("A monitor watches the broker, and tells of what lasts for a minute.")
	m := s.monitor(`
probes: [{name: broker, target: "mqtt://%s", interval: 3s}]
alerts: [{name: down, when: failed(3) >= 1, for: 1m}]
`, address)
	m.succeeds("")
	s.step("The broker is stopped, and a run of the probe fails.")
	b.end(syscall.SIGTERM)
	m.awaitLog("probe fails")
	s.step("The broker is started again, and the probe succeeds.")
	b.start()
	m.awaitLog("probe succeeds again")
	m.end(syscall.SIGTERM)
	s.compare("broker_restarted")
}

// line starts a proxy to an address. It returns the proxy's address, and a function that cuts or restores the line.
func (s *stage) line(to string) (address string, lose func(bool)) {
	s.t.Helper()
	var lost atomic.Bool
	p, err := fault.Listen(to, func(_ int, _ fault.Direction, offset int64) fault.Fault {
		if lost.Load() {
			return fault.Fault{Kind: fault.Cut, At: offset}
		}
		return fault.Fault{}
	})
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _ = p.Close() })
	address = strings.TrimPrefix(p.URL(), "tcp://")
	s.names = append(s.names, address, "line:1883")
	return address, func(x bool) {
		lost.Store(x)
		if x {
			p.Cut()
		}
	}
}

func TestLossyLine(t *testing.T) {
	need.Long(t)
	s := newStage(t, "The line to a broker is lost and found again and again. People hear of it once.")
	_, address := s.serve("tcp", open)
	line, lost := s.line(address)
	s.step("A monitor watches the broker over the line.")
	m := s.monitor(`
probes: [{name: line, target: "mqtt://%s", interval: 3s}]
alerts: [{name: down, when: failed(3) >= 2, keep_firing_for: 20s}]
`, line)
	m.succeeds("")
	s.step("The line is lost.")
	lost(true)
	s.notified(1)
	for range 3 {
		s.step("The line is there for a moment, and lost again.")
		lost(false)
		m.awaitLog("probe succeeds again")
		lost(true)
		m.awaitLog("probe fails")
	}
	s.step("The line is there, and stays.")
	lost(false)
	s.notified(1)
	m.end(syscall.SIGTERM)
	s.compare("lossy_line")
}

func TestCertificateExpires(t *testing.T) {
	need.Long(t)
	s := newStage(t, "Nobody renews a broker's certificate in time.")
	s.groupWait = 2 * time.Second // both alerts end in one notification, even on a busy machine
	authority := pki.New(s.dir, "authority")
	until := func(left time.Duration) {
		authority.Leaf("127.0.0.1", func(c *x509.Certificate) {
			c.NotBefore, c.NotAfter = time.Now().Add(-100*24*time.Hour), time.Now().Add(left)
			c.IPAddresses = append(c.IPAddresses, []byte{127, 0, 0, 1})
		})
	}
	until(100 * 24 * time.Hour)
	b, address := s.serve("tls", "tls: {cert: 127.0.0.1.crt, key: 127.0.0.1.key}\n")
	s.step("A monitor watches the broker, whose certificate is good for 100 days.")
	m := s.monitor(`
probes: [{name: broker, target: "mqtts://%s", ca: authority.crt, interval: 5s}]
alerts:
  - {name: certificate, when: certificate_days < 14, severity: warning}
  - {name: down, when: failed(1) > 0}
`, address)
	m.succeeds("")
	renew := func(left time.Duration) {
		until(left)
		b.signal(syscall.SIGHUP)
	}
	s.step("The certificate is good for less than 5 days.")
	renew(5*24*time.Hour - time.Minute)
	s.notified(1)
	s.step("The certificate has expired.")
	renew(-time.Hour)
	s.notified(1)
	s.step("The certificate is renewed.")
	renew(100 * 24 * time.Hour)
	s.notified(2)
	m.end(syscall.SIGTERM)
	s.compare("certificate_expires")
}

// password sets the password of the monitor's user.
func (s *stage) password(users, password string) {
	s.t.Helper()
	cmd := exec.Command(program.Path(s.t), "passwd", "-H", "sha512", users, "monitor")
	cmd.Dir, cmd.Env, cmd.Stdin = s.dir, environment(), strings.NewReader(password+"\n")
	if out, err := cmd.CombinedOutput(); err != nil {
		s.t.Fatalf("%v\n%s", err, out)
	}
}

func TestPasswordChanged(t *testing.T) {
	need.Long(t)
	s := newStage(t, "The password of the monitor's user is changed at the broker, and nobody tells the monitor.")
	s.password("users", "old")
	b, address := s.serve("tcp", "authentication: {methods: [password_file], password_file: users}\n")
	s.step("A monitor watches the broker.")
	s.write("secret", "old\n")
	m := s.monitor(`
probes: [{name: broker, target: "mqtt://%s", username: monitor, password_file: secret, interval: 5s}]
alerts: [{name: down, when: failed(2) >= 2}]
`, address)
	m.succeeds("")
	s.step("The password is changed at the broker.")
	s.password("users", "new")
	b.signal(syscall.SIGHUP)
	s.notified(1)
	s.step("The monitor gets the new password.")
	s.write("secret", "new\n")
	m.signal(syscall.SIGHUP)
	s.notified(1)
	m.end(syscall.SIGTERM)
	s.compare("password_changed")
}

func TestRuleChanged(t *testing.T) {
	need.Long(t)
	s := newStage(t, "A broker's access rules are changed, so that the monitor may not publish any more.")
	const rules = "rules:\n  - {allow: %s, topics: 'myelin-probe/#'}\n"
	s.write("rules.yaml", rules, "both")
	b, address := s.serve("tcp", "authorization: {policy: rules.yaml}\n")
	s.step("A monitor watches the broker.")
	m := s.monitor(`
probes: [{name: broker, target: "mqtt://%s", interval: 5s}]
alerts: [{name: down, when: failed(2) >= 2}]
`, address)
	m.succeeds("")
	s.step("The rules allow only subscriptions.")
	s.write("rules.yaml", rules, "subscribe")
	b.signal(syscall.SIGHUP)
	s.notified(1)
	s.step("The rules allow both again.")
	s.write("rules.yaml", rules, "both")
	b.signal(syscall.SIGHUP)
	s.notified(1)
	m.end(syscall.SIGTERM)
	s.compare("rule_changed")
}
