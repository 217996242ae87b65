package alert

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"sort"
	"strings"
	"time"
)

// notice is a notification for a person's phone: ntfy, Telegram, Slack or Home Assistant.
type notice struct {
	title, link string
	lead        episode   // what the title names first
	items       []*item   // the most important first; empty if no message is about a watch or a rule on values
	messages    []Message // with local times
}

const (
	fewNames = 3   // devices that a line names, unless it is about a hazard
	maxLine  = 400 // characters of a detail
)

// newNotice words a group of messages. Times are in the zone of now.
func newNotice(ms []Message, now time.Time) *notice {
	n := new(notice)
	for _, m := range ms {
		n.messages = append(n.messages, m.in(now.Location()))
	}
	all := ranked(n.messages, (*Message).episode)
	if !slices.ContainsFunc(all, func(m Message) bool { return m.Finding != nil || m.Absence != nil }) {
		n.title = Title(n.messages)
		n.lead = latest(n.messages)[0].episode()
		n.link = all[0].Link
		return n
	}
	n.items = itemsOf(all, now)
	n.title = n.items[0].title()
	n.lead = n.items[0].episode
	n.link = n.items[0].link
	return n
}

// leadOf returns the index of the message that the title of a notification names first.
func leadOf(ms []Message) (index int) {
	if len(ms) == 1 { // this spares the wording of a fleet
		return 0
	}
	lead := newNotice(ms, time.Now()).lead
	for i := range ms {
		if ms[i].episode() == lead {
			index = i
		}
	}
	return index
}

// isUncertain reports whether a problem may outlast the end of its alert.
func (n *notice) isUncertain() bool {
	return slices.ContainsFunc(n.items, func(x *item) bool { return x.uncertain }) ||
		slices.ContainsFunc(latest(n.messages), func(m Message) bool { return m.State != Resolved })
}

var timeInUTC = regexp.MustCompile(`\d{4}-\d\d-\d\d \d\d:\d\d:\d\d UTC`)

// in returns a copy of the message whose texts use a time zone.
func (m Message) in(zone *time.Location) Message {
	m.Summary = m.ownSummary()
	m.zone = zone
	if m.Finding != nil { // its cause quotes payloads
		return m
	}
	m.Cause = timeInUTC.ReplaceAllStringFunc(m.Cause, func(s string) string {
		t, err := time.Parse(inUTC, s)
		if err != nil || strings.Contains(m.failure(), s) {
			return s
		}
		return m.timestamp(t)
	})
	return m
}

// bodyWithLink is body for a receiver that has no field for a link.
func (n *notice) bodyWithLink(limit int, size func(string) int) string {
	link := "\n" + n.link
	if n.link == "" || len(n.items) == 0 || size(link) > limit/4 {
		return n.body(limit, size)
	}
	return n.body(limit-size(link), size) + link
}

// body returns the text below the title, so that size(text) is at most limit. It omits other lines first, then the
// details of the first item, and then names. Each kind of hazard keeps its line and its count.
func (n *notice) body(limit int, size func(string) int) string {
	if len(n.items) == 0 {
		return bodyWithin(n.messages, limit, size)
	}
	required := 1
	names := fewNames
	for i, x := range n.items {
		if x.rank <= rankMissedHazard {
			required = i + 1
			names = max(names, len(x.names))
		}
	}
	largest := func(upTo int, text func(int) string) int {
		return sort.Search(upTo, func(i int) bool { return size(text(i+1)) > limit })
	}
	names = largest(names, func(i int) string { return n.text(required, 0, i) })
	details := largest(len(n.items[0].details), func(i int) string { return n.text(required, i, names) })
	others := largest(min(len(n.items)-required, maxTexts), func(i int) string { return n.text(required+i, details, names) })
	return n.text(required+others, details, names)
}

// text returns a body with the given numbers of items, details of the first item, and names in a line.
func (n *notice) text(items, details, names int) string {
	var lines []string
	first := n.items[0]
	for _, detail := range first.details[:details] {
		lines = append(lines, shorten(detail, maxLine))
	}
	if len(first.names) > 1 {
		lines = append(lines, first.line(names))
	}
	for _, x := range n.items[1:items] {
		lines = append(lines, "Also, "+x.line(names))
	}
	if more := len(n.items) - items; more > 0 {
		lines = append(lines, fmt.Sprintf("And %d more.", more))
	}
	return cmp.Or(strings.Join(lines, "\n"), first.line(names))
}
