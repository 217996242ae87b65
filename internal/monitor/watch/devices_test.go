package watch

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/track"
)

// heard records a message from each device at a given time.
func heard(p *Watcher, at time.Time, names ...string) {
	p.Lock()
	defer p.Unlock()
	for _, name := range names {
		p.noteMessage(name, at, false)
	}
}

func known(p *Watcher) []string { return slices.Sorted(maps.Keys(p.All)) }

// restart returns a new probe that has loaded the state of the old one.
func restart(t *testing.T, old *Watcher, c probe.Check) *Watcher {
	t.Helper()
	var b bytes.Buffer
	if err := old.WriteDevices(&b); err != nil {
		t.Fatal(err)
	}
	p := compile(t, c)
	if err := p.ReadDevices(&b); err != nil {
		t.Fatal(err)
	}
	return p
}

// TestDevicesSurviveARestart checks that the monitor's downtime does not count as silence, and that the return of a
// reported device is noticed.
func TestDevicesSurviveARestart(t *testing.T) {
	c := probe.Check{Name: "home", Kind: "silence", Target: "mqtt://localhost", Subscribe: "home/+/state", Silent: time.Minute}
	before := compile(t, c)
	begin := time.Now().Add(-3 * time.Hour)
	before.Begin(begin, c.Subscribe, nil)
	heard(before, begin, "heater", "lamp")
	heard(before, begin.Add(50*time.Second), "lamp")
	heard(before, begin.Add(90*time.Second), "lamp")
	end := begin.Add(100 * time.Second)
	if err := before.checkSilence(newResult(), before.Subscribe, end); err == nil {
		t.Fatal("the heater is not reported")
	}
	before.End(end)

	p := restart(t, before, c)
	again := time.Now()
	p.Begin(again, c.Subscribe, nil)
	r := newResult()
	err := p.checkSilence(r, p.Subscribe, again.Add(time.Second))
	if err == nil || err.Error() != "1 of 2 devices silent for more than 1m0s: heater" || r.Message != "" {
		t.Errorf("after the restart: %v, %q", err, r.Message)
	}
	heard(p, again.Add(2*time.Second), "heater")
	r = newResult()
	if err := p.checkSilence(r, p.Subscribe, again.Add(3*time.Second)); err != nil ||
		!strings.HasPrefix(r.Message, "heard again: heater after 3h0m") {
		t.Errorf("after the heater spoke: %v, %q", err, r.Message)
	}
	// The lamp published every 40 to 50 s. It was silent for 10 s before the restart, and gets that time again.
	heard(p, again.Add(100*time.Second), "heater")
	if err := p.checkSilence(newResult(), p.Subscribe, again.Add(90*time.Second)); err != nil {
		t.Errorf("after a minute and a half: %v", err)
	}
	if err := p.checkSilence(newResult(), p.Subscribe, again.Add(101*time.Second)); err == nil ||
		!strings.Contains(err.Error(), ": lamp") {
		t.Errorf("the lamp is dead, and the run says %v", err)
	}
}

// TestNamedDevice: one that was never heard stays reported after a restart, until the configuration does not name it
// any more.
func TestNamedDevice(t *testing.T) {
	c := probe.Check{
		Name: "home", Kind: "silence", Target: "mqtt://localhost", Subscribe: "home/+", Silent: time.Minute, Devices: []string{"boiler"},
	}
	old := compile(t, c)
	now := time.Now()
	old.Begin(now.Add(-2*time.Minute), c.Subscribe, c.Devices)
	p := restart(t, old, c)
	p.Begin(now, c.Subscribe, c.Devices)
	err := p.checkSilence(newResult(), p.Subscribe, now)
	if err == nil || !strings.Contains(err.Error(), "1 of 1 devices silent") {
		t.Errorf("after the restart: %v", err)
	}
	p = restart(t, old, c)
	p.Begin(now, c.Subscribe, nil)
	if len(known(p)) > 0 {
		t.Errorf("without the name it knows %v", known(p))
	}
}

// TestOtherFilter: a probe keeps the devices that its new filter matches.
func TestOtherFilter(t *testing.T) {
	c := probe.Check{Name: "home", Kind: "silence", Target: "mqtt://localhost", Subscribe: "home/+/+", Silent: time.Minute}
	old := compile(t, c)
	old.Begin(time.Now(), c.Subscribe, nil)
	heard(old, time.Now(), "heater/state", "lamp/state", "lamp/power")
	for filter, want := range map[string]string{
		"home/+/+": "heater/state lamp/power lamp/state", "home/+/state": "heater lamp",
		"home/lamp/#": "power state", "$share/a/+/lamp/power": "home", "garden/#": "",
		"home/#/state": "heater lamp", "#/power": "home/lamp", "home/lamp/#/state": "",
	} {
		c.Subscribe = filter
		taken := compile(t, c)
		taken.TakeDevices(old)
		for how, p := range map[string]*Watcher{"restarted": restart(t, old, c), "reloaded": taken} {
			p.Begin(time.Now(), filter, nil)
			if got := strings.Join(known(p), " "); got != want {
				t.Errorf("%s with %s: it knows %q, want %q", how, filter, got, want)
			}
		}
	}
	c.Kind = "online"
	if p := restart(t, old, c); len(known(p)) > 0 {
		t.Errorf("a probe of another kind knows %v", known(p))
	}
}

// TestDamagedDevices checks that the devices before the damage are loaded, and that a file in another format is an
// error.
func TestDamagedDevices(t *testing.T) {
	c := probe.Check{Name: "home", Kind: "silence", Target: "mqtt://localhost", Subscribe: "home/+", Silent: time.Minute}
	old := compile(t, c)
	old.Begin(time.Now(), c.Subscribe, nil)
	heard(old, time.Now(), "a", "b", "c")
	var b bytes.Buffer
	if err := old.WriteDevices(&b); err != nil {
		t.Fatal(err)
	}
	lines := strings.SplitAfter(b.String(), "\n")
	for text, want := range map[string]int{
		"": 0, "{": 0, "nonsense": 0, `{"version":2}`: 0, lines[0]: 0, lines[0] + lines[1] + lines[2]: 2,
		lines[0] + lines[1] + "\x00\x00": 1,
		lines[0] + `{"name":"x","heard":-5,"listened":99999999999999999,"gaps":[1,2,3,4,5,6,7,8,9]}`: 1,
	} {
		p := compile(t, c)
		if err := p.ReadDevices(strings.NewReader(text)); err == nil || len(known(p)) != want {
			t.Errorf("%q: %v, and it knows %v", text, err, known(p))
		}
	}
}

func sensorName(i int) string { return fmt.Sprintf("sensor-%012d", i) }

// probeWithSensors returns a probe for silence that has heard n devices at one time.
func probeWithSensors(t *testing.T, n int, at time.Time) *Watcher {
	t.Helper()
	p := compile(t, probe.Check{Name: "home", Kind: "silence", Target: "mqtt://localhost", Subscribe: "home/+/state", Silent: time.Minute})
	p.Begin(at, p.Subscribe, nil)
	for i := range n {
		heard(p, at, track.DeviceName(p.Subscribe, "home/"+sensorName(i)+"/state"))
	}
	p.Changes.Joined = nil
	return p
}

func TestMemoryOfADevice(t *testing.T) {
	const mostBytes = 250
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	p := probeWithSensors(t, track.MaxDevices, time.Now())
	runtime.GC()
	runtime.ReadMemStats(&after)
	runtime.KeepAlive(p)
	if each := (after.HeapAlloc - before.HeapAlloc) / track.MaxDevices; each > mostBytes {
		t.Errorf("a device takes %d bytes, want at most %d", each, mostBytes)
	}
}

func TestPagesOfDevices(t *testing.T) {
	const devices, pageSize = 1000, 150
	p := probeWithSensors(t, devices, time.Now())
	all := func(*track.DeviceState) bool { return true }
	last := ""
	for want := range slices.Chunk(known(p), pageSize) {
		var got []string
		for _, d := range p.ListDevices(last, pageSize, all) {
			got = append(got, d.Device)
		}
		if !slices.Equal(got, want) {
			t.Fatalf("after %q: got %v, want %v", last, got, want)
		}
		last = got[len(got)-1]
	}
	if rest := p.ListDevices(last, pageSize, all); len(rest) > 0 {
		t.Errorf("%d devices follow the last one", len(rest))
	}
}

// TestTooManyDevices checks that a full table fails the probe, until devices that are gone make room.
func TestTooManyDevices(t *testing.T) {
	begin := time.Now()
	p := probeWithSensors(t, track.MaxDevices, begin)
	heard(p, begin, "one more")
	for range 2 { // the failure stands, although the device has not tried again
		err := p.checkSilence(newResult(), p.Subscribe, begin)
		if err == nil || !strings.HasPrefix(err.Error(), "more than 100000 devices") {
			t.Errorf("got %v, want a failure for more than 100000 devices", err)
		}
	}
	p.ForgetAfter = 10 * time.Minute
	later := begin.Add(p.ForgetAfter + time.Minute)
	for i, name := range []string{sensorName(0), "one more"} {
		heard(p, later, name)
		r := newResult()
		if err := p.checkSilence(r, p.Subscribe, later); err != nil || int(r.Values["devices"]) != i+1 {
			t.Errorf("after %s: got %v and %+v, want no failure and %d devices", name, err, r, i+1)
		}
	}
	if len(p.All) != track.MaxDevices {
		t.Errorf("the table has %d devices, want %d", len(p.All), track.MaxDevices)
	}
}

// TestRemovedDeviceIsNamed: a device that was silent for so long that it no longer counted is reported again when the
// configuration lists it.
func TestRemovedDeviceIsNamed(t *testing.T) {
	c := probe.Check{Name: "home", Kind: "silence", Target: "mqtt://localhost", Subscribe: "home/+/state", Silent: time.Minute}
	before := compile(t, c)
	before.ForgetAfter = 10 * time.Minute
	now := time.Now()
	begin := now.Add(-20 * time.Minute)
	before.Begin(begin, c.Subscribe, nil)
	heard(before, begin, "heater")
	heard(before, now, "lamp")
	r := newResult()
	if err := before.checkSilence(r, before.Subscribe, now); err != nil || r.Message != "new: heater, lamp; gone: heater" {
		t.Fatalf("%v, %q", err, r.Message)
	}

	c.Devices = []string{"heater"}
	p := compile(t, c)
	p.TakeDevices(before)
	p.Begin(now, c.Subscribe, c.Devices)
	if err := p.checkSilence(newResult(), p.Subscribe, now.Add(2*time.Minute)); err == nil ||
		!strings.HasSuffix(err.Error(), ": heater, lamp") {
		t.Errorf("the run says %v", err)
	}
}

// TestDeadDevice checks that a dead device is reported for years, until an operator or forget_after removes it. Its
// retained message does not add it again after a restart, but its return does.
func TestDeadDevice(t *testing.T) {
	const year = 365 * 24 * time.Hour
	for _, kind := range []string{"silence", "online"} {
		for _, forgetAfter := range []time.Duration{0, 2 * year} {
			c := probe.Check{
				Kind: kind, Target: "mqtt://localhost", Subscribe: "home/+", Silent: time.Minute, Devices: []string{"lamp"},
				ForgetAfter: forgetAfter,
			}
			p := compile(t, c)
			now := time.Now()
			say := func(name, state string, retained bool) {
				if kind == "online" {
					p.hearState(name, state, now, retained)
				} else {
					p.noteMessage(name, now, retained)
				}
			}
			expect := func(when string, later time.Duration, devices int, missing ...string) {
				t.Helper()
				now = now.Add(later)
				say("lamp", "online", false)
				r := newResult()
				roll := map[string]func(*probe.Result, string, time.Time) error{"silence": p.checkSilence, "online": p.checkStates}[kind]
				err := roll(r, p.Subscribe, now)
				if (err != nil) != (missing != nil) || !slices.Equal(r.Silent, missing) || int(r.Values["devices"]) != devices {
					t.Errorf("%s, forget_after %v, %s: %v of %d devices, want %v of %d",
						kind, forgetAfter, when, err, int(r.Values["devices"]), missing, devices)
				}
			}
			reconnect := func() {
				p.End(now)
				p = restart(t, p, c)
				p.Begin(now, c.Subscribe, c.Devices)
			}
			p.Begin(now, c.Subscribe, c.Devices)
			say("freezer", "offline", false)
			reconnect()
			expect("after a year", year, 2, "freezer")
			if forgetAfter == 0 {
				if err := p.Forget("freezer"); err != nil {
					t.Error(err)
				}
			}
			say("freezer", "offline", true)
			expect("forgotten", 2*year, 1)
			expect("much later", year, 1)
			reconnect()
			say("freezer", "offline", true)
			expect("after a restart", time.Hour, 1)
			say("freezer", "online", false)
			expect("returned", 0, 2)
			for name, want := range map[string]error{"lamp": track.ErrListedDevice, "toaster": track.ErrNoDevice} {
				if err := p.Forget(name); !errors.Is(err, want) {
					t.Errorf("forget %s: %v, want %v", name, err, want)
				}
			}
		}
	}
}

// listening returns a probe with a limit of a minute, and a function that returns the error of a run as text.
func listening(t *testing.T, kind, file string) (p *Watcher, run func() string) {
	t.Helper()
	p = compile(t, probe.Check{Name: "home", Kind: kind, Target: "mqtt://localhost", Subscribe: "home/+", Silent: time.Minute})
	if file != "" {
		if err := p.ReadDevices(strings.NewReader(file)); err != nil {
			t.Fatal(err)
		}
	}
	p.Begin(time.Now(), p.Subscribe, nil)
	return p, func() string {
		if kind == "online" {
			return fmt.Sprint(p.checkStates(newResult(), p.Subscribe, time.Now()))
		}
		return fmt.Sprint(p.checkSilence(newResult(), p.Subscribe, time.Now()))
	}
}

// A crash after any run leaves the same verdict, and only a run that changes something writes.
func TestDevicesSurviveACrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var file strings.Builder
		p, run := listening(t, "silence", "")
		step := func(writes bool, speakers ...string) {
			t.Helper()
			time.Sleep(2 * time.Minute)
			heard(p, time.Now(), speakers...)
			want, _, _ := strings.Cut(run(), "; heard again")
			if got := p.DevicesChanged(); got != writes {
				t.Errorf("%v: got changes %v, want %v", speakers, got, writes)
			}
			if writes {
				_ = p.AppendDevices(&file) // a Builder does not fail
			}
			_, afterCrash := listening(t, "silence", file.String())
			if got := afterCrash(); got != want {
				t.Errorf("%v: got %q after a crash, want %q", speakers, got, want)
			}
		}
		step(true)
		step(true, "lamp", "freezer")
		step(false, "lamp", "freezer")
		step(true, "lamp")
		step(false, "lamp")
		step(true, "lamp", "freezer")
	})
}

func TestMaintenanceIsNoSilence(t *testing.T) {
	for _, kind := range []string{"silence", "online"} {
		synctest.Test(t, func(t *testing.T) {
			p, run := listening(t, kind, "")
			morning := time.Now().Add(8 * time.Hour)
			p.SetMaintenance(func(from, to time.Time) time.Duration { return max(0, min(to.Sub(from), morning.Sub(from))) })
			p.hearState("inverter", "offline", time.Now(), false)
			time.Sleep(8*time.Hour + 59*time.Second)
			if got := run(); got != "<nil>" {
				t.Errorf("%s: got %q within the limit, want no failure", kind, got)
			}
			time.Sleep(2 * time.Second)
			if got := run(); !strings.Contains(got, "inverter") {
				t.Errorf("%s: got %q after the limit, want the inverter", kind, got)
			}
		})
	}
}
