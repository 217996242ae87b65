package users

import (
	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/access/acl"
	"github.com/myelin-mqtt/myelin/internal/server/accounts"
)

// maxListedLosses limits losses.first.
const maxListedLosses = 100

// losses describes the subscriptions that a change of users or roles would end, for both online and offline clients.
type losses struct {
	subscriptions int
	waiting       int // messages in the queues of the sessions that lose a subscription
	first         []EndedSubscription
}

func lossesOf(b *broker.Broker, after accounts.Outlook) (lost losses) {
	var session broker.SessionInfo
	counted := false // the messages of that session
	b.Subscriptions(0, "", func(x broker.SubscriptionInfo) bool {
		if x.ClientID != session.ClientID {
			session, _ = b.Session(x.ClientID) // a session that has just ended has no user
			counted = false
		}
		if !after.Concerns(session.Username) || keeps(b, after, &session, x.Filter) {
			return true
		}
		lost.subscriptions++
		if !counted {
			lost.waiting += session.Queued + session.Inflight
			counted = true
		}
		if len(lost.first) < maxListedLosses {
			lost.first = append(lost.first, EndedSubscription{x.ClientID, session.Username, x.Filter})
		}
		return true
	})
	return lost
}

// keeps reports whether a session may keep its subscription to filter after a change. The client's address, its
// listener and the rules in its credentials are considered only if it is connected to this node.
func keeps(b *broker.Broker, after accounts.Outlook, session *broker.SessionInfo, filter string) bool {
	if after.Removes(session.Username) {
		return false
	}
	who, _ := b.ConnectedClient(session.ClientID)
	q := acl.Query{
		User: session.Username, Client: session.ClientID, Topic: filter,
		Address: who.Address, Listener: who.Listener, TLS: acl.Encrypted(who.Listener),
	}
	if q.CheckTopic() != nil {
		return true
	}
	decision, _ := after.Explain(&q, who.Grant)
	return decision.Allow || decision.Delegated
}
