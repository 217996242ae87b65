package devices

import (
	"cmp"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/core/cause"
	"github.com/myelin-mqtt/myelin/internal/core/judge"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// DeviceProblem says why a device needs attention.
type DeviceProblem struct {
	Text        string    `json:"text" doc:"What the broker saw."`
	Detail      string    `json:"detail,omitempty" doc:"For an alert: the text, without saying that the device is offline or silent."`
	Usually     string    `json:"usually,omitempty" doc:"The usual cause. This is a guess."`
	Count       uint64    `json:"count,omitempty" doc:"Number of connections or messages."`
	AtLeast     bool      `json:"at_least,omitempty" doc:"The count is a lower bound, because the broker may have discarded earlier events."`
	Since       time.Time `json:"since,omitzero"`
	Last        time.Time `json:"last,omitzero"`
	Reason      string    `json:"reason,omitempty" doc:"The name of the MQTT 5 reason code, or why messages were dropped."`
	Topic       string    `json:"topic,omitempty" doc:"Topic of the denied will or of the last message."`
	Title       string    `json:"title,omitempty" doc:"The phrase that follows the device's name, such as: cannot connect."`
	Particulars string    `json:"particulars,omitempty" doc:"A sentence that follows the text."`
	Critical    bool      `json:"critical,omitempty"`
	Denied      bool      `json:"denied,omitempty" doc:"The ACL denies the topic, so a rule could allow it."`
	Probe       string    `json:"probe,omitempty" doc:"The rule that a value matches."`
	Detectors   int       `json:"detectors,omitempty" doc:"For a gateway: the number of detectors that cannot report."`
}

// facts returns what is known about the device, as input for judge.Device.
func (e *entry) facts() judge.Facts {
	f := judge.Facts{
		Reported: e.reported.state, Since: e.reported.since, LastSeen: e.reported.lastSeen, End: cause.OfPresence(e.cause),
		CutOff: e.isCutOff(), IsOwnGateway: e.reported.reason == clientUnavailable,
	}
	f.BehindGateway = f.IsOwnGateway || e.isBehindGateway()
	x := e.details
	if x == nil {
		return f
	}
	f.DetectorDown = x.isDeadDetector
	if e.source == fromZigbee && (x.isDeadDetector || e.isDetector()) {
		f.OfflineHint = zigbeeOfflineHint
	}
	f.Evidence = x.evidence
	f.Findings = x.findings
	f.AtItsHost = x.atItsHost
	f.Overdue = x.overdue
	f.Missed = x.missed
	f.MissedFrom = x.missedFrom
	if g := x.asGateway; g != nil {
		f.GatewayDown = g.isDown
		f.Detectors = len(g.detectors)
	}
	if x.end != nil {
		f.End = *x.end
	}
	return f
}

func (r *roster) applyVerdicts() {
	for i := range r.all {
		r.all[i].applyVerdict(r.at)
	}
}

// applyVerdict decides the device's final state, and why the device needs attention.
func (e *entry) applyVerdict(now time.Time) {
	f := e.facts()
	if e.isDisabled() { // the owner wants it to be refused
		f.Findings = slices.DeleteFunc(slices.Clone(f.Findings), func(x judge.Finding) bool { return x.Hazard+x.Probe == "" })
	}
	v := judge.Device(&f, now)
	e.state = v.State
	e.stateSince = v.Since
	e.attention = v.Attention
	if v.Refusal != nil {
		e.Address = v.Refusal.Address
	}
	for i := range v.Findings {
		x := &v.Findings[i]
		x.Device = e.id()
		if x.ClientID+x.Address == "" { // it is about the device as a whole
			x.ClientID = e.ID
			x.User = e.User
			x.Address = e.Address
			x.Connected = e.Connected
		}
	}
	if e.details != nil {
		e.details.verdict = v
	}
}

// verdictFindings returns the findings of the device, the gravest first.
func (e *entry) verdictFindings() []judge.Finding {
	if e.details == nil {
		return nil
	}
	return e.details.verdict.Findings
}

// gravity returns that of the device's first finding, or 0 if the device needs no attention.
func (e *entry) gravity(now time.Time) int {
	if all := e.verdictFindings(); len(all) > 0 {
		return max(all[0].Gravity(now), 0)
	}
	return 0
}

// problems describes the first n findings of the device.
func (e *entry) problems(n int, admin bool) (all []DeviceProblem) {
	for _, f := range e.verdictFindings()[:min(n, len(e.verdictFindings()))] {
		p := problemOf(f.ShownTo(admin))
		if f.Trouble == judge.IsMissing {
			p.Detail = phrase.Capitalize(e.details.verdict.Detail(new(e.facts())))
		}
		all = append(all, p)
	}
	return all
}

func problemOf(f judge.Finding) DeviceProblem {
	words := f.Words()
	if f.Trouble != judge.MatchesRule { // a match begins with the name of a field
		words.Seen = phrase.Capitalize(words.Seen)
	}
	topic := cmp.Or(f.Topic, f.Cause.Topic)
	isDenied := (f.IsDenial() && !f.AllowedNow) || f.Cause.Kind == cause.WillDenied
	isClosed := f.Trouble != judge.CannotSubscribe && api.IsClosedTopic(topic)
	return DeviceProblem{
		Text: words.Seen, Usually: words.Usually, Count: f.Count, AtLeast: f.AtLeast, Since: f.Since, Last: f.Last,
		Reason: f.Reason(), Topic: topic, Title: f.Title(1), Particulars: phrase.Capitalize(f.Particulars()),
		Critical: f.IsCritical(), Denied: isDenied && !isClosed, Probe: f.Probe, Detectors: f.Detectors,
	}
}
