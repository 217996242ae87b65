package api

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/hidden"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/base/probeid"
	"github.com/myelin-mqtt/myelin/internal/core/cause"
	"github.com/myelin-mqtt/myelin/internal/core/judge"
	"github.com/myelin-mqtt/myelin/internal/core/ownclient"
	"github.com/myelin-mqtt/myelin/internal/core/recent"
	"github.com/myelin-mqtt/myelin/packet"
)

// Trouble is why a client needs attention.
type Trouble struct {
	ClientID  string    `json:"client_id" doc:"Empty: the client has sent no identifier. Only the first 1000 bytes of a longer one."`
	Kind      string    `json:"kind" doc:"lost: messages to it were dropped; rejected: its messages or subscriptions were not accepted; refused: it cannot connect; unstable: its connections break again and again."`
	Reason    string    `json:"reason" doc:"Why messages were dropped, or the name of the MQTT 5 reason code of its last connection or subscription."`
	Text      string    `json:"text,omitempty" doc:"Details of its last connection, the topic of the last message, or the last refused filter."`
	Count     uint64    `json:"count" doc:"Messages, subscriptions or connections."`
	Since     time.Time `json:"since" doc:"The first one that is remembered."`
	Last      time.Time `json:"last"`
	User      string    `json:"user,omitempty" wide:"1" doc:"The user name of its last connection."`
	Address   string    `json:"address,omitempty" doc:"Where its last connection came from."`
	Connected bool      `json:"connected"`
	AtLeast   bool      `json:"at_least,omitempty" show:"json" doc:"The broker may have forgotten earlier ones."`
	Diagnosis
}

// Diagnosis says in plain words why a connection has failed.
type Diagnosis struct {
	Seen    string `json:"seen,omitempty" show:"json" doc:"What the broker saw."`
	Usually string `json:"usually,omitempty" show:"json" doc:"What usually causes that. It is a guess."`
	Will    string `json:"will,omitempty" show:"json" doc:"The topic of its last will, if that is not allowed."`
}

// InWords returns the row that a terminal shows.
func (t Trouble) InWords() any {
	t.Reason, t.Text = t.inWords(t.Reason, t.Text)
	if t.AtLeast && t.Kind == string(judge.IsRefused) {
		t.Reason += ", at least " + phrase.Count(t.Count, "time")
	}
	return t
}

// InWords returns the row that a terminal shows.
func (e End) InWords() any {
	e.Reason, e.Text = e.inWords(e.Reason, e.Text)
	return e
}

// inWords returns the reason and the detail to display for a failed connection. If d has a plain-language description,
// that description replaces the name of the reason code. The detail is then d's explanation or, failing that, the
// original detail if it adds information.
func (d Diagnosis) inWords(reason, detail string) (words, more string) {
	if d.Seen == "" {
		return reason, detail
	}
	if strings.Contains(d.Seen, detail) || detail == cause.WrongLogin {
		detail = ""
	}
	return d.Seen, cmp.Or(d.Will, cause.Words{Usually: d.Usually}.Guess(), detail)
}

type troubleIn struct {
	Period time.Duration `query:"period" def:"1h" doc:"Only trouble within this time."`
	Limit  int           `query:"limit" def:"100" doc:"Maximum number. 0: all."`
}

// TroublePeriod is how long a problem of a client or device is reported after it happened.
const TroublePeriod = time.Hour

// MaxListed is the length in bytes to which names are truncated in lists of losses and failures. Such a list can have a
// thousand entries, and a client may choose a name of 64 KiB.
const MaxListed = 1000

// Shorten truncates text to at most MaxListed bytes, without splitting a character.
func Shorten(text string) string { return phrase.Cut(text, MaxListed) }

func trouble(ctx context.Context, s *Server, in *troubleIn) (Page[Trouble], error) {
	departed := departedPublishers(s.o.Broker, time.Now().Add(-in.Period))
	all := troubleOf(s.o.Broker, "", in.Period, seesDenials(ctx), departed...)
	all = append(all, refusedSubscribers(s.o.Broker, time.Now().Add(-in.Period), seesDenials(ctx))...)
	return Page[Trouble]{Items: all[:min(len(all), cmp.Or(max(0, in.Limit), len(all)))]}, nil
}

// seesDenials reports whether the caller may see which topics were denied. Only admins may, because denials reveal the
// access rules.
func seesDenials(ctx context.Context) bool { return SenderOf(ctx).Role == Admin }

// Trouble returns what needs attention about the clients of this node, the worst first.
func (s *Server) Trouble() []Trouble { return troubleOf(s.o.Broker, "", TroublePeriod, true) }

// troubleOf returns the trouble of a client, or of all if id is empty, together with more findings, the worst first.
func troubleOf(b *broker.Broker, id string, period time.Duration, withDenials bool, more ...judge.Finding) []Trouble {
	from := time.Now().Add(-period)
	findings := slices.Concat(LossesOf(b, id, from), more, hidden.Get(b).JudgeConnections(hidden.Get(b).Endings(id), from))
	if id == "" {
		findings = WithoutOwnClients(findings)
	}
	rank := func(f judge.Finding) int {
		order := []judge.Trouble{judge.LosesMessages, judge.IsRefused, judge.IsUnstable, judge.IsRejected}
		if f.Cause.Kind.Harmless() {
			return len(order)
		}
		return slices.Index(order, f.Trouble)
	}
	slices.SortStableFunc(findings, func(a, b judge.Finding) int { return cmp.Or(rank(a)-rank(b), b.Last.Compare(a.Last)) })
	all := []Trouble{}
	for _, f := range findings {
		t := describeFinding(&f)
		if !withDenials && (f.IsDenial() || t.Will != "") {
			t.Text = ""
			t.Will = ""
		}
		all = append(all, t)
	}
	return all
}

// WithoutOwnClients removes the findings about probes and forwards, because these clients report their problems
// themselves. Findings about a hub are kept, because a hub cannot report anything while the broker refuses its
// connection.
func WithoutOwnClients(all []judge.Finding) []judge.Finding {
	return slices.DeleteFunc(all, func(f judge.Finding) bool { return ownclient.Is(f.ClientID) && f.ClientID != probeid.Hub })
}

func describeFinding(f *judge.Finding) Trouble {
	t := Trouble{
		ClientID: Shorten(f.ClientID), Kind: string(f.Trouble), Reason: f.Reason(), Text: f.Topic, Count: f.Count, AtLeast: f.AtLeast,
		Since: f.Since, Last: f.Last, User: Shorten(f.User), Address: f.Address, Connected: f.Connected,
	}
	if !f.IsAboutMessages() {
		words := f.Words()
		t.Text = f.Cause.Text
		t.Diagnosis = Diagnosis{words.Seen, words.Usually, f.Cause.Topic}
	}
	return t
}

// LossesOf returns findings about the messages lost since the given time. They cover the client id, or all clients if
// id is empty. Expired messages are left out, because their publishers asked for the expiry. So are clients without a
// session; see departedPublishers.
func LossesOf(b *broker.Broker, id string, from time.Time) (all []judge.Finding) {
	for _, l := range b.RecentLosses(id) {
		if l.Last.Before(from) || l.Why == broker.DropExpired || l.Why == broker.DropSessionEnded {
			continue
		}
		i, ok := b.Session(l.ClientID)
		if !ok {
			continue
		}
		f := judge.Finding{
			Trouble: judge.LosesMessages, ClientID: Shorten(l.ClientID), User: Shorten(i.Username), Address: i.Address,
			Connected: i.Connected, Count: l.Messages, Since: l.First, Last: l.Last, Drop: l.Why, Topic: l.Topic,
		}
		if l.Refused {
			f.Trouble = judge.IsRejected
		}
		all = append(all, f)
	}
	return all
}

// departedPublishers returns findings about the refused messages of clients that have left no session, such as sleeping
// sensors. Many choose a new identifier for each message, so those with the same user, host and topic count as one.
func departedPublishers(b *broker.Broker, from time.Time) (all []judge.Finding) {
	losses := slices.DeleteFunc(b.RecentLosses(""), func(l broker.Loss) bool {
		_, hasSession := b.Session(l.ClientID)
		return hasSession || !l.Refused || l.Last.Before(from)
	})
	if len(losses) == 0 {
		return nil // the activities are costly
	}
	logins := map[string]cause.Peer{}
	for _, a := range b.RecentActivity().Activities {
		if a.Kind == broker.ClientConnected {
			logins[a.ClientID] = cause.Peer{User: a.Username, Address: a.Address}
		}
	}
	index := map[[4]string]int{}
	for _, l := range losses {
		login := logins[l.ClientID]
		f := judge.Finding{
			Trouble: judge.IsRejected, ClientID: l.ClientID, User: login.User, Address: login.Address,
			Count: l.Messages, Since: l.First, Last: l.Last, Drop: l.Why, Topic: l.Topic,
		}
		key := [4]string{f.User, cause.Host(f.Address), f.Topic, f.Reason()}
		if i, ok := index[key]; ok && f.Address != "" {
			all[i].Add(&f)
			continue
		}
		index[key] = len(all)
		all = append(all, f)
	}
	return all
}

// refusedSubscribers returns the clients that lack a subscription because the broker has refused it, the latest first.
// Many devices ignore the reason codes of a SUBACK, so they stay connected and get no commands.
func refusedSubscribers(b *broker.Broker, from time.Time, withDenials bool) (all []Trouble) {
	index := map[string]int{}
	for _, r := range hidden.Get(b).RefusedSubscriptions(from) {
		if ownclient.Is(r.ClientID) || !lacksSubscription(b, r.ClientID, r.Filter) {
			continue
		}
		if i, ok := index[r.ClientID]; ok {
			all[i].Count++
			all[i].Since = r.At
			continue
		}
		s, _ := b.Session(r.ClientID)
		t := Trouble{
			ClientID: Shorten(r.ClientID), Kind: string(judge.IsRejected), Reason: r.Code.String(), Count: 1, Since: r.At, Last: r.At,
			User: Shorten(s.Username), Address: s.Address, Connected: s.Connected,
		}
		t.Seen = "the broker has refused a subscription: " + t.Reason
		if withDenials || r.Code != packet.NotAuthorized {
			t.Text = r.Filter
			t.Seen = "the broker has refused the subscription to " + r.Filter + ": " + t.Reason
		}
		index[r.ClientID] = len(all)
		all = append(all, t)
	}
	return all
}

// lacksSubscription reports whether a client has a session without the filter, which may be cut as in package recent.
func lacksSubscription(b *broker.Broker, clientID, filter string) bool {
	found := false
	err := b.SubscriptionsOf(clientID, func(s broker.SubscriptionInfo) bool {
		found = phrase.Cut(s.Filter, recent.TextBytes) == filter
		return !found
	})
	return err == nil && !found
}
