package probe

import (
	"cmp"
	"slices"
	"time"
)

// A probe states why each reported match or absence has ended, at the place where that happens. It repeats an end in
// each result until the end is acknowledged, because the result of a run by hand reaches no alert.

// Reason says why a match has ended, or why a device is no longer reported as missing.
type Reason string

// The reasons. Only the first two mean that the device is well.
const (
	Recovered      Reason = "recovered"
	WithinNewLimit Reason = "within new limit"
	NotSelected    Reason = "not selected"
	DeviceRemoved  Reason = "device removed"
	RuleRemoved    Reason = "rule removed"
	Forgotten      Reason = "forgotten"
	TopicCleared   Reason = "topic cleared"
	Redeclared     Reason = "redeclared"
	Unknown        Reason = "unknown"
)

// reasonWords describes an end for which the probe has no words of its own. Hubs of earlier releases recognize some of
// these texts.
var reasonWords = map[Reason]string{
	Recovered:      "it is back to normal",
	WithinNewLimit: "it is within the new limit",
	NotSelected:    "the rule no longer applies to it",
	DeviceRemoved:  "the device was removed",
	RuleRemoved:    "the rule was removed",
	Forgotten:      "it was forgotten",
	TopicCleared:   "its topic was cleared, as after a rename",
	Redeclared:     "the declaration of its device has changed",
	Unknown:        "its state is no longer known",
}

// endRule describes a match that the changed rule does not cover.
const endRule = "the rule has changed, and no longer matches"

// endsWithoutRecovery has the reasons behind the words of earlier releases. Their agents send only the words.
var endsWithoutRecovery = map[string]Reason{
	endRule: NotSelected,
	"its user has changed, and the rule no longer matches": NotSelected,
	reasonWords[DeviceRemoved]:                             DeviceRemoved,
	reasonWords[Forgotten]:                                 Forgotten,
	reasonWords[TopicCleared]:                              TopicCleared,
	reasonWords[Redeclared]:                                Redeclared,
}

// IsGood reports whether the reason means that the device is well.
func (r Reason) IsGood() bool { return r == Recovered || r == WithinNewLimit }

// Worse returns the reason that says less about the device's health. An empty reason counts as the best.
func (r Reason) Worse(other Reason) Reason {
	if r == "" || other == Unknown || (r.IsGood() && other != "" && other != Recovered) {
		return other
	}
	return r
}

// EndReason returns why the match has ended, or "" if it has not.
func (m Match) EndReason() Reason {
	if m.Until.IsZero() {
		return ""
	}
	return cmp.Or(m.Reason, endsWithoutRecovery[m.Words], Recovered)
}

// Ending returns the match as it reads after its end. If words is empty, it describes the reason.
func (m Match) Ending(why Reason, words string, until time.Time) Match {
	m.Reason = why
	m.Words = cmp.Or(words, reasonWords[why])
	m.Until = until.UTC().Round(0)
	return m
}

// noteEnd adds an end for the next results. mu is held.
func (t *deviceTable) noteEnd(m Match) {
	if len(t.ended) < 2*maxDevices { // only a probe whose results are never acknowledged gets there
		t.ended = append(t.ended, m)
	}
}

// endMatch ends the match of a rule's entry, if it has one. words is optional. The table is locked.
func (p *Probe) endMatch(t *deviceTable, d *device, why Reason, words string, until time.Time) {
	if d.Reported {
		t.noteEnd(p.matchOf(d).Ending(why, words, until))
	}
	d.Reported = false
	d.Value.Matched = false
}

// endAbsence ends the absence of a device, if a run has reported it. mu is held.
func (t *deviceTable) endAbsence(name string, d *device, why Reason, until time.Time) {
	if d.Reported {
		t.noteEnd(Match{Device: name}.Ending(why, "", until))
	}
	d.Reported = false
}

// end ends what a run has reported about an entry, for a probe of any kind. The table is locked.
func (p *Probe) end(t *deviceTable, name string, d *device, why Reason, until time.Time) {
	if d.Value != nil {
		p.endMatch(t, d, why, "", until)
	} else {
		t.endAbsence(name, d, why, until)
	}
}

// reportEnds adds the ends that are not acknowledged yet to the result. The table is locked.
func (r *Run) reportEnds(t *deviceTable) { r.Result.Ended = slices.Clone(t.ended) }

// Acknowledge tells the probe that the alerts have got a result, so that later results omit its ends. Results must be
// acknowledged in order, each before the next scheduled run.
func (p *Probe) Acknowledge(r *Result) {
	t := &p.listener.table
	t.mu.Lock()
	defer t.mu.Unlock()
	t.ended = append([]Match(nil), t.ended[len(r.Ended):]...)
	t.endsStored = max(0, t.endsStored-len(r.Ended))
}
