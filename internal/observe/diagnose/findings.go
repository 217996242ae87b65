package diagnose

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/core/cause"
	"github.com/myelin-mqtt/myelin/internal/core/judge"
	"github.com/myelin-mqtt/myelin/internal/core/recent"
)

// This file asks package judge about the other parties of a question: the publisher, and clients at the same address.

const ownIdentifiers = "give each device its own client ID"

// findings evaluates the connection failures since the given time, and returns the findings, latest first. It considers
// only the failures for which match returns true.
func (f *Facts) findings(from time.Time, match func(*recent.Ending) bool) []judge.Finding {
	endings := recent.Endings{Forgotten: f.FailuresForgotten}
	for _, x := range f.Failures {
		if match(&x) {
			endings.All = append(endings.All, x)
		}
	}
	all := judge.Connections(endings, from, func(id string) judge.Holder { return pastOf(id, f).holder() })
	for i := range all {
		all[i].AtLeast = all[i].AtLeast || len(f.Silent) > 0
	}
	return all
}

// refusalsOf returns why a client cannot connect. People know many devices only by their user names, so the client
// identifier is also tried as a user name.
func (x *inquiry) refusalsOf(h *clientPast) []judge.Finding {
	admitted := later(x.lastLogin(h.id).At, h.holder().Admitted)
	match := func(e *recent.Ending) bool {
		asUser := strings.EqualFold(e.Username, h.id) && e.At.After(admitted)
		return e.Refused && (e.ClientID == h.id || asUser)
	}
	if all := x.findings(x.now.Add(-recently), match); len(all) > 0 {
		return all
	}
	return x.findings(time.Time{}, match) // it may have given up
}

// lastLogin returns the user's most recent connection, or the zero Activity.
func (f *Facts) lastLogin(user string) broker.Activity {
	for _, a := range slices.Backward(f.Activities) {
		if a.Kind == broker.ClientConnected && same(a.Username, user) {
			return a
		}
	}
	return broker.Activity{}
}

// refusedConnection describes the CONNECTs of a client that the broker has refused since its last connection.
func (x *inquiry) refusedConnection(h *clientPast, who string) (DeliveryReason, bool) {
	all := x.refusalsOf(h)
	if len(all) == 0 {
		return DeliveryReason{}, false
	}
	f := &all[0]
	for _, earlier := range all[1:] {
		if earlier.User == f.User && host(earlier.Address) == host(f.Address) { // it uses another identifier for each attempt
			f.Add(&earlier)
		}
	}
	return describeRefusal(f, who), true
}

func describeRefusal(f *judge.Finding, who string) DeliveryReason {
	from := host(f.Address)
	if f.User != "" {
		from += " as user " + quote(f.User)
	}
	r := DeliveryReason{
		Text: fmt.Sprintf("%s cannot connect from %s: %s", who, from, f.Words().Seen),
		Hint: connectHint(f), Count: int(f.Count), Last: f.Last,
	}
	switch {
	case f.Cause.Kind == cause.WillDenied:
		r.Text += ": " + quote(f.Cause.Topic) + "; " + decidedBy(f.Cause.Rule)
		r.Hint = "allow the client to publish to that topic, or change its last will"
	case f.Cause.Kind == cause.IdentifierInUse:
		r.Hint = ownIdentifiers
	case f.Detail != "" && f.Detail != f.Cause.Text:
		r.Text += " (" + f.Detail + ")"
	}
	return r
}

// connectHint returns advice for a client that was refused.
func connectHint(f *judge.Finding) string {
	if f.Cause.Text != cause.NeedsTLS {
		return hintFor(f.Cause)
	}
	return "enable TLS in the client; if it does not support TLS, an administrator can run `myelin ctl user set " +
		phrase.ShellWord(f.User) + " --plain`, but others on the network can then read its password and messages"
}

// hintFor returns the usual explanation for c or, if there is none, advice based on its reason code.
func hintFor(c cause.Cause) string { return cmp.Or(c.Words().Guess(), endHint(c.Code)) }

// identifierInUse adds a remark if a second device, with a different user, was refused because the connected client
// already has its identifier. The remark is needed because the person asking may mean either device.
func (x *inquiry) identifierInUse() {
	for _, f := range x.refusalsOf(x.subscriber) {
		if f.Cause.Kind != cause.IdentifierInUse || f.ClientID != x.Client {
			continue
		}
		r := describeRefusal(&f, "a second device")
		r.Reason = "identifier in use"
		r.Text += "; the other reasons apply to the device that holds the client ID"
		r.leads = x.now.Sub(f.Last) <= judge.RefusalLasts
		x.Add(remark, r)
		return
	}
}

// instability returns why the connections of a client break again and again, or nil.
func (x *inquiry) instability(h *clientPast) *judge.Finding {
	all := x.findings(x.now.Add(-recently), func(e *recent.Ending) bool { return !e.Refused && e.ClientID == h.id })
	if len(all) == 0 {
		return nil
	}
	return &all[0]
}

// unstablePublisher adds a remark if the broken connections of the publisher have something in common.
func (x *inquiry) unstablePublisher() {
	id := cmp.Or(x.Publisher, x.lastMessage().ClientID)
	if f := x.instability(pastOf(id, x.Facts)); f != nil && f.Pattern.Seen != "" && id != x.Client {
		_, r := x.describeFinding(f)
		r.Text = "the publisher " + id + ": " + r.Text
		x.Add(remark, r)
	}
}

// displacement adds a reason if two hosts keep taking over the same client identifier from each other. It reports
// whether it added the reason.
func (x *inquiry) displacement(h *clientPast, who string) bool {
	f := x.instability(h)
	if f == nil || f.Cause.Rival.Address == "" {
		return false
	}
	x.Add(Some, DeliveryReason{
		Reason: "same identifier", Text: fmt.Sprintf("%s %s: %s", who, h.id, f.Words().Seen),
		Hint: ownIdentifiers, Count: int(f.Count), Last: f.Last, leads: true,
	})
	return true
}

// refusedAtItsHost adds a reason if the subscriber is offline and the broker is refusing connections from the
// subscriber's last address. The parameter end is the subscriber's disconnection.
func (x *inquiry) refusedAtItsHost(end *broker.Activity) {
	refusals := x.findings(x.now.Add(-recently), func(e *recent.Ending) bool { return e.Refused })
	if f := judge.RefusedAt(refusals, end.Address, end.At); f != nil {
		r := describeRefusal(f, "the device is offline, and a client at its last address")
		r.Reason = "connection refused"
		x.Add(No, r)
	}
}

// refusedAtAddress handles a question that gives an IP address instead of a client identifier. It adds a reason if a
// connection from there was refused, and no client has connected from there since.
func (x *inquiry) refusedAtAddress() {
	var login broker.Activity
	for _, a := range x.Activities {
		if a.Kind == broker.ClientConnected && cause.Host(a.Address) == x.Client {
			login = a
		}
	}
	all := x.findings(x.now.Add(-recently), func(e *recent.Ending) bool {
		matters := login.At.IsZero() || (e.At.After(login.At) && !e.Cause.Kind.Harmless())
		return e.Refused && cause.Host(e.Address) == x.Client && matters
	})
	if len(all) == 0 {
		return
	}
	who := "a client"
	if all[0].ClientID != "" {
		who = quote(all[0].ClientID)
	}
	r := describeRefusal(&all[0], who)
	r.Reason = "connection refused"
	if login.ClientID != "" {
		r.Text += "; the last client that connected from there was " + quote(login.ClientID)
	}
	x.Add(No, r)
}

// namelessFailures describes the latest connections that failed before they sent a client identifier.
func (x *inquiry) namelessFailures() string {
	const shown = 3
	all := x.findings(x.now.Add(-recently), func(e *recent.Ending) bool { return e.Refused && e.ClientID == "" })
	var texts []string
	for _, f := range all[:min(len(all), shown)] {
		texts = append(texts, fmt.Sprintf("from %s at %s: %s", host(f.Address), clock(f.Last), f.Words()))
	}
	if len(all) > shown {
		texts = append(texts, "`myelin ctl client trouble` lists more")
	}
	return strings.Join(texts, "; ")
}
