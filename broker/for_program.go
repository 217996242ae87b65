package broker

import (
	"context"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/hidden"
	"github.com/myelin-mqtt/myelin/internal/core/messagerule"
	"github.com/myelin-mqtt/myelin/internal/core/recent"
	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// The myelin program needs methods and options that other modules should not rely on. It reaches them with hidden.Get:
//
//	hidden.Get(b).RecheckUsers(changed)

type (
	//lint:ignore U1000 Broker embeds it, and hidden.Get calls its method.
	hiddenMethods = hidden.Field[forProgram]
	hiddenOptions = hidden.Field[programOptions]
)

// programOptions are the options that only the myelin program can set, through hidden.Get.
type programOptions struct {
	// OpenCluster makes the broker a node of a cluster. It returns the store.
	OpenCluster func(store.Node) (store.Cluster, error)
	// NodeCertificate describes the certificate that this node presents to other nodes, for Stats and $SYS. It may be
	// nil.
	NodeCertificate func() (end time.Time, faulty bool)
	// UseCatalog receives the catalog of the store, or nil if the store has none. New calls it once, before recovering
	// sessions and before using the Authenticator or the Authorizer. An error makes New fail.
	UseCatalog func(store.Catalog) error
	// Messages gives the messages of some topics a stamp or an expiry. Reload replaces the list.
	Messages messagerule.List
}

// forProgram has the broker's methods that only the myelin program can call, through hidden.Get.
type forProgram struct{ b *Broker }

// SetBridgeState publishes the connection state of one of this broker's bridges under $SYS.
func (p forProgram) SetBridgeState(clientID string, up bool) {
	state := map[bool]string{false: "0", true: "1"}[up]
	_ = p.b.withWorker(func(w *worker) { w.setSys(bridgePrefix+clientID+bridgeSuffix, state) }) // a closed broker has no readers
}

// RecheckUsers checks the credentials and the subscriptions of connected clients again, if changed returns true for
// their user name. Other connections are not woken. changed must return immediately, and must not call the broker.
func (p forProgram) RecheckUsers(changed func(username string) bool) {
	b := p.b
	b.revalidations.Add(1)
	b.registry.eachConnected(func(c *conn) {
		if who := c.client.Load(); who == nil || changed(who.Username) {
			c.signal(sigRevalidate | sigReauthorize)
		}
	})
	b.requestReview()
}

// Identity returns a random string by which bridges recognize this broker, so that they can break loops. All nodes of a
// cluster share it. A single broker gets a new identity at each start, unless SetIdentity is called.
func (p forProgram) Identity() string { return p.b.shape.identity() }

// SetIdentity gives a single broker the Identity of an earlier run. Call it before Serve.
func (p forProgram) SetIdentity(identity string) { p.b.identity.Store(&identity) }

// Denials returns what the Authorizer has recently denied to a user. Unlike Broker.Denials, it includes the QoS and the
// RETAIN flag of each message.
func (p forProgram) Denials(username string) []recent.Denial { return p.b.recent.Denials(username) }

// Descriptors returns how many file descriptors the process may have, and how many clients they are enough for.
func (p forProgram) Descriptors() (limit, clients int) { return p.b.files.limit, p.b.files.clients }

// Forward returns the forward with the given client identifier, which must begin with $. Repeated calls return the same
// value. To create its session, call Reserve and then Subscribe.
func (p forProgram) Forward(id string) *Forward {
	f, _ := p.b.forwardByID.LoadOrStore(id, &Forward{b: p.b, id: id})
	return f.(*Forward)
}

// Forwards returns the table of forwards that the program, the broker and the store share.
func (p forProgram) Forwards() *store.Forwards { return &p.b.forwards }

// RetainOwn retains a payload on topics below ForwardPrefix. An empty payload removes the retained messages.
func (p forProgram) RetainOwn(ctx context.Context, payload []byte, topics ...string) (err error) {
	all := make([]*packet.Publish, len(topics))
	for i, topic := range topics {
		m := &Message{Topic: topic, Payload: payload, QoS: packet.AtLeastOnce, Retain: true}
		all[i], err = packet.NewPublish(m, uint32(p.b.now()/1e9))
		if err != nil {
			return err
		}
	}
	return p.b.publishAndWait(ctx, store.Inbound{}, all...)
}

// QueuePolicy returns what a full queue does. In a cluster it may differ from the options.
func (p forProgram) QueuePolicy() sess.Policy { return p.b.shape.rules().Queue.Policy }

// PipeForwards makes forwards connect through in-memory pipes, so that tests can run them in virtual time. It requires
// the goroutine driver.
func (p forProgram) PipeForwards() { p.b.forwardListener().UsePipes() }
