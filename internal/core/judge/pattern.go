package judge

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/core/cause"
	"github.com/myelin-mqtt/myelin/internal/core/event"
	"github.com/myelin-mqtt/myelin/internal/core/recent"
)

// This file finds what the ends of a client's connections have in common: the message before them, the age of the
// connection, or its idle time.

const (
	comparedEnds = 20 // only the latest ends are compared
	fewestAlike  = 3  // two ends are often alike by chance

	reactionTime = 5 * time.Second  // a message that came earlier before an end is not its cause
	shortestAge  = 5 * time.Second  // all very short connections are of about one age
	shortestIdle = 10 * time.Second // likewise
	// Two programs with one client identifier replace each other at a steady pace, but within this time.
	longestReconnect = 3 * time.Minute
)

// patternOf describes what most of a client's broken connections have in common. Seen continues the sentence "the
// connection dropped 5 times, ". The result is zero if they have nothing in common. breaks has the latest first.
func patternOf(breaks []recent.Ending) cause.Words {
	if words, ok := sameMessage(breaks); ok {
		return words
	}
	age, sameAge := findAlike(breaks, ageOf, isAboutEqual)
	idle, sameIdle := findAlike(breaks, silenceOf, isAboutEqual)
	idleWords := "after the client had sent nothing for "
	if !sameIdle {
		idle, sameIdle = findAlike(breaks, idleTimeOf, isAboutEqual)
		idleWords = "without traffic in either direction for "
	}
	const (
		timer   = "a timer or watchdog restarts the client, or a router or proxy limits the connection lifetime"
		timeout = "a router or proxy closes idle connections; set the client's keep-alive below that time"
	)
	switch {
	case sameAge && followsKeepAlive(median(age.values), breaks[0].KeepAlive):
		return cause.Words{
			Seen: fmt.Sprintf("%s after being connected for %s, with a keep-alive of %.0f s",
				age.often, about(age.values), breaks[0].KeepAlive.Seconds()),
			Usually: "the client times out waiting for the ping response because it reads messages too slowly or is blocked; " +
				"or a proxy does not forward the ping",
		}
	case sameAge && sameIdle && median(age.values) < 2*median(idle.values): // it has never survived so long a silence
		return cause.Words{Seen: idle.often + " " + idleWords + about(idle.values) + ", and after being connected for " + about(age.values),
			Usually: timeout + "; or a timer restarts the client"}
	case sameAge: // with regular pings, the same age brings the same idle time
		return cause.Words{Seen: age.often + " after being connected for " + about(age.values), Usually: timer}
	case sameIdle:
		return cause.Words{Seen: idle.often + " " + idleWords + about(idle.values), Usually: timeout}
	}
	return cause.Words{}
}

// dominantCause describes the cause of most breaks, like patternOf. It returns zero if the last break had that cause.
func dominantCause(breaks []recent.Ending) cause.Words {
	counts := map[cause.Kind]int{}
	for _, x := range breaks {
		counts[x.Cause.Kind]++
	}
	i := slices.IndexFunc(breaks, func(x recent.Ending) bool { return 2*counts[x.Cause.Kind] > len(breaks) })
	if i <= 0 {
		return cause.Words{}
	}
	words := breaks[i].Cause.Words()
	words.Seen = fmt.Sprintf("%d times with the same cause: %s", counts[breaks[i].Cause.Kind], words.Seen)
	return words
}

// sameMessage describes the message after which most connections ended, if there is one.
func sameMessage(breaks []recent.Ending) (_ cause.Words, ok bool) {
	found, ok := findAlike(breaks, messageOf, func(a, b *event.LastSent) bool { return a.Topic == b.Topic && a.Retain == b.Retain })
	if !ok {
		return cause.Words{}, false
	}
	bySize := func(a, b *event.LastSent) int { return cmp.Compare(a.Size, b.Size) }
	smallest := slices.MinFunc(found.values, bySize).Size
	largest := slices.MaxFunc(found.values, bySize).Size
	size := phrase.Grouped(phrase.Count(largest, "byte"))
	if smallest < largest {
		size = phrase.Grouped(strconv.Itoa(smallest)) + " to " + size
	}
	last := found.values[0]
	flag := "not retained"
	guess := "that message causes the client to restart or fail"
	if last.Retain {
		flag = "retained"
		guess = "that message is a command, such as a restart, that is redelivered on every subscribe; clear the retained message"
	}
	if smallest >= event.LargeMessage {
		guess = "that message is too large for the client's buffer or memory"
	}
	if last.Several {
		flag += ", sent together with others"
	}
	if end := breaks[0].Cause; isNoticedLate(end.Kind) { // it may have fallen silent long after the message
		guess += "; or " + end.Words().Usually
	}
	seen := fmt.Sprintf("%s after the broker sent the client %q (%s, %s)", found.often, phrase.Shorten(last.Topic, 100), size, flag)
	return cause.Words{Seen: seen, Usually: guess}, true
}

// evidence says what an ending contributes to the search for a pattern.
type evidence uint8

const (
	unknown evidence = iota // the broker has not recorded the property
	against                 // the ending cannot be part of such a pattern
	present
)

// alike is a property that most endings share.
type alike[T any] struct {
	values []T    // the latest first
	often  string // such as "each time"
}

// findAlike finds the largest group of endings with the same property. ok is false unless the group has at least
// fewestAlike endings, and three quarters of those for which the property is known.
func findAlike[T any](breaks []recent.Ending, property func(*recent.Ending) (T, evidence), same func(a, b T) bool) (
	found alike[T], ok bool) {
	var values []T
	var places []int // in breaks
	known := 0
	for i := range min(len(breaks), comparedEnds) {
		value, e := property(&breaks[i])
		if e != unknown {
			known++
		}
		if e == present {
			values = append(values, value)
			places = append(places, i)
		}
	}
	among := 0 // the group lies within this many latest endings
	for _, model := range values {
		var group []T
		oldest := 0
		for i, value := range values {
			if same(model, value) {
				group = append(group, value)
				oldest = places[i]
			}
		}
		if len(group) > len(found.values) {
			found.values = group
			among = oldest + 1
		}
	}
	n := len(found.values)
	switch n {
	case len(breaks):
		found.often = "each time"
	case among:
		found.often = fmt.Sprintf("the last %d times", n)
	default:
		found.often = fmt.Sprintf("%d of the last %d times", n, among)
	}
	return found, n >= fewestAlike && 4*n >= 3*known
}

// isNoticedLate reports whether a connection that ends in this way may have been dead since its last input.
func isNoticedLate(k cause.Kind) bool { return k.Vanished() && k != cause.Closed }

// messageOf returns the message that the client got shortly before it left.
func messageOf(x *recent.Ending) (*event.LastSent, evidence) {
	if x.LastSent == nil {
		return nil, unknown
	}
	within := reactionTime
	if isNoticedLate(x.Cause.Kind) && !x.Began.IsZero() {
		within += x.Silence()
	}
	if x.LastSent.Topic == "" || x.LastSent.Before > within || x.Cause.Kind == cause.ThrownOut {
		return nil, against
	}
	return x.LastSent, present
}

// ageOf returns how long a connection lasted, unless a rival explains that time.
func ageOf(x *recent.Ending) (time.Duration, evidence) {
	if x.Began.IsZero() {
		return 0, unknown
	}
	age := x.At.Sub(x.Began)
	usable := x.Cause.Kind == cause.Closed || x.Cause.Kind == cause.CutPublish
	if isNoticedLate(x.Cause.Kind) {
		age = x.Awake
		byRival := x.Cause.Kind == cause.TakenOver && age < longestReconnect
		usable = age >= 3*x.Silence() && !byRival // it died at some time within its silence
	}
	if !usable || age < shortestAge {
		return 0, against
	}
	return age, present
}

// followsKeepAlive reports whether a connection has lasted one to two keep alives. Libraries give up after that time
// without an answer, and so do proxies that know MQTT.
func followsKeepAlive(age, keepAlive time.Duration) bool {
	return isAboutEqual(age, keepAlive) || isAboutEqual(age, keepAlive*3/2) || isAboutEqual(age, 2*keepAlive)
}

// silenceOf returns how long the client had sent nothing when its connection was closed. Before a timeout of the
// broker, that time only repeats the keep alive.
func silenceOf(x *recent.Ending) (time.Duration, evidence) {
	switch {
	case x.Began.IsZero():
		return 0, unknown
	case x.Cause.Kind != cause.Closed || x.Silence() < shortestIdle:
		return 0, against
	}
	return x.Silence(), present
}

// idleTimeOf is like silenceOf, but also counts the messages to the client, as proxies do.
func idleTimeOf(x *recent.Ending) (time.Duration, evidence) {
	silence, e := silenceOf(x)
	switch {
	case x.LastSent == nil:
		return 0, unknown
	case x.LastSent.Quiet < shortestIdle:
		return 0, against
	}
	return min(silence, x.LastSent.Quiet), e
}

// isAboutEqual allows for the jitter of timers, and for silences that are known only in whole seconds.
func isAboutEqual(a, b time.Duration) bool { return (a - b).Abs() <= max(1250*time.Millisecond, a/25) }

func median(all []time.Duration) time.Duration { return slices.Sorted(slices.Values(all))[len(all)/2] }

// about returns a text for times that are about equal.
func about(all []time.Duration) string {
	d := median(all).Round(time.Second)
	if d < 3*time.Minute {
		return fmt.Sprintf("about %.0f s", d.Seconds())
	}
	return fmt.Sprintf("about %.0f min", d.Minutes())
}
