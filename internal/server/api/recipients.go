package api

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/internal/core/privileged"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/topic"
)

// This file decides whose outcomes count for a caller who waits for a command.

// maxRecipients is the number of recipients that an answer names, and maxNames the number that a caller may name.
const (
	maxRecipients = 10
	maxNames      = 100
)

// Recipient is a client that a tracked message was for.
type Recipient struct {
	Client    string `json:"client" doc:"Client ID. A bridge is $forward/NAME, and a leaf's link is $leaf."`
	State     string `json:"state" enum:"waiting,acknowledged,rejected,sent,dropped,unmatched"`
	Reason    string `json:"reason,omitempty" doc:"Why the message was dropped."`
	Code      int    `json:"code,omitempty" doc:"Reason code of a rejection."`
	Uncertain bool   `json:"uncertain,omitempty" doc:"The message was dropped, but the client may have it, or may still get it."`
	Ignored   bool   `json:"ignored,omitempty" doc:"It does not decide the result: to does not name it, or it matches only through a filter such as #."`
}

// String returns the client with its state, for a terminal.
func (r Recipient) String() string {
	text := fault.Quote(r.Client) + " " + r.State
	if r.Reason != "" {
		text += " (" + r.Reason + ")"
	}
	if r.Ignored {
		text += ", ignored"
	}
	return text
}

// Absentee is a name in `to` that stands for no recipient.
type Absentee struct {
	Name string `json:"name"`
	Why  string `json:"why"`
}

// audience tells the recipients that decide the result of a command from those that only watch.
type audience struct {
	b     *broker.Broker
	topic string
	names []addressee // empty: all but the bystanders decide

	isDiscreet  bool            // the caller may learn nothing about other clients
	isBystander map[string]bool // remembers the answers, by client
}

// addressee is a name in `to`, with the clients that it stands for.
type addressee struct {
	name    string
	user    string
	clients []string
	isKnown bool // as a device
}

// audienceOf resolves the names of users, devices, clients and bridges.
func (s *Server) audienceOf(ctx context.Context, name string, to []string) (*audience, error) {
	if len(to) > maxNames || slices.Contains(to, "") {
		return nil, BadRequest(fmt.Sprintf("to: give at most %d names, and no empty one", maxNames), "")
	}
	a := &audience{b: s.o.Broker, topic: name, isDiscreet: SenderOf(ctx).Role == User, isBystander: map[string]bool{}}
	for _, name := range to {
		x := addressee{name: name, user: strings.TrimPrefix(name, "user:")}
		x.clients = []string{name, strings.TrimPrefix(name, "client:"), broker.ForwardPrefix + name}
		if name == "leaf" { // as in the list of forwards
			x.clients = append(x.clients, store.LeafID)
		}
		if _, isClient := a.b.Session(name); !isClient && s.o.ClientsOfDevice != nil {
			var clients []string
			clients, x.isKnown = s.o.ClientsOfDevice(ctx, s, name)
			x.clients = append(x.clients, clients...)
		}
		a.names = append(a.names, x)
	}
	return a, nil
}

func (a *audience) isNamed(x *addressee, client string) bool {
	return client != "" && (slices.Contains(x.clients, client) || privileged.Of(a.b).UserOf(client) == x.user)
}

// decides reports whether the outcome of a recipient counts.
func (a *audience) decides(client string) bool {
	if a.isExcepted(client) {
		return false
	}
	if len(a.names) > 0 {
		return slices.ContainsFunc(a.names, func(x addressee) bool { return a.isNamed(&x, client) })
	}
	is, isKnown := a.isBystander[client]
	if !isKnown {
		is = a.matchesOnlyByWildcards(client)
		a.isBystander[client] = is
	}
	return !is
}

// isExcepted reports whether a client is a link that leaves the topic out.
func (a *audience) isExcepted(client string) bool {
	return isLink(client) && privileged.Of(a.b).Forwards().Omits(client, a.topic)
}

// matchesOnlyByWildcards reports whether a client subscribes to the topic, but with no filter that has a literal level.
func (a *audience) matchesOnlyByWildcards(client string) (only bool) {
	_ = a.b.SubscriptionsOf(client, func(x broker.SubscriptionInfo) bool { // a session that has ended counts
		f, err := topic.ParseFilter(x.Filter)
		if err != nil || !topic.Match(f.Filter, a.topic) {
			return true
		}
		only = strings.Trim(f.Filter, "+#/") == ""
		return only
	})
	return only
}

// absentees returns the names that stand for none of the given recipients.
func (a *audience) absentees(recipients []string) (all []Absentee) {
	for i := range a.names {
		x := &a.names[i]
		if !slices.ContainsFunc(recipients, func(client string) bool { return a.isNamed(x, client) }) {
			all = append(all, Absentee{x.name, a.whyAbsent(x)})
		}
	}
	return all
}

func (a *audience) whyAbsent(x *addressee) string {
	if a.isDiscreet {
		return "it is unknown or offline, or does not subscribe to the topic"
	}
	why := "no client, user, device or bridge with a session has this name"
	if x.isKnown {
		why = "it is offline and has no persistent session, or it is behind a bridge or gateway that to must name"
	}
	for _, client := range x.clients {
		session, exists := a.b.Session(client)
		if !exists {
			continue
		}
		if a.isExcepted(client) {
			return "its setting except covers the topic"
		}
		why = "it has no subscription that matches the topic"
		_ = a.b.SubscriptionsOf(client, func(sub broker.SubscriptionInfo) bool { // it fails if the session has just ended
			if f, err := topic.ParseFilter(sub.Filter); err != nil || !topic.Match(f.Filter, a.topic) {
				return true
			}
			why = "it may not read the topic, shares its subscription, or is no client or bridge"
			if !session.Connected && sub.Options.QoS() == 0 {
				why = "it is offline, and its subscription has QoS 0"
			}
			return false
		})
		break
	}
	return why
}

// standing is what has become of a message so far.
type standing struct {
	rows      []outcome.Recipient
	counts    outcome.Counts // of all recipients
	deciding  []outcome.Recipient
	pruned    outcome.Counts
	absentees []Absentee
}

// standingOf reads the outcomes of a message.
func (a *audience) standingOf(ctx context.Context, id outcome.ID) (x standing, _ error) {
	ledger, err := privileged.Of(a.b).Outcomes(ctx)
	if err != nil {
		return x, err
	}
	x.counts = ledger.Query(outcome.Query{Selection: outcome.Selection{ID: id}}).Counts
	x.rows, x.pruned = ledger.Recipients(id)
	var clients []string
	for _, r := range x.rows {
		if a.decides(r.Client) {
			x.deciding = append(x.deciding, r)
			clients = append(clients, r.Client)
		}
	}
	x.absentees = a.absentees(clients)
	return x, nil
}

// await returns the standing of a message as soon as no deciding recipient waits, or when the time is over.
func (a *audience) await(ctx context.Context, id outcome.ID, wait time.Duration) (standing, error) {
	const longestPause = 250 * time.Millisecond
	end := time.Now().Add(wait)
	for pause := time.Millisecond; ; pause = min(pause+pause/2, longestPause) {
		x, err := a.standingOf(ctx, id)
		left := time.Until(end)
		if err != nil || left <= 0 || !slices.ContainsFunc(x.deciding, isWaiting) {
			return x, err
		}
		if err := clock.Sleep(ctx, min(pause, left)); err != nil {
			return x, err
		}
	}
}

func isWaiting(r outcome.Recipient) bool { return r.State == outcome.Waiting }

func hasArrived(r outcome.Recipient) bool {
	return r.State == outcome.Acknowledged || r.State == outcome.Sent
}

// hasArrived reports whether the message has deciding recipients, and all of them have it. A pruned row counts, because
// it is no longer known whose it was.
func (x *standing) hasArrived() bool {
	prunedArrivals := outcome.Counts{Acknowledged: x.pruned.Acknowledged, Sent: x.pruned.Sent}
	hasAny := len(x.deciding) > 0 || prunedArrivals != outcome.Counts{}
	isMissing := func(r outcome.Recipient) bool { return !hasArrived(r) }
	return hasAny && x.pruned == prunedArrivals && x.absentees == nil && !slices.ContainsFunc(x.deciding, isMissing)
}

// listed returns the first recipients: those that lack the message lead, and among them those that decide.
func (a *audience) listed(x *standing) (all []Recipient) {
	var ranked [4][]outcome.Recipient
	for _, r := range x.rows {
		rank := 0
		if hasArrived(r) {
			rank += 2
		}
		if !a.decides(r.Client) {
			rank++
		}
		if r.Client != "" {
			ranked[rank] = append(ranked[rank], r)
		}
	}
	if len(a.names) > 0 { // the named ones must not be crowded out
		ranked[1], ranked[2] = ranked[2], ranked[1]
	}
	for _, rows := range ranked {
		slices.SortFunc(rows, func(a, b outcome.Recipient) int { return cmp.Compare(a.Client, b.Client) })
		for _, r := range rows[:min(len(rows), maxRecipients-len(all))] {
			y := Recipient{Client: r.Client, State: r.State.String(), Code: int(r.Code), Uncertain: r.Uncertain}
			y.Ignored = !a.decides(r.Client)
			if r.State == outcome.Dropped {
				y.Reason = r.Reason.String()
			}
			all = append(all, y)
		}
	}
	return all
}
