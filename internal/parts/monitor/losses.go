package monitor

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
)

// Persistent sessions that begin to lose messages together share a report, whose probe fails until they have
// recovered or ended. An abandoned session therefore raises one alert, and a later loss in another session raises its
// own.

const (
	// lossHold is how long a session stays in its report at least, and how long a connected one must lose nothing.
	lossHold = 10 * time.Minute
	// reportMemory is how long a report delays new ones, and how long its probe remains after it is resolved.
	reportMemory = 48 * time.Hour
	// The pause between reports begins at firstPause, and doubles with each report within reportMemory.
	firstPause = time.Minute
	maxPause   = 4 * time.Hour
	// lossReminder is the least time between two notifications about a report that has not changed.
	lossReminder = 7 * 24 * time.Hour
	// From manyReports on, a new report takes over the sessions of the oldest, if that is older than lossReminder.
	manyReports = 20
	// shortQueue is the number of messages that a client which has caught up may have queued.
	shortQueue = 100

	// All reports together list about maxListed bytes of sessions. Each may list minListed bytes.
	maxListed = 512 << 10
	minListed = 4 << 10

	namedSessions = 5  // in a failure's text
	maxNameBytes  = 64 // of a client ID in a probe's name or a text
)

// lossReport is a set of sessions that have lost messages. It is stored as JSON.
type lossReport struct {
	Name     string    `json:"name"` // a client ID, or a time for a group
	Began    time.Time `json:"began"`
	Resolved time.Time `json:"resolved,omitzero"`
	Reasons  []string  `json:"reasons"`
	// Sessions lists those that have not recovered, the most recently connected first.
	Sessions []lossySession `json:"sessions,omitempty"`
	// Unlisted counts the sessions that Sessions has no room for. In their place, the report covers every client
	// that has been offline since OfflineSince or longer.
	Unlisted     int       `json:"unlisted,omitempty"`
	OfflineSince time.Time `json:"offline_since,omitzero"`
}

type lossySession struct {
	ClientID string `json:"id"`
	Queued   int    `json:"queued"` // when its report began
}

// size estimates the bytes that s takes in JSON.
func (s lossySession) size() int { return len(s.ClientID) + 24 }

// hasRecovered reports whether the client has come back since its report began, and has caught up.
func (s lossySession) hasRecovered(info broker.SessionInfo, began time.Time) bool {
	hasReturned := info.Connected || info.Since.After(began)
	return hasReturned && info.Queued <= min(s.Queued/2, shortQueue)
}

// loss is a session that has lost messages and belongs to no report yet. It is stored as JSON.
type loss struct {
	lossySession
	Reason string    `json:"reason"`
	Seen   time.Time `json:"seen"` // when its client was last connected
}

func (x *lossReport) isOpen() bool { return x.Resolved.IsZero() }

// failure describes an open report. Its hint never changes, because a new hint would notify the receivers again.
func (x *lossReport) failure() error {
	var names []string
	for _, s := range x.Sessions[:min(len(x.Sessions), namedSessions)] {
		names = append(names, phrase.Printable(phrase.Shorten(s.ClientID, maxNameBytes)))
	}
	who := strings.Join(names, ", ")
	count := len(x.Sessions) + x.Unlisted
	if count > len(names) {
		who += fmt.Sprintf(" and %d more", count-len(names))
	}
	text := who + " lost acknowledged messages (" + strings.Join(x.Reasons, ", ") + ")"
	if strings.HasPrefix(x.Name, groupPrefix) {
		return fault.New(text, "`myelin ctl client trouble` lists the clients; `myelin ctl client prune` removes abandoned sessions")
	}
	return fault.New(text, "check that the client runs and keeps up; if it is gone for good, run `myelin ctl client remove "+
		phrase.ShellWord(x.Name)+"`")
}

// lossReports is a list of reports, oldest first. Its methods change neither the list nor its elements.
type lossReports []lossReport

// mayOpen reports whether the pause after the newest report is over. The pause keeps a flood of abandoned sessions
// from causing a flood of notifications.
func (all lossReports) mayOpen(now time.Time) bool {
	if len(all) == 0 {
		return true
	}
	pause := firstPause / 2
	for _, x := range all {
		if now.Sub(x.Began) < reportMemory {
			pause = min(2*pause, maxPause)
		}
	}
	return now.Sub(all[len(all)-1].Began).Abs() >= pause // the clock may have been set back
}

// withNew adds a report for the losses, of which there is at least one.
func (all lossReports) withNew(losses []loss, now time.Time) lossReports {
	slices.SortFunc(losses, func(a, b loss) int { return cmp.Or(b.Seen.Compare(a.Seen), cmp.Compare(a.ClientID, b.ClientID)) })
	x := lossReport{Began: now}
	i := slices.IndexFunc(all, func(old lossReport) bool { return old.isOpen() && now.Sub(old.Began) >= lossReminder })
	if i >= 0 && len(all) >= manyReports {
		x.Unlisted = len(all[i].Sessions) + all[i].Unlisted
		x.OfflineSince = all[i].Began
		all = slices.Concat(all[:i], all[i+1:])
	}
	room := max(maxListed-all.listedBytes(), minListed)
	for _, l := range losses {
		if !slices.Contains(x.Reasons, l.Reason) {
			x.Reasons = append(x.Reasons, l.Reason)
		}
		room -= l.size()
		if room >= 0 || len(x.Sessions) == 0 {
			x.Sessions = append(x.Sessions, l.lossySession)
		} else {
			x.Unlisted++
			x.OfflineSince = clock.Later(x.OfflineSince, l.Seen)
		}
	}
	x.Name = x.chooseName()
	others := slices.DeleteFunc(slices.Clone(all), func(old lossReport) bool { return old.Name == x.Name }) // it is resolved
	return append(others, x)
}

const groupPrefix = "group of "

// chooseName returns the client ID of a lone session, if that is fit for the name of a probe.
func (x *lossReport) chooseName() string {
	id := x.Sessions[0].ClientID
	isFit := len(id) <= maxNameBytes && id == phrase.Printable(id) && !strings.ContainsAny(id, "* ")
	if len(x.Sessions)+x.Unlisted == 1 && isFit {
		return id
	}
	return groupPrefix + x.Began.UTC().Format(time.RFC3339)
}

func (all lossReports) listedBytes() (n int) {
	for _, x := range all {
		for _, s := range x.Sessions {
			n += s.size()
		}
	}
	return n
}

// without removes the sessions for which isOver is true, resolves reports that have no session left, and forgets old
// ones. It also returns the number of sessions that it has removed, and whether any probe is affected.
func (all lossReports) without(
	isOver func(lossySession, time.Time) bool, now time.Time,
) (next lossReports, removed int, affectsProbe bool) {
	for _, x := range all {
		if !x.isOpen() && now.Sub(x.Resolved) >= reportMemory {
			affectsProbe = true
			continue
		}
		if x.isOpen() && now.Sub(x.Began).Abs() >= lossHold {
			left := slices.DeleteFunc(slices.Clone(x.Sessions), func(s lossySession) bool { return isOver(s, x.Began) })
			removed += len(x.Sessions) - len(left)
			x.Sessions = left
			if len(left) == 0 {
				x.Resolved = now
				affectsProbe = true
			}
		}
		next = append(next, x)
	}
	return next, removed, affectsProbe
}

// coverage says which sessions belong to an open report.
type coverage struct {
	listed       map[string]bool
	offlineSince time.Time
}

func (all lossReports) coverage() coverage {
	c := coverage{listed: map[string]bool{}}
	for _, x := range all {
		for _, s := range x.Sessions {
			c.listed[s.ClientID] = true
		}
		if x.isOpen() {
			c.offlineSince = clock.Later(c.offlineSince, x.OfflineSince)
		}
	}
	return c
}

func (c coverage) includes(l loss) bool {
	const rounding = 2 * time.Second // brokers keep the time in seconds, by their own clocks
	return c.listed[l.ClientID] || (!c.offlineSince.IsZero() && l.Seen.Sub(c.offlineSince) <= rounding)
}
