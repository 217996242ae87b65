package alert

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"sort"
	"strings"
	"time"
	"unicode"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

// lastOfEach returns the last message for each distinct key, in the original order.
func lastOfEach[K comparable](ms []Message, key func(*Message) K) (last []Message) {
	at := map[K]int{}
	for i := range ms {
		at[key(&ms[i])] = i
	}
	for i := range ms {
		if at[key(&ms[i])] == i {
			last = append(last, ms[i])
		}
	}
	return last
}

// latest returns the newest message about each alert, the most important first.
func latest(ms []Message) []Message { return ranked(ms, func(m *Message) Key { return m.Key }) }

// worst returns the state and severity of a group. Firing alerts take precedence.
func worst(ms []Message) (state, severity string) {
	state = Resolved
	severity = "warning"
	for _, m := range latest(ms) {
		if state == Resolved && !m.over() {
			state = Firing
			severity = "warning"
		}
		if m.Severity == "critical" && m.over() == (state == Resolved) {
			severity = "critical"
		}
	}
	return state, severity
}

// Title returns a one-line summary of a group of messages, without control characters.
func Title(ms []Message) string { return oneLine(title(latest(ms))) }

// oneLine replaces line breaks and other control characters by spaces. Topics, payloads and answers may contain them.
func oneLine(s string) string {
	return strings.Map(func(r rune) rune {
		if unicode.In(r, unicode.Cc, unicode.Zl, unicode.Zp) {
			return ' '
		}
		return r
	}, s)
}

func title(ms []Message) string {
	if len(ms) == 1 {
		return ms[0].word() + ": " + ms[0].brief()
	}
	var over []*Message
	for i := range ms {
		if m := &ms[i]; m.over() {
			over = append(over, m)
		}
	}
	_, word := worst(ms)
	also := ""
	switch {
	case len(over) == 0:
	case len(over) < len(ms):
		also = fmt.Sprintf(", %d of them ended", len(over))
	case slices.ContainsFunc(over, func(m *Message) bool { return m.State != ms[0].State }):
		word = "over"
	case slices.ContainsFunc(over, func(m *Message) bool { return !m.Missed }):
		word = ms[0].State
	default:
		word = ms[0].word()
	}
	group := ms[0].Group
	if group != "" {
		group += ": "
	}
	names := probe.List(ms, fewNames, func(m Message) string { return m.name() })
	return fmt.Sprintf("%s: %s%d alerts%s: %s", strings.ToUpper(word), group, len(ms), also, names)
}

// word describes the state of an alert in capital letters.
func (m *Message) word() string {
	word := m.Severity
	switch {
	case m.Missed:
		word = "missed and " + m.State
	case m.over():
		word = m.State
	case m.State == Reminder, m.State == Standing:
		word = "still " + word
	case m.State == Changed && m.isRecovering():
		word = "recovering"
	case m.State == Changed:
		word += ", changed"
	}
	return strings.ToUpper(word)
}

func (m *Message) name() string {
	switch {
	case m.Finding == nil:
		return fmt.Sprintf("%s (%s)", cmp.Or(m.incident.Device, m.Probe), m.Rule)
	case m.over():
		return m.deviceNames()
	}
	return fmt.Sprintf("%s (%s)", m.deviceNames(), shorten(m.Finding.Matches[0].Words, maxBrief))
}

// maxBrief is the maximum length of the cause in a title, in characters.
const maxBrief = 160

// brief returns the headline of the message: what is broken and why or, for a resolved alert, how long it lasted.
func (m *Message) brief() string {
	switch {
	case m.Finding != nil:
		return m.valueBrief()
	case m.checksAgain() != "":
		return m.name() + ": " + m.checksAgain()
	case m.State == Resolved:
		return fmt.Sprintf("%s, after %v", m.name(), m.lasted())
	case m.over() || m.cause() == "":
		return m.name()
	case strings.HasPrefix(m.cause(), m.failure()+" ("):
		return m.name() + ": " + shorten(m.failure(), maxBrief)
	}
	return m.name() + ": " + shorten(m.cause(), maxBrief)
}

// failure returns the error message of the last run, or "" if the alert has ended or is not about a failed run.
func (m *Message) failure() string {
	if m.over() || m.Last == nil || m.Last.Class == probe.OK {
		return ""
	}
	return oneLine(m.Last.Message)
}

// cause returns the reason of the alert.
func (m *Message) cause() string {
	if strings.Contains(m.Cause, m.failure()) {
		return m.Cause
	}
	return because(m.failure(), m.Cause)
}

// because returns the text "failure (measured)": an error message, followed by the values that the rule has measured.
// If either argument is empty, it returns the other.
func because(failure, measured string) string {
	if failure == "" || measured == "" {
		return failure + measured
	}
	return failure + " (" + measured + ")"
}

// began returns when the problem began, which may be before the rule became true.
func (m *Message) began() time.Time { return cmp.Or(m.Began, m.Since) }

// until returns when the problem ended.
func (m *Message) until() time.Time { return cmp.Or(m.Until, m.At) }

func (m *Message) lasted() time.Duration { return m.until().Sub(m.began()).Round(time.Second) }

const inUTC = time.DateTime + " UTC"

func (m *Message) timestamp(t time.Time) string {
	return t.In(cmp.Or(m.zone, time.UTC)).Format(time.DateTime + " MST")
}

// ownSummary returns the summary that the user has written, or "". A rule on values has none.
func (m *Message) ownSummary() string {
	if m.Finding != nil || m.Summary == m.brief() {
		return ""
	}
	return m.Summary
}

// maxReturned is the maximum number of recovered devices listed in a text.
const maxReturned = 20

// Text returns the message in a few lines: what is broken, since when, why, from which location, and what to do.
func (m *Message) Text() string {
	if m.Finding != nil {
		return new(m.short()).valueText()
	}
	lines := []string{m.word() + ": " + m.name()}
	say := func(text string, args ...any) { lines = append(lines, oneLine(fmt.Sprintf(text, args...))) }
	if m.ownSummary() != "" {
		lines = append(lines, m.Summary) // texts of the configuration may have several lines
	}
	if m.Description != "" {
		lines = append(lines, m.Probe+": "+m.Description)
	}
	if m.checksAgain() != "" {
		say("%s", m.checksAgain())
	}
	m.sayTimes(say)
	switch {
	case m.cause() == "" || m.State == Removed:
	case m.over():
		say("cause was: %s", m.cause())
	default:
		say("cause: %s", m.cause())
	}
	if len(m.Returned) > 0 {
		say("recovered: %s", probe.List(m.Returned, maxReturned, probe.Return.String))
	}
	m.sayEnds(say)
	if len(m.Unmeasured) > 0 && m.Unmeasured[0] != "" {
		say("no longer measured at: %s", strings.Join(m.Unmeasured, ", "))
	}
	if m.Released {
		say(releasedText)
	} else if m.isRuleRemoved() {
		say("the alert, its probe or its location was changed or removed from the configuration, so you will not be " +
			"notified when the problem ends")
	} else if m.State == Unmeasured {
		say("the problem may still exist")
	}
	m.sayServer(say)
	if hint := m.hint(); hint != "" {
		say("try: %s", hint)
	}
	m.sayDevice(say)
	if m.Runbook != "" {
		say("%s", m.Runbook)
	}
	return strings.Join(lines, "\n")
}

// sayTimes passes the lines about the beginning and the end of the problem to the callback.
func (m *Message) sayTimes(say func(string, ...any)) {
	if m.Missed {
		say("it fired and ended before you were notified")
	}
	switch since := m.timestamp(m.began()); m.State {
	case Resolved:
		say("lasted %v, from %s to %s", m.lasted(), since, m.timestamp(m.until()))
	case Firing:
		say("since %s", since)
	default:
		say("since %s, for %v", since, m.lasted())
	}
}

// hint returns the suggestion for this message.
func (m *Message) hint() string {
	switch {
	case m.State == Removed || m.State == Resolved:
		return ""
	case m.Hint == "" && m.Last != nil:
		return m.Last.Hint
	}
	return m.Hint
}

// sayServer passes one line of text to the callback. The line names the server, and the locations at which the probe
// succeeds or fails.
func (m *Message) sayServer(say func(string, ...any)) {
	r := m.Last
	if r == nil || m.State == Removed {
		return
	}
	server := "server: " + r.Target
	if !strings.Contains(r.Target, r.Address) {
		server += " at " + r.Address
	}
	if r.Location != "" {
		server += ", seen from " + r.Location
	}
	switch {
	case m.over() && r.Class != probe.OK:
		server += "; the last run failed again: " + r.Message
	case r.Class != probe.OK && len(m.Working) > 0:
		server += "; working from " + strings.Join(m.Working, ", ")
	}
	say("%s", server)
}

// maxTexts is the maximum number of alerts described in full. It does not apply to hazards.
const maxTexts = 25

// Body returns the text of a group of messages.
func Body(ms []Message) string {
	return bodyWithin(ms, math.MaxInt, func(s string) int { return len(s) })
}

// bodyWithin returns the text of a group of messages, shortened so that size(text) is at most limit. A shortened text
// says how much was omitted.
func bodyWithin(ms []Message, limit int, size func(string) int) string {
	ms = ranked(ms, (*Message).episode)
	var texts []string
	for i := range ms {
		if i < maxTexts || ms[i].rank() <= rankMissedHazard {
			texts = append(texts, ms[i].Text())
		}
	}
	join := func(texts ...string) string {
		if more := len(ms) - len(texts); more > 0 {
			texts = append(texts, fmt.Sprintf("and %d more", more))
		}
		return strings.Join(texts, "\n\n")
	}
	for n := len(texts); n > 0; n-- {
		if all := join(slices.Clip(texts[:n])...); size(all) <= limit {
			return all
		}
	}
	first := []rune(texts[0])
	part := func(n int) string {
		return join(fmt.Sprintf("%s... (%d characters omitted)", string(first[:n]), len(first)-n))
	}
	return part(sort.Search(len(first), func(n int) bool { return size(part(n+1)) > limit }))
}

// shorten cuts a text to limit characters and states how many were omitted.
func shorten(s string, limit int) string {
	all := []rune(s)
	if len(all) <= limit {
		return s
	}
	const mark = 40 // room for the note
	return fmt.Sprintf("%s... (%d characters omitted)", string(all[:limit-mark]), len(all)-limit+mark)
}
