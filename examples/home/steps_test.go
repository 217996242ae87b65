package main

import (
	"bufio"
	"bytes"
	"context"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/encryption"
	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/port"
	"github.com/myelin-mqtt/myelin/test/program"
	"github.com/myelin-mqtt/myelin/test/wait"
)

var rewrite = flag.Bool("rewrite", false, "write the programs into docs/tasks/home.md anew")

// tutorial runs the programs of docs/tasks/home.md with a broker.
type tutorial struct {
	t       *testing.T
	folder  string // current directory of the programs, which are in its folder bin
	address string
	server  *broker.Broker
	c       *client.Client
}

// TestSteps runs each program of the tutorial.
func TestSteps(t *testing.T) {
	need.Long(t)
	t.Parallel()
	address, err := port.Free()
	if err != nil {
		t.Fatal(err)
	}
	x := &tutorial{t: t, folder: t.TempDir(), address: address}
	flags := "-s -w -X main.server=mqtt://" + address
	if _, err := program.Go("build", "-ldflags", flags, "-o", filepath.Join(x.folder, "bin")+"/", "./steps/..."); err != nil {
		t.Fatal(err)
	}
	x.serve()
	defer func() { x.server.Close() }()
	x.c, err = client.Dial(t.Context(), "mqtt://"+address, client.Options{
		ClientID: "test", SessionExpiry: time.Hour, MaxBackoff: time.Second,
	})
	if err != nil {
		t.Fatal(err)
	}
	defer x.c.Close()

	sensor := x.start("sensor")
	sensor.awaitLine(`it is 2\d\.\d °C`)
	display := x.start("display")
	display.awaitLine(`home/kitchen/temperature: "2\d\.\d"`)
	door := x.start("online")
	display.awaitLine(`home/hall/online: "online"`)
	door.kill()
	display.awaitLine(`home/hall/online: "offline"`)

	heater := x.start("heater")
	heater.awaitLine("the heater is ready")
	x.publish("home/kitchen/heater/set", "23")
	heater.awaitLine("set to 23 °C")
	x.ask("kitchen", "kitchen: 19.5 °C, on its way to 23 °C")
	x.ask("attic", "there is no heater in the attic")
	heater.kill()
	x.ask("kitchen", "the heater in the kitchen sleeps")
	x.publish("home/kitchen/heater/set", "24")
	x.start("heater").awaitLine("set to 24 °C")

	alarm := x.start("alarm")
	alarm.awaitLine("the alarm is ready")
	x.publish("home/mode", "away")
	x.publish("home/hall/door", "open")
	alarm.awaitLine("ALARM")
	display.awaitLine(`home/alarm: "the front door is open"`)

	x.bedroom(display)
	sensor.kill()
	x.monitor()
	x.meter()
}

// monitor checks that a thermometer that falls silent is reported.
func (x *tutorial) monitor() {
	text, err := os.ReadFile("steps/monitor.yaml")
	if err != nil {
		x.t.Fatal(err)
	}
	config := strings.ReplaceAll(string(text), "localhost:1883", x.address)
	config = strings.Replace(config, "../../../bin/", "", 1) + "http: {listen: 127.0.0.1:0}\n"
	if err := os.WriteFile(filepath.Join(x.folder, "monitor.yaml"), []byte(config), 0o600); err != nil {
		x.t.Fatal(err)
	}
	x.start(program.Path(x.t), "monitor", "--config", "monitor.yaml")
	x.start(program.Path(x.t), "sub", "-p", x.port(), "-t", "alerts/#", "--jq", ".payload.summary").
		awaitLine(`thermometers \(down\): . of 2 devices silent for more than 5s: .*kitchen`)
}

// ask runs the phone until it prints the expected answer. On a busy machine its three seconds may be too short.
func (x *tutorial) ask(room, want string) {
	x.t.Helper()
	wait.NoError(x.t, want, func() error {
		if line := x.start("phone", room).awaitLine(""); line != want {
			return fmt.Errorf("the phone says %q", line)
		}
		return nil
	})
}

// bedroom checks that only those with a key can read the temperature of the bedroom.
func (x *tutorial) bedroom(display *process) {
	authority, err := encryption.NewAuthority(filepath.Join(x.folder, "authority.keys"))
	if err == nil {
		err = authority.NewKey("home/bedroom/#", encryption.AES128GCM)
	}
	for _, name := range []string{"sensor", "phone"} {
		var d *encryption.Device
		if err == nil {
			d, err = encryption.NewDevice(filepath.Join(x.folder, "bin", name+".keys"), name, authority.PublicKey(), encryption.Hybrid)
		}
		if err == nil {
			err = authority.Grant(name, d.PublicKey(), "home/bedroom/#")
		}
	}
	if err != nil {
		x.t.Fatal(err)
	}
	messages, err := authority.Messages()
	if err != nil {
		x.t.Fatal(err)
	}
	for _, m := range messages {
		if _, err := x.c.Publish(x.t.Context(), &client.Message{Topic: m.Topic, Payload: m.Payload, QoS: 1, Retain: true}); err != nil {
			x.t.Fatal(err)
		}
	}
	x.start("bedroom").awaitLine("it is 17.5 °C")
	if line := display.awaitLine("home/bedroom/temperature: "); strings.Contains(line, "17.5") {
		x.t.Errorf("without a key the display shows %q", line)
	}
	keys, err := encryption.OpenDevice(filepath.Join(x.folder, "bin", "phone.keys"))
	if err != nil {
		x.t.Fatal(err)
	}
	c, err := client.Dial(x.t.Context(), "mqtt://"+x.address, client.Options{Encryption: keys})
	if err != nil {
		x.t.Fatal(err)
	}
	defer c.Close()
	if err := keys.Follow(x.t.Context(), c); err != nil {
		x.t.Fatal(err)
	}
	if got := <-x.subscribe(c, "home/bedroom/temperature"); got != "17.5" {
		x.t.Errorf("with a key it is %q", got)
	}
}

// meter checks that no reading is missing after the broker and the meter have been away.
func (x *tutorial) meter() {
	accountant := x.start(program.Path(x.t), "sub", "-p", x.port(), "-t", "home/cellar/meter", "-q", "2", "-c", "-i", "accountant")
	x.subscribed("accountant")
	meter := x.start("meter")
	next := func() int {
		n, err := strconv.Atoi(accountant.awaitLine(""))
		if err != nil {
			x.t.Fatal(err)
		}
		return n
	}
	if a, b := next(), next(); a != 1 || b != 2 {
		x.t.Fatalf("the first readings are %d and %d", a, b)
	}
	x.server.Close()
	last, err := strconv.Atoi(regexp.MustCompile(`\d+`).FindString(meter.awaitLine(`reading \d+, ([2-9]|\d\d+) wait for the broker`)))
	if err != nil {
		x.t.Fatal(err)
	}
	meter.kill()
	x.start("meter").awaitLine(`reading 1, ([2-9]|\d\d+) wait for the broker`)
	x.serve()
	n := 3
	for got := next(); got != 1; got = next() { // 1 is the first one after the restart
		if got != n {
			x.t.Fatalf("reading %d, want %d", got, n)
		}
		n++
	}
	if n <= last || next() != 2 {
		x.t.Errorf("readings until %d, want at least %d, and 2 after the restart", n-1, last)
	}
}

func (x *tutorial) serve() {
	var err error
	x.server, err = broker.New(broker.Options{
		NoListeners: true, DataDir: filepath.Join(x.folder, "data"), Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		x.t.Fatal(err)
	}
	go x.server.Serve(context.WithoutCancel(x.t.Context()))
	if _, err := x.server.Listen(broker.Listener{URL: "tcp://" + x.address}); err != nil {
		x.t.Fatal(err)
	}
}

func (x *tutorial) port() string {
	_, port, _ := strings.Cut(x.address, ":")
	return port
}

// subscribed waits until a client has a subscription.
func (x *tutorial) subscribed(clientID string) {
	x.t.Helper()
	wait.Until(x.t, "a subscription of "+clientID, func() bool {
		s, ok := x.server.Session(clientID)
		return ok && s.Subscriptions > 0
	})
}

func (x *tutorial) publish(topic, payload string) {
	x.t.Helper()
	if _, err := x.c.Publish(x.t.Context(), &client.Message{Topic: topic, Payload: []byte(payload), QoS: 2}); err != nil {
		x.t.Fatal(err)
	}
}

func (x *tutorial) subscribe(c *client.Client, topic string) <-chan string {
	x.t.Helper()
	got := make(chan string, 100)
	if _, err := c.Subscribe(x.t.Context(), func(m *client.Received) { got <- string(m.Payload) }, client.Filter(topic, 2)); err != nil {
		x.t.Fatal(err)
	}
	return got
}

// process is a running step of the tutorial.
type process struct {
	t     *testing.T
	cmd   *exec.Cmd
	lines chan string
}

func (x *tutorial) start(name string, args ...string) *process {
	x.t.Helper()
	if !filepath.IsAbs(name) {
		name = filepath.Join(x.folder, "bin", name)
	}
	p := &process{t: x.t, cmd: exec.Command(name, args...), lines: make(chan string, 1000)}
	p.cmd.Dir, p.cmd.Env = x.folder, append(os.Environ(), "TMPDIR="+x.folder)
	out, err := p.cmd.StdoutPipe()
	if err != nil {
		x.t.Fatal(err)
	}
	var errs bytes.Buffer
	p.cmd.Stderr = &errs
	if err := p.cmd.Start(); err != nil {
		x.t.Fatal(err)
	}
	go func() {
		for s := bufio.NewScanner(out); s.Scan(); {
			p.lines <- s.Text()
		}
		_ = p.cmd.Wait()
		p.lines <- fmt.Sprintf("%s has ended: %s", name, errs.String())
		close(p.lines)
	}()
	x.t.Cleanup(p.kill)
	return p
}

// kill ends the program without a DISCONNECT.
func (p *process) kill() {
	_ = p.cmd.Process.Kill()
	for range p.lines {
	}
}

// awaitLine waits for a line and returns it.
func (p *process) awaitLine(pattern string) string {
	p.t.Helper()
	limit, seen := time.After(wait.Patience), []string{}
	for {
		select {
		case line, ok := <-p.lines:
			if !ok {
				p.t.Fatalf("no line like %q, but %q", pattern, seen)
			}
			if regexp.MustCompile(pattern).MatchString(line) {
				return line
			}
			seen = append(seen, line)
		case <-limit:
			p.t.Fatalf("no line like %q within %v, but %q", pattern, wait.Patience, seen)
		}
	}
}

// TestTutorial: docs/tasks/home.md links to each step. Its listings are the programs as they are, and are short.
func TestTutorial(t *testing.T) {
	const document = "../../docs/tasks/home.md"
	old, err := os.ReadFile(document)
	if err != nil {
		t.Fatal(err)
	}
	shown := bytes.Count(old, []byte("(../../examples/home/steps/"))
	block := regexp.MustCompile("(?s)\\(\\.\\./\\.\\./examples/home/steps/([\\w/.]+)\\)\n\n```(\\w+)\n(.*?)```\n")
	text := block.ReplaceAllStringFunc(string(old), func(found string) string {
		m := block.FindStringSubmatch(found)
		code, err := os.ReadFile(filepath.Join("steps", m[1]))
		if err != nil {
			t.Error(err)
		}
		if n := bytes.Count(code, []byte("\n")); n >= 60 {
			t.Errorf("%s has %d lines, but steps have less than 60", m[1], n)
		}
		return strings.TrimSuffix(found, m[3]+"```\n") + string(code) + "```\n"
	})
	if steps, err := filepath.Glob("steps/*"); err != nil || len(steps) != shown {
		t.Errorf("%d of %d steps are in the tutorial, %v", shown, len(steps), err)
	}
	if *rewrite {
		if err := os.WriteFile(document, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if text != string(old) {
		t.Errorf("%s does not show the programs as they are: run go test ./examples/home -run TestTutorial -rewrite", document)
	}
}
