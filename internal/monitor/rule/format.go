package probe

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/myelin-mqtt/myelin/internal/payload/reading"
)

// payloadFormat is what a rule knows about the payloads on its topics, until it sees its first value.
type payloadFormat struct {
	scope    string // see Probe.scope
	readable bool   // some payload had fields or a value
	fault    string // why the rule cannot read them
}

// noteFormat finds a rule that has seen only data in another format than the one that it reads. A rule with Silent
// reports the missing value itself.
func (p *Probe) noteFormat(t *deviceTable, name string, payload []byte, covered []reading.Reading) {
	if t.rule.Seen == p.scope || p.Silent > 0 || p.hasAnyField() || p.isDeclared() {
		return
	}
	f := &t.rule.format
	if f.scope != p.scope {
		*f = payloadFormat{scope: p.scope}
	}
	isValue := func(v reading.Reading) bool { return p.judge(&v) != noValue }
	switch {
	case f.readable || reading.IsCommand(name):
	case slices.ContainsFunc(covered, isValue) || (len(p.Field) > 0 && !isScalar(payload)):
		f.readable = true
		f.fault = ""
	case p.aimsAt(name) && p.looksLikeData(string(bytes.TrimSpace(payload))):
		wanted := "a short text"
		if len(p.Field) > 0 {
			wanted = "a JSON object"
		} else if p.hasLimit() {
			wanted = "a number"
		}
		f.fault = fmt.Sprintf("%s: the rule cannot read %s, because the payload is not %s", p.deviceOf(name), p.subject(), wanted)
		if !p.hidesValues() {
			f.fault += fmt.Sprintf(": %.40q", payload)
		}
	}
}

// aimsAt reports whether the rule expects its value on a topic that its filter covers. A filter with at most one + has
// one topic for each device. A wider one also covers unrelated topics, so the rule must name the topic's last level.
func (p *Probe) aimsAt(name string) bool {
	if !strings.Contains(p.Subscribe, "#") && strings.Count(p.Subscribe, "+") <= 1 {
		return true
	}
	last := name[strings.LastIndexByte(name, '/')+1:]
	return strings.HasSuffix(p.Subscribe, "/"+last) || slices.Contains(p.Field, last)
}

// isScalar reports whether a payload is neither an object nor an array in JSON or CBOR.
func isScalar(payload []byte) bool {
	fields, err := reading.Fields(payload)
	if err != nil {
		return false
	}
	for f := range fields {
		return f.Depth == 0
	}
	return false
}

// looksLikeData tells a measurement or a state from a text such as "error 5", which devices send between their reports.
func (p *Probe) looksLikeData(text string) bool {
	if strings.EqualFold(text, "online") || strings.EqualFold(text, "offline") {
		return false
	}
	startsWithNumber := strings.IndexAny(strings.TrimPrefix(text, "-"), "0123456789") == 0
	_, skipped := reading.Number(text)
	return skipped == "" || p.judgeText(text) == bad || startsWithNumber || strings.ContainsAny(text, "{=") || !utf8.ValidString(text)
}
