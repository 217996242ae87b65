package diagnose

import (
	"cmp"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/observe/journal"
)

// The broker's recent events end with a restart, and a large fleet soon displaces them. This file finds reasons in the
// coarser records that last.

// Past is what the history and the last connections say about a question.
type Past struct {
	Stays    map[string][]Stay // by the names in the question, the latest first
	Messages []broker.Activity // of the question's topic and publisher, or else of its client; the latest first

	// These are for a question with a time.
	Recorded   bool   // the history would have the messages
	Incomplete string // why it may lack some
}

// Stay is a past or open connection.
type Stay struct {
	Client, Address string
	Began, Ended    time.Time // Ended is zero if no end is known
	Reason          string    // as in a presence message
}

func (s *Stay) spans(t time.Time) bool {
	return !s.Began.After(t) && (s.Ended.IsZero() || s.Ended.After(t))
}

// MaxPast limits each list of a Past, and the entries of the journal.
const MaxPast = 1000

// around is how far a question with a time looks before and after it.
const around = 5 * time.Minute

// day is how long a failure is worth a remark.
const day = 24 * time.Hour

// Period returns the period that the question is about, or two zero times.
func (q *Question) Period() (from, to time.Time) {
	if q.At.IsZero() {
		return from, to
	}
	return q.At.Add(-around), q.At.Add(around)
}

// Names returns the clients or users that the question names.
func (q *Question) Names() []string {
	return slices.DeleteFunc(slices.Compact([]string{q.Client, q.Publisher}), func(name string) bool { return name == "" })
}

// JournalQuery selects the entries for Facts.Journal.
func (q *Question) JournalQuery() journal.Query {
	x := journal.Query{Users: q.Names(), Clients: q.Names(), Limit: MaxPast}
	x.From, x.To = q.Period()
	if q.Publisher == "" {
		x.Topic = withoutShare(q.Topic)
	}
	return x
}

func isOf(e *journal.Found, name string) bool {
	return name != "" && (same(e.Client, name) || e.User == name)
}

// dropNamesakes keeps a client from getting the failures of other clients that log in with its identifier as their user
// name. A refused connection stays, because it may be that of the same device with a new identifier. So does a message
// to the topic of the question, whoever has sent it.
func (x *inquiry) dropNamesakes() {
	if !x.hasSession && len(x.subscriber.connections) == 0 { // the question may name a user
		return
	}
	x.Journal = slices.DeleteFunc(slices.Clone(x.Journal), func(e journal.Found) bool {
		isNamesake := e.User == x.Client && !same(e.Client, x.Client) && !same(e.Client, x.Publisher)
		isAsked := e.Action == journal.Publish && x.Publisher == "" && x.about(e.Topic)
		return isNamesake && e.Action != journal.Connect && !isAsked
	})
}

// bearsOn reports whether an entry of the journal may explain what the question asks.
func (q *Question) bearsOn(e *journal.Found) bool {
	anyTopic := q.Topic == "" || e.Topic == "" || e.OtherTopics
	switch e.Action {
	case journal.Publish:
		return (q.about(e.Topic) && q.Publisher == "") || (isOf(e, cmp.Or(q.Publisher, q.Client)) && (anyTopic || q.about(e.Topic)))
	case journal.Subscribe:
		return !q.OnlyPublisher && isOf(e, q.Client) && (anyTopic || q.fits(e.Topic))
	case journal.Receive:
		return !q.OnlyPublisher && isOf(e, q.Client) && (anyTopic || q.about(e.Topic))
	}
	return isOf(e, q.Client) || isOf(e, q.Publisher)
}

// describeEntry returns the reason for an entry of the journal.
func (x *inquiry) describeEntry(e *journal.Found) DeliveryReason {
	r := DeliveryReason{Reason: e.Reason, Text: cmp.Or(e.Client, e.User) + ": " + e.Summary(), Count: e.Count, Last: e.Last}
	if e.Last.Sub(e.First) >= time.Second {
		r.Text += "; the first was at " + clock(e.First)
	}
	if e.Denied && e.Action != journal.Receive {
		r.Hint = "`myelin ctl user explain " + string(e.Action) + " " + phrase.ShellWord(e.Topic)
		r.Hint += " --client " + phrase.ShellWord(e.Client)
		if e.User != "" {
			r.Hint += " --user " + phrase.ShellWord(e.User)
		}
		r.Hint += "` shows the ACL rules"
	}
	var why broker.DropReason
	for _, known := range broker.DropReasons() {
		if known.String() == e.Reason {
			why = known
		}
	}
	switch e.Action {
	case journal.Connect:
		r.Reason = "connection refused"
		r.Hint = "check the client's settings; the broker log has the details"
	case journal.Subscribe:
		r.Reason = "subscription refused"
	case journal.Publish:
		r.Reason = "publisher refused"
		if e.Denied {
			r.Hint = "MQTT 3 clients are not notified; " + r.Hint
		} else {
			r.Hint = refusalHint(pastOf(e.Client, x.Facts), why, e.Topic, e.Last)
		}
	default:
		r.Hint = x.lossHint(why)
	}
	return r
}

// forgottenFailures adds the latest failure of each kind that only the journal still knows.
func (x *inquiry) forgottenFailures() {
	for i := range x.Journal {
		e := &x.Journal[i]
		if !x.bearsOn(e) || !x.mayHaveForgotten(e) {
			continue
		}
		r := x.describeEntry(e)
		age := x.now.Sub(e.Last)
		switch success := x.laterSuccess(e); {
		case x.has(r.Reason):
		case e.Action == journal.Receive && age <= justNow:
			x.Add(Some, r)
		case e.Action == journal.Receive || success != "":
			if success != "" {
				r.Text += "; " + success
			}
			if age <= day {
				x.Add(remark, r)
			}
		case age > day && x.session.Connected && x.Topic == "" && !x.OnlyPublisher:
			x.Add(remark, r)
		default:
			r.leads = true
			x.Add(x.verdictOnEntry(e), r)
		}
	}
}

// verdictOnEntry returns the verdict for a refusal that no success has followed. Its cause may have been fixed since.
func (x *inquiry) verdictOnEntry(e *journal.Found) Verdict {
	if x.now.Sub(e.Last) > recently || (x.Topic == "" && !x.OnlyPublisher) {
		return Unknown
	}
	return No
}

func (x *inquiry) mayHaveForgotten(e *journal.Found) bool {
	if e.Action == journal.Connect {
		return e.Last.Before(x.ClientsSince) || e.Last.Before(x.FailuresForgotten)
	}
	return e.Last.Before(x.ClientsSince) || x.ForgotLosses
}

// laterSuccess describes what has worked since a refusal, or returns "". It may concern another topic.
func (x *inquiry) laterSuccess(e *journal.Found) string {
	switch e.Action {
	case journal.Publish:
		last := x.lastRecorded()
		for _, m := range x.Activities {
			isRelated := (same(m.ClientID, e.Client) && x.Topic == "") || x.about(m.Topic)
			if m.Kind == broker.MessagePublished && isRelated && m.At.After(last.At) {
				last = m
			}
		}
		if last.At.After(e.Last) {
			return "a later message to " + quote(last.Topic) + " was accepted"
		}
	case journal.Subscribe:
		if len(x.subs.Matching) > 0 || (x.Topic == "" && x.session.Subscriptions > 0) {
			return "the client now has " + phrase.Count(x.session.Subscriptions, "subscription")
		}
	case journal.Connect:
		for name, stays := range x.Past.Stays {
			if isOf(e, name) && len(stays) > 0 && (stays[0].Ended.IsZero() || stays[0].Ended.After(e.Last)) {
				return "the client was connected after that"
			}
		}
	}
	return ""
}

// earlierRefusedOther is like Facts.RefusedOther, according to the last day of the journal.
func (x *inquiry) earlierRefusedOther() string {
	for i := range x.Journal {
		e := &x.Journal[i]
		if e.Action == journal.Publish && isOf(e, x.Publisher) && !x.bearsOn(e) && x.now.Sub(e.Last) <= day {
			return e.Topic
		}
	}
	return ""
}

// lastRecorded returns the last message that the history has for the question, or a zero one.
func (f *Facts) lastRecorded() broker.Activity {
	if len(f.Past.Messages) == 0 {
		return broker.Activity{}
	}
	return f.Past.Messages[0]
}

// lastContact describes when an offline client last reached the broker, according to the lasting records. It returns ""
// if they do not know the client.
func (f *Facts) lastContact(name string) (text string, at time.Time) {
	for _, x := range f.Past.Stays[name] {
		if !x.Ended.IsZero() {
			return "its last connection, from " + host(x.Address) + ", ended at " + clock(x.Ended) + ": " + x.Reason, x.Ended
		}
	}
	for i := range f.Journal {
		if e := &f.Journal[i]; isOf(e, name) && e.Action != journal.Receive {
			return "it reached the broker at " + clock(e.Last), e.Last
		}
	}
	return "", at
}

// EarlierRefusals returns the refused messages to the topic of q that only the journal still knows, as reasons.
func (f *Facts) EarlierRefusals(q Question, now time.Time) []DeliveryReason {
	q.OnlyPublisher = true
	x := &inquiry{Question: q, Facts: f, now: now}
	x.forgottenFailures()
	return slices.DeleteFunc(x.Reasons, func(r DeliveryReason) bool { return r.Reason != "publisher refused" || !r.leads })
}
