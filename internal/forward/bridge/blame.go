package bridge

import (
	"errors"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/core/qos"
)

// blamesMessage reports whether a message can be the cause of the end of a connection.
func blamesMessage(err error, remote *peer) bool {
	g, _ := errors.AsType[goodbye](err)
	end, _ := errors.AsType[lost](err)
	return end.by == remote && !qos.ExcusesMessage(g.code) && !errors.Is(err, errMalformedMessage)
}

// namesTopic reports whether text mentions the topic name as a whole word. It returns false for a topic with a single
// level, which could be an ordinary word.
func namesTopic(text, name string) bool {
	const around = " \t\n\"'`()[]<>=:;,"
	for at := 0; strings.Contains(name, "/"); at++ {
		i := strings.Index(text[at:], name)
		if i < 0 {
			break
		}
		at += i
		before := " " + text[:at]
		after := strings.TrimPrefix(text[at+len(name):], ".") + " "
		if strings.IndexByte(around, before[len(before)-1]) >= 0 && strings.IndexByte(around, after[0]) >= 0 {
			return true
		}
	}
	return false
}

// culprit returns the message that caused the remote broker to disconnect, or nil if no single message can be
// identified. The result named is true if the DISCONNECT packet itself identifies the message.
func (f *flow) culprit(g goodbye) (_ *transfer, named bool) {
	var mentioned []*transfer
	for _, t := range f.unanswered {
		_, name, _ := f.link.route(Out, string(t.Topic()))
		if namesTopic(g.text, name) {
			mentioned = append(mentioned, t)
		}
	}
	if len(mentioned) == 1 { // among several with that topic, the cause may be the payload of any
		return mentioned[0], true
	}
	for _, t := range f.unanswered {
		if t.alone && (f.pongs > 0 || f.flowed) { // the connection has worked before it
			return t, qos.BlamesMessage(g.code) && !f.inquiry.mixed
		}
	}
	return nil, false
}
