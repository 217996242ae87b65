package homes

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

const (
	day = 24 * time.Hour
	// step is the longest jump of the clock, and the period of devices that report regularly.
	step = 4 * time.Hour
)

// link is how a device reaches the broker.
type link string

const (
	plug     link = "plug"     // stays connected, with a will
	sleeper  link = "sleeper"  // connects for each report
	zigbee   link = "zigbee"   // behind zigbee2mqtt
	declared link = "declared" // behind a gateway that uses discovery
)

// class is what a device measures, by its name in discovery.
type class string

const (
	temperature class = "temperature"
	battery     class = "battery"
	smoke       class = "smoke"
	moisture    class = "moisture"
	door        class = "door"
)

// traits are what never changes about a device.
type traits struct {
	id                  string // its first name, with which each later name begins
	link                link
	class               class
	retained            bool
	retainedDeclaration bool
	availability        bool // its death is announced
	periodic            bool // otherwise it reports only changes
}

func (t traits) behindGateway() bool { return t.link == zigbee || t.link == declared }

type action string

const (
	report         action = "report"
	hazard         action = "hazard" // also an open door, a low battery or heat
	allClear       action = "clear"
	die            action = "die"
	comeBack       action = "return"
	repeatCache    action = "repeat the caches"
	redeclare      action = "redeclare"
	rename         action = "rename"
	remove         action = "remove"
	watch          action = "watch"
	watchHeat      action = "watch the temperature of"
	watchDetectors action = "watch all detectors"
	watchBatteries action = "watch all batteries"
	restart        action = "restart"
	crash          action = "crash"
	switchOff      action = "switch off"
	idle           action = "wait"
)

// An event that does not apply, such as a report of a dead device, does nothing. So any part of a story is a story.
type event struct {
	action   action
	device   string
	duration time.Duration // of a wait or an outage, or the limit of a watch
}

func (e event) String() string {
	text := strings.TrimSpace(string(e.action) + " " + e.device)
	if e.duration > 0 {
		text += fmt.Sprintf(" %dd%dh", e.duration/day, e.duration%day/time.Hour)
	}
	return text
}

type story struct {
	devices []traits
	events  []event
}

// generator writes the story of a seed.
type generator struct {
	story
	random *rand.Rand
}

// generate returns a story of the given length, in which busy days alternate with long waits.
func generate(seed uint64, length time.Duration) story {
	g := generator{random: rand.New(rand.NewPCG(seed, 0))}
	g.furnish()
	for length > 0 {
		length -= g.busyDays()
		waits := []time.Duration{30 * day, 31 * day, 37 * day, 42 * day, 90 * day}
		waits = slices.DeleteFunc(waits, func(d time.Duration) bool { return d > length })
		d := max(length, step)
		if len(waits) > 0 {
			d = pick(g.random, waits...) + pick(g.random, -step, step, day)
		}
		g.events = append(g.events, event{action: idle, duration: d}, event{action: pick(g.random, repeatCache, restart, crash)})
		length -= d
	}
	g.busyDays()
	return g.story
}

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

func (g *generator) oneIn(n int) bool { return g.random.IntN(n) == 0 }

// furnish chooses the devices, and the rules of the first day.
func (g *generator) furnish() {
	for _, l := range []link{plug, plug, sleeper} {
		g.addDevice(l, temperature)
	}
	for _, l := range []link{zigbee, declared} {
		for _, c := range []class{temperature, temperature, battery, smoke, moisture, door} {
			g.addDevice(l, c)
		}
	}
	for _, a := range []action{watchDetectors, watchBatteries} {
		if !g.oneIn(4) {
			g.events = append(g.events, event{action: a})
		}
	}
}

func (g *generator) addDevice(l link, c class) {
	t := traits{
		id: fmt.Sprintf("n%02d-%s-%s", len(g.devices), l, c), link: l, class: c,
		retained: g.oneIn(2), retainedDeclaration: !g.oneIn(3), periodic: c == temperature || g.oneIn(5),
	}
	t.availability = l == plug || (t.behindGateway() && !g.oneIn(3))
	g.devices = append(g.devices, t)
	if g.oneIn(2) {
		g.events = append(g.events, g.watch(t))
	}
}

func (g *generator) watch(t traits) event {
	limits := []time.Duration{15 * time.Hour, 25 * time.Hour, 7 * day, 35 * day}
	if t.availability {
		limits = append(limits, time.Hour, time.Hour, time.Hour)
	}
	return event{watch, t.id, pick(g.random, limits...)}
}

// busyDays adds some events, and returns how long they take.
func (g *generator) busyDays() (length time.Duration) {
	for range 14 {
		t := pick(g.random, g.devices...)
		e := event{action: pick(g.random,
			report, hazard, hazard, hazard, allClear, allClear, die, die, die, comeBack, comeBack, repeatCache, repeatCache, redeclare,
			rename, remove, watch, watchHeat, watchDetectors, watchBatteries, restart, crash, switchOff, idle, idle)}
		switch e.action {
		case report, hazard, redeclare, rename, remove:
			e.device = t.id
		case die:
			e.device = g.victimOf(watch, t.id)
		case allClear:
			e.device = g.victimOf(hazard, t.id)
		case comeBack:
			e.device = g.victimOf(die, t.id)
		case watchHeat:
			for t.class != temperature {
				t = pick(g.random, g.devices...)
			}
			e.device = t.id
		case watch:
			e = g.watch(t)
		case switchOff, idle:
			e.duration = pick(g.random, step, step, day-step, day+step)
			length += e.duration
		}
		g.events = append(g.events, e)
	}
	return length
}

// victimOf picks a device to which the action has happened, or the other one.
func (g *generator) victimOf(a action, other string) string {
	ids := []string{other}
	for _, e := range g.events {
		if e.action == a {
			ids = append(ids, e.device)
		}
	}
	return pick(g.random, ids...)
}

// shrink drops as many events as it can while the story still fails.
func (s story) shrink(fails func(story) bool) story {
	for n := max(len(s.events)/2, 1); n > 0; n /= 2 {
		for end := len(s.events); end > 0; end -= n {
			shorter := story{s.devices, slices.Concat(s.events[:max(end-n, 0)], s.events[end:])}
			if fails(shorter) {
				s = shorter
			}
		}
	}
	return s
}
