package rule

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
	readable bool   // some payload had fields or a value
	fault    string // why the rule cannot read them
}

// noteFormat finds a rule that has seen only data in another format than the one that it reads. A rule with Silent
// reports the missing value itself.
func (r *Rule) noteFormat(name string, payload []byte, covered []reading.Reading) {
	if r.Facts.Seen == r.scope || r.Silent > 0 || r.hasAnyField() || r.isDeclared() {
		return
	}
	f := &r.format
	isValue := func(v reading.Reading) bool { return r.judge(&v) != noValue }
	switch {
	case f.readable || reading.IsCommand(name):
	case slices.ContainsFunc(covered, isValue) || (len(r.Field) > 0 && !isScalar(payload)):
		f.readable = true
		f.fault = ""
	case r.aimsAt(name) && r.looksLikeData(string(bytes.TrimSpace(payload))):
		wanted := "a short text"
		if len(r.Field) > 0 {
			wanted = "a JSON object"
		} else if r.hasLimit() {
			wanted = "a number"
		}
		f.fault = fmt.Sprintf("%s: the rule cannot read %s, because the payload is not %s", r.deviceOf(name), r.subject(), wanted)
		if !r.probe.HidesPayloads() {
			f.fault += fmt.Sprintf(": %.40q", payload)
		}
	}
}

// aimsAt reports whether the rule expects its value on a topic that its filter covers. A filter with at most one + has
// one topic for each device. A wider one also covers unrelated topics, so the rule must name the topic's last level.
func (r *Rule) aimsAt(name string) bool {
	if !strings.Contains(r.Subscribe, "#") && strings.Count(r.Subscribe, "+") <= 1 {
		return true
	}
	last := name[strings.LastIndexByte(name, '/')+1:]
	return strings.HasSuffix(r.Subscribe, "/"+last) || slices.Contains(r.Field, last)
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
func (r *Rule) looksLikeData(text string) bool {
	if strings.EqualFold(text, "online") || strings.EqualFold(text, "offline") {
		return false
	}
	startsWithNumber := strings.IndexAny(strings.TrimPrefix(text, "-"), "0123456789") == 0
	_, skipped := reading.Number(text)
	return skipped == "" || r.judgeText(text) == bad || startsWithNumber || strings.ContainsAny(text, "{=") || !utf8.ValidString(text)
}
