package alert

import (
	"cmp"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/spell"
)

// Earlier releases store no spells, and drop them if one of their nodes takes over. So spells can be adopted at any
// start, from what those releases do store.

// adoptAll prepares the alerts and the waiting messages of an earlier release. The engine is not in use yet.
func (e *Engine) adoptAll(stored *state) {
	for _, a := range e.alerts {
		if a.Firing() {
			e.adoptSpells(a)
		}
	}
	for _, ms := range stored.Waiting {
		for i := range ms {
			ms[i].keepAsStored(stored.Older)
		}
	}
}

// adoptSpells creates spells for a firing alert of an earlier release. Its finding has only the newest matches, so the
// first run must supply the others.
func (e *Engine) adoptSpells(a *Alert) {
	open := e.spellsOf(a.Probe)
	if a.Finding != nil {
		for _, x := range a.Finding.Matches {
			open.Add(x, []string{a.Location})
		}
		a.isAdopting = true
		a.failure = a.Finding.Fingerprint
		e.adoptMarks(a, !a.hasUntoldFingerprint())
		return
	}
	missing := a.Silent
	if len(missing) == 0 { // the last run may have failed before it could list them
		missing = e.senders.devicesWithIncidents(a.Key)
	}
	if len(missing) == 0 || a.Absence != nil || !a.Clear.IsZero() {
		return
	}
	for _, name := range missing {
		open.Add(probe.Match{Device: name, Words: "missing", Since: a.Since}, nil)
	}
	e.adoptMarks(a, true)
}

// devicesWithIncidents returns the devices of an alert for which a receiver has an open incident.
func (s *senders) devicesWithIncidents(k Key) (devices []string) {
	for _, x := range s.ways {
		for id, known := range x.ledgers[k] {
			if id.Device != "" && !known.Closed {
				devices = append(devices, id.Device)
			}
		}
	}
	return devices
}

// adoptMarks marks the open spells of an alert without a notification; mu is held.
func (e *Engine) adoptMarks(a *Alert, isTold bool) {
	open := e.spellsOf(a.Probe)
	a.announced.Add(open, true)
	e.senders.mu.Lock()
	defer e.senders.mu.Unlock()
	e.senders.hasUnsavedSpells = true
	for _, x := range e.senders.ways {
		if r := x.receipts[a.episode()]; r != nil {
			isGivenUp := !r.Owed.IsZero() && x.canResend(a.Key) // otherwise a waiting message has the spells
			r.marks.Add(open, isTold && !isGivenUp)
		}
	}
}

// keepAsStored prepares a waiting message of an earlier release. older holds the older matches of all such messages.
func (m *Message) keepAsStored(older [][]probe.Match) {
	if n := m.OlderNumber; n > 0 && n <= len(older) {
		m.Older = older[n-1]
	}
	m.OlderNumber = 0
	m.AsStored = m.Finding != nil || (m.PerDevice && m.Last != nil)
	m.Page, _, _ = strings.Cut(m.Link, devicePath)
	if m.Finding != nil {
		m.Unlisted = spell.Unlisted(m.Finding, slices.Concat(m.Finding.Matches, m.Older))
	}
}

// storedViews returns the spells that a waiting message of an earlier release lists.
func (m *Message) storedViews() spell.Views {
	run := m.Last
	if m.Finding != nil {
		run = &probe.Result{Finding: m.Finding, Older: m.Older}
	}
	listed, _ := spell.ReportedBy(run)
	for i := range listed {
		listed[i].Since = cmp.Or(listed[i].Since, m.Since)
	}
	open, ended := spell.Unmarked(listed, m.Ended, !m.Missed)
	if m.over() {
		return ended
	}
	return append(open, ended...)
}
