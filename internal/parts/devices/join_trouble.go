package devices

import (
	"slices"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/core/refusal"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// DeviceProblem says why a device needs attention.
type DeviceProblem struct {
	Text   string    `json:"text"`
	Count  uint64    `json:"count,omitempty" doc:"Connections, or messages."`
	Since  time.Time `json:"since,omitzero"`
	Last   time.Time `json:"last,omitzero"`
	Reason string    `json:"reason,omitempty" doc:"The name of the MQTT 5 reason code, or why messages were dropped."`
	Topic  string    `json:"topic,omitempty" doc:"Of the denied will, or of the last message."`
}

// A refusal needs attention from this attempt on, until this time after the last one.
const (
	refusalsToNotice = 3
	refusalCounts    = 10 * time.Minute
)

func isDenial(t api.Trouble) bool {
	return t.Kind == "rejected" && t.Reason == broker.DropDenied.String()
}

// addReports adds what the nodes know of their clients.
func addReports(r *roster, reports []nodeReport) {
	var all []api.Trouble
	wanted := map[string]int32{} // a map of all clients would cost more than the rest
	for _, x := range reports {
		all = append(all, x.Trouble...)
		for _, t := range x.Trouble {
			wanted[t.ClientID] = -1
		}
		for id := range x.Messages {
			wanted[id] = -1
		}
	}
	for i := 0; i < len(r.all) && len(wanted) > 0; i++ {
		if e := &r.all[i]; wanted[e.ID] < 0 && e.ID != "" && e.source != dropped {
			wanted[e.ID] = int32(i)
		}
	}
	for _, x := range reports {
		for id, n := range x.Messages {
			if i := wanted[id]; i >= 0 && r.all[i].Connected {
				r.all[i].Messages = n
			}
		}
	}
	slices.SortStableFunc(all, func(a, b api.Trouble) int { return b.Last.Compare(a.Last) })
	refusals := map[int32]*DeviceProblem{}
	for _, t := range all {
		i := wanted[t.ClientID]
		if t.Kind == "refused" {
			r.countRefusal(refusals, t, i)
		} else if i >= 0 {
			r.all[i].addTrouble(t)
		}
	}
	for i, p := range refusals {
		e := &r.all[i]
		e.state, e.Since = refused, p.Since.Unix()
		if p.Count >= refusalsToNotice {
			e.attention, e.more().problem = cannotConnect, p
		}
	}
}

// countRefusal adds the refusals of a client to those of its device. client is the index of that client, or -1. A
// device may use another identifier for each attempt.
func (r *roster) countRefusal(all map[int32]*DeviceProblem, t api.Trouble, client int32) {
	i, stored := r.users[t.User]
	if !stored || r.all[i].group {
		i = client
	}
	if i < 0 || r.all[i].Connected && t.Last.Unix() > r.all[i].Since { // another client uses the name of a device
		r.strangers = append(r.strangers, t)
		return
	}
	if r.all[i].Connected || r.at.Sub(t.Last) > refusalCounts || t.Last.Unix() < r.all[i].lastSeen {
		return // it has given up, or has connected since
	}
	if all[i] == nil {
		all[i] = refusalOf(t)
	}
	all[i].addRefusals(t)
}

// refusalOf returns the problem of a client that is refused, without a count.
func refusalOf(t api.Trouble) *DeviceProblem {
	p := &DeviceProblem{Reason: t.Reason, Since: t.Since, Last: t.Last}
	p.Text, p.Topic = refusalText(t.Reason, t.Text)
	return p
}

func (p *DeviceProblem) addRefusals(t api.Trouble) {
	p.Count += t.Count
	if t.Since.Before(p.Since) {
		p.Since = t.Since
	}
}

// refusalText says why a connection was refused. will is the topic of its last will, if that is the reason.
func refusalText(reason, detail string) (text, will string) {
	text, will = refusal.Text(reason, detail)
	first, size := utf8.DecodeRuneInString(text)
	return string(unicode.ToUpper(first)) + text[size:], will
}

// addTrouble adds trouble other than a refusal.
func (e *entry) addTrouble(t api.Trouble) {
	p, why := &DeviceProblem{Count: t.Count, Since: t.Since, Last: t.Last, Reason: t.Reason, Topic: t.Text}, lost
	switch messages := phrase.Count(t.Count, "message"); {
	case isDenial(t):
		p.Text, why = "Denied: "+messages, denied
	case t.Kind == "rejected":
		p.Text = "The broker did not accept " + messages + " from it: " + t.Reason
	case t.Kind == "lost":
		p.Text = "It has lost " + messages + ": " + t.Reason
	default:
		p.Text, p.Topic, why = "Its connection broke "+phrase.Count(t.Count, "time")+" in the last hour", "", unstable
	}
	if why > e.attention {
		e.attention, e.more().problem = why, p
	}
}
