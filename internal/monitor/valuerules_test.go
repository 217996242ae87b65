package monitor

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/internal/monitor/alert"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/test/inprocess"
)

// home is a broker and a monitor with rules, in virtual time. It is also the monitor's receiver.
type home struct {
	*testing.T
	*Service
	file       string
	dir        string
	node       inprocess.Node
	stopBroker func()
	stop       func()
	slowness   atomic.Int64 // how long it takes to identify a device

	mu    sync.Mutex
	texts []string
}

// inHome runs a test with a monitor's file that has these probes and further sections.
func inHome(t *testing.T, probes string, test func(*home)) {
	inprocess.Bubble(t, func(t *testing.T) {
		h := &home{T: t, dir: t.TempDir()}
		h.file = "defaults: {interval: 5m, target: 'tcp://127.0.0.1:1'}\n" +
			"notify: [{name: phone, ntfy: {url: 'http://127.0.0.1:1'}, group_by: [alertname], group_wait: 1m}]\nprobes:\n" + probes
		h.node, h.stopBroker = inprocess.Piped(t, broker.Options{SysInterval: -1})
		h.start()
		defer func() { h.stop() }()
		test(h)
	})
}

// config reads the file, and connects its probes and its receiver to the test.
func (h *home) config() *Config {
	host := &Host{Broker: Broker{Page: "https://home.example/"}}
	c, err := Read(filepath.Join(h.dir, "monitor.yaml"), []byte(h.file), Options{Host: host})
	if err != nil {
		h.Fatal(err)
	}
	o := compileOptions{Options: probe.Options{Net: &dial.Options{Dial: h.dial}}}
	o.rule.Identify = func(_ context.Context, m *probe.Match) (id, label string) {
		time.Sleep(time.Duration(h.slowness.Load()))
		return "zigbee:" + m.Device, ""
	}
	for _, e := range c.probes {
		if e.ready, e.tracker, err = o.compile(e.Check); err != nil {
			h.Fatal(err)
		}
		e.run = e.ready.Run
	}
	c.plan.Notifiers["phone"] = alert.Route{Way: (*phone)(h), Grouping: c.plan.Notifiers["phone"].Grouping}
	return c
}

func (h *home) start() {
	s, err := Open(h.config(), "test", quiet())
	if err != nil {
		h.Fatal(err)
	}
	h.Service = s
	stop := background.Start(context.Background(), func(ctx context.Context) { _ = s.Monitor.Run(ctx) })
	h.stop = func() {
		stop()
		if err := s.Close(); err != nil {
			h.Error(err)
		}
	}
	time.Sleep(time.Second)
}

func (h *home) dial(ctx context.Context, network, address string) (net.Conn, error) {
	h.mu.Lock()
	pipes := h.node.Pipes
	h.mu.Unlock()
	return pipes.Dial(ctx, network, address)
}

// crash restarts the monitor with its files as they are, without what it writes when it stops.
func (h *home) crash() {
	next := h.TempDir()
	if err := os.CopyFS(next, os.DirFS(h.dir)); err != nil {
		h.Fatal(err)
	}
	h.stop()
	h.dir = next
	h.start()
}

type phone home

func (*phone) MarshalJSON() ([]byte, error) { return []byte("{}"), nil }

func (p *phone) Send(_ context.Context, ms []alert.Message) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.texts = append(p.texts, alert.Body(ms))
	return nil
}

func (h *home) publish(topic, payload string) {
	if err := h.node.Publish(h.Context(), broker.Message{Topic: topic, Payload: []byte(payload)}); err != nil {
		h.Fatal(err)
	}
	inprocess.Settle()
}

// expect waits, and then checks the first lines of the notifications that have come. It returns their texts.
func (h *home) expect(wait time.Duration, want ...string) string {
	h.Helper()
	time.Sleep(wait)
	h.mu.Lock()
	defer h.mu.Unlock()
	all := strings.Join(h.texts, "\n\n")
	if !slices.EqualFunc(h.texts, want, strings.HasPrefix) {
		h.Fatalf("got the notifications\n%s\nwant %q", all, want)
	}
	h.texts = nil
	return all
}

const detectors = "  - {name: detectors, kind: value, subscribe: 'z/#', field: '*', is: alarm}\n"

func TestShortLeakRaisesAnAlert(t *testing.T) {
	inHome(t, detectors+"alerts: [{name: down, when: failed(5) >= 3, for: 5m}]", func(h *home) {
		if r := h.Monitor.Rules()[0]; r.Status != RuleUnseen {
			h.Errorf("got %+v, want no value seen yet", r)
		}
		h.publish("z/cellar", `{"water_leak":true}`)
		time.Sleep(5 * time.Second)
		h.publish("z/cellar", `{"water_leak":false}`)
		text := h.expect(24*time.Second, "CRITICAL: cellar: Leak ")
		const end = " UTC\ncellar: water_leak has been true\nsee: https://home.example/#/device?name=zigbee%3Acellar"
		if !strings.HasSuffix(text, end) || strings.Count(text, "\n") != 3 {
			h.Errorf("got the text\n%s\nwant the value, the time and a link", text)
		}
		h.expect(6*time.Minute, "RESOLVED: cellar: water_leak is false, after 5s")
	})
}

func TestDeviceThatJoinsIsNotDelayed(t *testing.T) {
	inHome(t, detectors, func(h *home) {
		h.publish("z/cellar", `{"water_leak":true}`)
		h.expect(30*time.Second, "CRITICAL: cellar: Leak detected")
		for range 3 {
			h.publish("z/attic", `{"smoke":true}`)
			h.expect(30*time.Second, "CRITICAL, CHANGED: 2 devices: attic: Smoke detected; cellar: Leak detected")
			h.publish("z/attic", `{"smoke":false}`)
			h.expect(2*time.Minute, "CRITICAL, CHANGED: cellar: Leak detected")
		}
	})
}

func TestNewerLeaksDoNotHideSmoke(t *testing.T) {
	inHome(t, detectors, func(h *home) {
		h.publish("z/attic", `{"smoke":true}`)
		time.Sleep(time.Second)
		for i := range 150 {
			leak := broker.Message{Topic: fmt.Sprint("z/room", i), Payload: []byte(`{"water_leak":true}`)}
			if err := h.node.Publish(h.Context(), leak); err != nil {
				h.Fatal(err)
			}
		}
		text := h.expect(30*time.Second, "CRITICAL: 151 devices")
		if !strings.Contains(text, "\nattic: smoke is true") || strings.Count(text, "\nroom") != 100 {
			h.Errorf("got the text\n%s\nwant the smoke and 100 leaks", text)
		}
	})
}

func TestFlappingValueRaisesOneAlert(t *testing.T) {
	inHome(t, "  - {name: warm, kind: value, subscribe: tele/+/SENSOR, field: DS18B20.Temperature, above: -15}\n", func(h *home) {
		for _, degrees := range []string{"-14.9", "-15.1", "-14.8", "-15.0", "-15.2", "-14.9", "-17.8"} {
			h.publish("tele/freezer/SENSOR", `{"DS18B20":{"Temperature":`+degrees+`},"TempUnit":"C"}`)
			time.Sleep(5 * time.Minute)
		}
		h.expect(12*time.Minute,
			"CRITICAL: freezer: Temperature is -14.9 °C, above -15", "RESOLVED: freezer: Temperature is -17.8 °C, after 30m")
	})
}

func TestRestartNeitherResolvesNorRepeats(t *testing.T) {
	inHome(t, detectors+"alerts: [{name: down, when: 'false'}]", func(h *home) {
		h.publish("z/cellar", `{"water_leak":true}`)
		h.expect(30*time.Second, "CRITICAL: cellar")
		h.stop()
		time.Sleep(10 * time.Second)
		h.start()
		h.expect(2 * time.Minute)
		h.crash()
		h.expect(2 * time.Minute)

		h.stopBroker()
		h.expect(2 * time.Minute)
		node, _ := inprocess.Piped(h.T, broker.Options{SysInterval: -1})
		h.mu.Lock()
		h.node = node
		h.mu.Unlock()
		h.expect(2 * time.Minute)

		h.publish("z/cellar", `{"water_leak":false}`)
		h.expect(3*time.Minute, "RESOLVED: cellar")
		h.crash()
		h.expect(2 * time.Minute)
	})
}

func TestCrashAfterAFullDiskResolvesNothing(t *testing.T) {
	inHome(t, detectors, func(h *home) {
		h.publish("z/attic", `{"smoke":false}`)
		h.expect(30 * time.Second)
		file := h.Monitor.deviceFile("detectors").Name
		if err := errors.Join(os.Remove(file), os.Mkdir(file, 0o700)); err != nil { // each write fails at its end
			h.Fatal(err)
		}
		h.publish("z/attic", `{"smoke":true}`)
		h.expect(30*time.Second, "CRITICAL: attic")
		if err := os.Remove(file); err != nil {
			h.Fatal(err)
		}
		h.expect(6 * time.Second)
		h.crash()
		h.expect(6 * time.Minute)
	})
}

func TestSlowListOfDevicesDoesNotHoldBackAnAlert(t *testing.T) {
	inHome(t, "- {name: cold, kind: value, subscribe: c/+, above: -15}", func(h *home) {
		h.slowness.Store(int64(4 * time.Second))
		for i := range probe.MaxListed {
			h.publish(fmt.Sprint("c/f", i), "-4")
		}
		h.expect(30*time.Second, "CRITICAL: 20 devices: ")
	})
}

func TestRestartKeepsBufferedReadings(t *testing.T) {
	inHome(t, "- {name: cold, kind: value, subscribe: c/+, field: [t], above: -15, for: 10m, time: payload.at}", func(h *home) {
		h.publish("c/f", fmt.Sprintf(`{"t":-4,"at":%q}`, time.Now().Add(-time.Hour).Format(time.RFC3339)))
		h.publish("c/f", fmt.Sprintf(`{"t":-19,"at":%q}`, time.Now().Add(-30*time.Minute).Format(time.RFC3339)))
		h.stop()
		h.start()
		h.expect(30*time.Second, "CRITICAL: f: t has been -4, above -15, from ")
	})
}

func TestRuleThatIsAddedAgainHasNoOldMatches(t *testing.T) {
	const other = "  - {name: other, kind: value, subscribe: other, is: 1}\n"
	inHome(t, other+detectors, func(h *home) {
		h.publish("z/cellar", `{"water_leak":true}`)
		h.expect(30*time.Second, "CRITICAL: cellar")
		whole := h.file
		h.file = strings.TrimSuffix(whole, detectors)
		h.SetConfig(h.config())
		h.expect(6*time.Minute, "REMOVED")
		h.publish("z/cellar", `{"water_leak":false}`)
		h.file = whole
		h.SetConfig(h.config())
		h.expect(2 * time.Minute)
	})
}

func TestSilenceMutesARule(t *testing.T) {
	inHome(t, detectors, func(h *home) {
		silence := alert.Silence{Alerts: []string{"value"}, Probes: []string{"detectors"}, Until: time.Now().Add(2 * time.Minute)}
		if _, err := h.Alerts.Silence(silence); err != nil {
			h.Fatal(err)
		}
		h.publish("z/cellar", `{"water_leak":true}`)
		h.expect(110 * time.Second)
		h.expect(40*time.Second, "CRITICAL: cellar")
	})
}

func TestAbsenceGrowsThroughCrashes(t *testing.T) {
	for name, c := range map[string]struct{ probe, want string }{
		"silence":     {"kind: silence, interval: 10s, silent: 1m", "CRITICAL: mute (down)"},
		"not updated": {"kind: value, field: t, silent: 1m", "CRITICAL: freezer: no t has come for 1 min"},
		"for":         {"kind: value, field: t, above: 0, for: 1m", "CRITICAL: freezer: t is 5, above 0"},
	} {
		t.Run(name, func(t *testing.T) {
			inHome(t, "  - {name: mute, subscribe: home/+, "+c.probe+"}\n", func(h *home) {
				time.Sleep(10 * time.Second)
				h.publish("home/freezer", `{"t":5}`)
				for range 10 {
					time.Sleep(23 * time.Second)
					h.crash()
				}
				h.mu.Lock()
				defer h.mu.Unlock()
				if len(h.texts) == 0 || !strings.HasPrefix(h.texts[0], c.want) {
					h.Errorf("got %q, want %s", h.texts, c.want)
				}
			})
		})
	}
}

func TestWrongRulesAreRefused(t *testing.T) {
	for settings, want := range map[string]string{
		"kind: value, above: 1":                                 "requires the topic",
		"kind: value, subscribe: a":                             "requires above, below, is or silent",
		"kind: value, subscribe: a, above: 1, is: on":           "cannot be combined with above or below",
		"kind: value, subscribe: a, above: 1, silent: 1m":       "cannot be combined with above, below or is",
		"kind: value, subscribe: a, silent: 1m, for: 1m":        "cannot be combined with silent",
		"kind: value, subscribe: a, above: 2, below: 8":         "every value is above 2 or below 8",
		"kind: value, subscribe: a, above: .nan":                "must be a finite number",
		"kind: value, subscribe: a, is: 1, for: -1s":            "-1s",
		"kind: value, subscribe: a, is: 1, severity: high":      "unknown severity",
		"kind: value, subscribe: a, is: 1, interval: 1m":        "runs at least every 10s",
		"kind: value, subscribe: a, is: 1, field: '*'":          "requires `is: alarm`",
		"kind: value, subscribe: a, is: 1, field: 'DS*'":        "does not support wildcards",
		"kind: value, subscribe: a, is: 1, publish: b":          "does not apply to the kind value",
		"kind: silence, subscribe: a, silent: 1m, field: Power": "requires the kind value",
	} {
		_, err := Read("m.yaml", []byte("probes: [{name: a, target: 'mqtt://localhost', "+settings+"}]"), Options{})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", settings, err, want)
		}
	}
}

func (h *home) retain(topic, payload string) {
	if err := h.node.Publish(h.Context(), broker.Message{Topic: topic, Payload: []byte(payload), Retain: true}); err != nil {
		h.Fatal(err)
	}
	inprocess.Settle()
}

func TestOnlyAChangedCopyIsNews(t *testing.T) {
	inHome(t, "  - {name: warm, kind: value, subscribe: fridges/+, above: 8, for: 15s}\n", func(h *home) {
		h.retain("fridges/a", "30")
		h.publish("fridges/a", "3")
		h.retain("fridges/b", "30")
		h.retain("fridges/b", "3")
		for range 2 {
			h.expect(2 * time.Minute)
			h.crash()
		}
		h.expect(2 * time.Minute)
		h.stop()
		h.retain("fridges/b", "30")
		h.start()
		h.expect(2*time.Minute, "CRITICAL: b: b is 30")
		h.retain("fridges/a", "30")
		h.expect(2*time.Minute, "CRITICAL, CHANGED: 2 devices")
	})
}

func TestAnUnreadableValueIsNamed(t *testing.T) {
	inHome(t, "  - {name: warm, kind: value, subscribe: fridges/+, field: 't[1]', above: 8}\n", func(h *home) {
		for _, c := range [][2]string{{"12,5", RuleFailing}, {"3", RuleOK}, {"12.5 °C", RuleFailing}} {
			h.publish("fridges/a", `{"t": [0, "`+c[0]+`"]}`)
			time.Sleep(2 * RuleInterval)
			if r := h.Monitor.Rules()[0]; r.Status != c[1] || strings.Contains(r.Problem, c[0]) != (c[1] == RuleFailing) {
				h.Errorf("%s: got %+v, want the status %s", c[0], r, c[1])
			}
		}
		h.expect(30*time.Second, "CRITICAL: warm (down)")
		h.publish("fridges/b", `{"t": [0, 9]}`)
		h.expect(30*time.Second, "CRITICAL: b: t.1 is 9")
	})
}
