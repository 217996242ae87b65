package devices

import (
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/myelin-mqtt/myelin/internal/core/cause"
	"github.com/myelin-mqtt/myelin/internal/core/judge"
)

// DeviceProblem says why a device needs attention.
type DeviceProblem struct {
	Text    string    `json:"text" doc:"What the broker saw."`
	Detail  string    `json:"detail,omitempty" doc:"For an alert: the text, without saying that the device is offline or silent."`
	Usually string    `json:"usually,omitempty" doc:"What usually causes that. It is a guess."`
	Count   uint64    `json:"count,omitempty" doc:"Connections, or messages."`
	AtLeast bool      `json:"at_least,omitempty" doc:"The broker may have forgotten earlier ones."`
	Since   time.Time `json:"since,omitzero"`
	Last    time.Time `json:"last,omitzero"`
	Reason  string    `json:"reason,omitempty" doc:"The name of the MQTT 5 reason code, or why messages were dropped."`
	Topic   string    `json:"topic,omitempty" doc:"Of the denied will, or of the last message."`

	isDenied bool // the access rules have denied Topic
}

// shownTo returns p as the caller may see it: a denied topic is shown only to administrators. p may be nil.
func (p *DeviceProblem) shownTo(admin bool) *DeviceProblem {
	if p == nil || admin || !p.isDenied {
		return p
	}
	shown := *p
	shown.Topic = ""
	return &shown
}

// facts returns what is known about the device, as input for judge.Device.
func (e *entry) facts() judge.Facts {
	f := judge.Facts{
		Told: e.told, Since: e.toldSince, LastSeen: e.lastSeen, BehindGateway: e.source == fromZigbee, End: cause.OfPresence(e.cause),
	}
	x := e.rare
	if x == nil {
		return f
	}
	f.CutOff = x.cutOff
	f.Findings = x.findings
	f.AtItsHost = x.atItsHost
	f.Overdue = x.overdue
	f.Missed = x.missed
	f.MissedFrom = x.missedFrom
	if x.end != nil {
		f.End = *x.end
	}
	return f
}

// applyVerdict decides the device's final state, e.state, and why the device needs attention. It also changes the
// meaning of e.Since. Before the call, e.Since is when the reported state (e.told) began. Afterwards it is when e.state
// began.
func (e *entry) applyVerdict(now time.Time) {
	e.toldSince = e.Since
	f := e.facts()
	if e.user != nil && e.user.Disabled && !e.Connected { // the owner wants it to be refused
		f.Findings = nil
	}
	v := judge.Device(&f, now)
	e.state = v.State
	e.Since = v.Since
	e.attention = v.Attention
	switch {
	case v.Finding != nil:
		e.rare.problem = problemOf(v.Finding)
		e.rare.kind = v.Finding.Cause.Kind
		if v.State == judge.Refused {
			e.Address = v.Finding.Address
		}
	case v.Attention != judge.Fine:
		words := v.Words(&f)
		e.rare.problem = &DeviceProblem{Text: capitalize(words.Seen), Usually: words.Usually, Since: timeOf(v.Since)}
	}
	if v.Attention == judge.Alerted {
		e.rare.problem.Detail = capitalize(v.Detail(&f))
	}
	e.applyMatches()
}

func problemOf(f *judge.Finding) *DeviceProblem {
	words := f.Words()
	p := &DeviceProblem{
		Text: capitalize(words.Seen), Usually: words.Usually, Count: f.Count, AtLeast: f.AtLeast, Since: f.Since, Last: f.Last,
		Reason: f.Reason(), Topic: f.Cause.Topic, isDenied: f.IsDenial() || f.Cause.Topic != "",
	}
	if f.IsAboutMessages() {
		p.Topic = f.Topic
	}
	return p
}

// isBroken reports whether the reason of a presence message means a fault.
func isBroken(reason string) bool {
	kind := cause.OfPresence(reason).Kind
	return kind == cause.Closed || kind == cause.KeepAlive || kind == cause.ThrownOut
}

func capitalize(text string) string {
	if text == "" {
		return ""
	}
	first, size := utf8.DecodeRuneInString(text)
	return string(unicode.ToUpper(first)) + text[size:]
}
