package privileged

import (
	"context"
	"net"

	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/internal/core/ownclient"
	"github.com/myelin-mqtt/myelin/internal/core/snapshot"
	"github.com/myelin-mqtt/myelin/packet"
)

// Operator acts on sessions and messages on behalf of an administrator, and connects Myelin's own clients.
type Operator interface {
	// Subscribe adds a subscription to a persistent session on its client's behalf, subject to the client's limits and
	// access rules. If user is not empty, the session must belong to that user. If create is true, a missing session is
	// created.
	//
	// In a cluster, if the client is connected, call Subscribe on the client's node. If the subscription is refused,
	// the error is a *packet.Error with a SUBACK reason code.
	Subscribe(ctx context.Context, clientID, filter string, q packet.QoS, user string, create bool) error

	// Unsubscribe removes a subscription from a persistent session. It does not end the session.
	Unsubscribe(ctx context.Context, clientID, filter string) error

	// PublishAndCount is like the public Publish, and counts the clients that get the message. It leaves out Myelin's
	// own clients.
	PublishAndCount(ctx context.Context, m packet.Message, from snapshot.Origin) (reach snapshot.Reach, err error)
	// MayUse asks the access rules, and waits for their answer.
	MayUse(ctx context.Context, use snapshot.Use) (bool, error)
	// Subscribers returns the clients that would be recipients of a tracked message with QoS 1, in no order.
	Subscribers(topic string) (clientIDs []string, err error)

	// Outcomes returns the ledger, once it has the rows of all messages that were accepted before the call. It must not
	// be changed or kept.
	Outcomes(ctx context.Context) (*outcome.Ledger, error)

	// WithdrawTracked deletes the retained copies of the selected messages, and drops them from all queues. When it
	// returns without an error, the change is durable. A dry run only counts.
	WithdrawTracked(ctx context.Context, s outcome.Selection, dryRun bool) (outcome.Withdrawal, error)
	// RetainedTracked returns the sorted topics whose retained copies WithdrawTracked would delete.
	RetainedTracked(s outcome.Selection) (topics []string)

	// Withdraw drops the selected messages that wait for a client at the time of the call, and keeps the session. When
	// it returns without an error, the change is durable.
	//
	// In a cluster, if the client is connected, call Withdraw on the client's node. Otherwise the error is
	// ErrConnected. The session of a forward counts as missing.
	Withdraw(ctx context.Context, clientID string, selection snapshot.Selection) (snapshot.Withdrawal, error)

	// DeleteRetained deletes retained messages, and publishes nothing. In a cluster that has an older format it fails,
	// even if there are no topics.
	DeleteRetained(ctx context.Context, topics []string) error

	// DiscardWillsOf sets the function that selects the clients whose wills are not published. It must return
	// immediately, and must not call the broker.
	DiscardWillsOf(selects func(clientID string) bool)

	// RecheckUsers checks the credentials and the subscriptions of connected clients again, if changed returns true for
	// their user name. Other connections are not woken. changed must return immediately, and must not call the broker.
	RecheckUsers(changed func(username string) bool)

	// DialCtl returns an in-process connection for a client that the API has admitted. The client has no user name and
	// no presence message, may use all topics, and does not count towards MaxConnections. Otherwise it is an ordinary
	// client.
	DialCtl() (net.Conn, error)

	// Claims returns the client identifiers that the probes of this process have claimed.
	Claims() *ownclient.Claims
}
