package judge

import (
	"regexp"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/cause"
	"github.com/myelin-mqtt/myelin/internal/core/event"
	"github.com/myelin-mqtt/myelin/internal/core/recent"
)

// series returns breaks of one kind that follow each other at once, the latest first. Each lasts for its age, of which
// the client is silent for the last seconds. sent may be shorter than ages.
func series(kind cause.Kind, keepAlive int, ages, silences []int, sent ...*event.LastSent) (all []recent.Ending) {
	end := 0
	for i, age := range ages {
		x := ending(kind, end, "192.0.2.1:1")
		x.Began = ago(end + age)
		x.Awake = time.Duration(age-silences[i%len(silences)]) * time.Second
		x.KeepAlive = time.Duration(keepAlive) * time.Second
		if i < len(sent) {
			x.LastSent = sent[i]
		}
		all = append(all, x)
		end += age + 1
	}
	return all
}

func TestPatterns(t *testing.T) {
	const s = time.Second
	large := &event.LastSent{Topic: "info", Size: 25000, Retain: true, Before: s}
	larger := &event.LastSent{Topic: "info", Size: 25010, Retain: true, Before: s}
	restart := &event.LastSent{Topic: "a\"\x1b", Size: 1, Retain: true, Before: 20 * s}
	live := &event.LastSent{Topic: "b", Size: 2, Several: true}
	quiet := &event.LastSent{Quiet: 60 * s}
	scattered := []int{100, 250, 170, 400}
	none := []int{0}
	for name, x := range map[string]struct {
		breaks []recent.Ending
		want   string // a regular expression; empty: no pattern
	}{
		"reboot timer":     {series(cause.Closed, 60, []int{600, 603, 598}, []int{37}), `^each time after being .* about 10 min .*timer`},
		"silent reboot":    {series(cause.TakenOver, 30, []int{620, 625, 618}, []int{20}), `connected for about 10 min`},
		"one other break":  {series(cause.Closed, 15, []int{100, 7, 100, 100}, none), `^3 of the last 4 times after being .* 100 s`},
		"two of one age":   {series(cause.Closed, 15, []int{100, 100, 300}, none), ``},
		"three among many": {series(cause.Closed, 15, []int{100, 100, 100, 300, 50, 200}, none), ``},
		"never pings":      {series(cause.KeepAlive, 60, []int{90, 90, 90}, []int{90}), ``},
		"pings once":       {series(cause.KeepAlive, 40, []int{107, 107, 107}, []int{60}), ``},
		"misses its pong":  {series(cause.Closed, 15, []int{30, 30, 30}, []int{0, 5}), `about 30 s, with a keep-alive of 15 s.*ping`},
		"two programs":     {series(cause.TakenOver, 15, []int{50, 50, 50}, none), ``},
		"thrown out":       {series(cause.ThrownOut, 15, []int{50, 50, 50}, none, live, live, live), ``},

		"proxy":          {series(cause.Closed, 300, scattered, []int{60, 61}), `^each time after .* sent nothing for about 6. s`},
		"proxy or timer": {series(cause.Closed, 300, []int{60, 60, 60}, []int{60}), `60 s, and after being connected .*proxy.*timer`},
		"proxy, and commands": {
			series(cause.Closed, 300, scattered, []int{70, 200, 120}, quiet, quiet, quiet), `^the last 3 times without traffic .* 60 s`,
		},

		"large message": {
			series(cause.Closed, 15, scattered, none, large, larger, large),
			`^the last 3 times after the broker sent the client "info" \(25,000 to 25,010 bytes, retained\) .*buffer`,
		},
		"retained command": {
			series(cause.TakenOver, 60, []int{20, 20, 20}, []int{19}, restart, restart, restart),
			`"a\\"\\x1b" \(1 byte, retained\) .*restart.*; or`,
		},
		"live message":        {series(cause.Closed, 15, scattered, none, live, live, live), `not retained, sent together with others`},
		"message long before": {series(cause.Closed, 15, scattered, none, restart, restart, restart), ``},
		"message twice":       {series(cause.Closed, 15, scattered, none, large, large), ``},
		"different messages":  {series(cause.Closed, 15, scattered, none, large, live, large, live), ``},
	} {
		got := patternOf(x.breaks).String()
		if (got == "") != (x.want == "") || !regexp.MustCompile(x.want).MatchString(got) {
			t.Errorf("%s: got %q, want %#q", name, got, x.want)
		}
	}
}
