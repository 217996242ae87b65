package diagnose

import "github.com/myelin-mqtt/myelin/internal/core/judge"

// explainClient answers a question without a topic.
func (x *inquiry) explainClient() {
	x.resolveUser()
	if x.session.Connected {
		x.identifierInUse()
	} else {
		x.cannotConnect()
	}
	if f := x.instability(x.subscriber); f != nil && !x.displacement(x.subscriber, "the client") {
		r := describeInstability(f)
		if name := x.subscriber.fatalTopic(); name != "" && !x.has("disconnected") {
			r.Text += "; its last invalid message had the topic " + quote(name)
		}
		r.leads = !x.has("connection refused")
		x.Add(Some, r)
	}
	x.brokenSeries()
	x.troubleWithTopics()
	x.backlog()
	x.presence()
}

// resolveUser handles a question that gives a user name instead of a client identifier. It switches the inquiry to the
// identifier with which that user last connected.
func (x *inquiry) resolveUser() {
	isClient := x.hasSession || len(x.subscriber.connections) > 0
	login := x.lastLogin(x.Client)
	if isClient || login.At.IsZero() || len(x.refusalsOf(x.subscriber)) > 0 {
		return
	}
	x.Client = login.ClientID
	x.subscriber = pastOf(x.Client, x.Facts)
	x.session, x.hasSession = x.b.Session(x.Client)
	x.Add(remark, DeliveryReason{
		Reason: "user", Text: "this answer is about " + quote(x.Client) + ", the last client identifier of that user",
		Hint: "ask with that identifier to learn about its messages and subscriptions",
	})
}

// troubleWithTopics adds reasons for the client's dropped messages and for its last refused subscription.
func (x *inquiry) troubleWithTopics() {
	const askAgain = "ask again with that topic"
	for _, f := range x.Losses {
		r := DeliveryReason{Reason: f.Reason(), Text: f.Words().Seen, Count: int(f.Count), Last: f.Last}
		if f.Topic != "" {
			r.Text += "; the last topic was " + quote(f.Topic)
			r.Hint = askAgain
		}
		if f.Trouble == judge.IsRejected {
			r.Reason = "publisher refused"
			r.Hint = refusalHint(x.subscriber, f.Drop, f.Topic)
			x.Add(Unknown, r)
		} else {
			x.Add(Some, r)
		}
	}
	if !x.has("publisher refused") { // Losses lacks a client that has left no session, such as a sleeping sensor
		for _, r := range x.Refusals(x.Client) {
			if x.now.Sub(r.Last) < recently {
				r.leads = len(x.Reasons) == 0
				x.Add(Unknown, r)
			}
		}
	}
	if len(x.Refused) > 0 && x.Refused[0].At.After(x.subscriber.holder().Admitted) {
		x.Add(Unknown, DeliveryReason{
			Reason: "subscription refused", Text: "the broker has refused its subscription to " + quote(x.Refused[0].Filter),
			Hint: askAgain, Last: x.Refused[0].At,
		})
	}
}

// presence adds a reason that says whether the client is online. For an offline client, it adds nothing if the verdict
// is already No.
func (x *inquiry) presence() {
	h := x.subscriber
	switch end := h.last().end; {
	case x.session.Connected:
		x.Add(Unknown, DeliveryReason{
			Reason: "connected", Text: "it is online, from " + host(x.session.Address), Last: x.session.Since,
			Hint: "name a topic to learn whether it gets its messages",
		})
		if !x.has("unstable") {
			x.disconnectedBefore()
			x.reconnected()
		}
	case x.verdict() == No:
	case end != nil:
		x.Add(No, DeliveryReason{
			Reason: "absent", Text: "the client is offline; its last connection " + howEnded(end), Last: end.At,
			Hint: h.guessAt(end),
		})
	case x.hasSession:
		x.Add(No, DeliveryReason{Reason: "absent", Text: "the client is offline; " + x.neverSeen(x.Client), Last: x.session.Since})
	default:
		x.Add(No, x.noSession())
	}
}
