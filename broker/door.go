package broker

import (
	"context"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/hidden"
	"github.com/myelin-mqtt/myelin/internal/core/recent"
	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// The program needs more of the broker than other modules should rely on. It gets there with hidden.Get:
//
//	hidden.Get(b).RecheckUsers(changed)

type (
	//lint:ignore U1000 Broker embeds it, and hidden.Get calls its method.
	programDoor = hidden.Field[forProgram]
	optionsDoor = hidden.Field[programOptions]
)

// programOptions are behind the door of Options.
type programOptions struct {
	// OpenCluster makes the broker a node of a cluster. It returns the store.
	OpenCluster func(store.Node) (store.Cluster, error)
	// NodeCertificate describes the certificate for the other nodes, for Stats and $SYS. It may be nil.
	NodeCertificate func() (end time.Time, faulty bool)
	// UseCatalog is called once by New with the catalog of the store, or with nil if there is none, before it recovers
	// sessions or asks the Authenticator or the Authorizer. An error makes New fail.
	UseCatalog func(store.Catalog) error
}

// forProgram is behind the door of a Broker.
type forProgram struct{ b *Broker }

// SetBridgeState publishes whether a bridge of this broker with a client identifier is connected.
func (p forProgram) SetBridgeState(clientID string, up bool) {
	state := map[bool]string{false: "0", true: "1"}[up]
	_ = p.b.withWorker(func(w *worker) { w.setSys(bridgePrefix+clientID+bridgeSuffix, state) }) // a closed broker has no readers
}

// RecheckUsers does what RevalidateClients and Reauthorize do, but only for the clients whose user name changed
// reports. Other connections are not woken. changed must return immediately, and must not call the broker.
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

// Identity returns a random text by which bridges know this broker, so that they can end loops. All nodes of a cluster
// have the same one. That of a single broker lasts until Close, unless SetIdentity has set it.
func (p forProgram) Identity() string { return p.b.shape.identity() }

// SetIdentity gives a single broker the Identity of an earlier run. Call it before Serve.
func (p forProgram) SetIdentity(identity string) { p.b.identity.Store(&identity) }

// Denials is Broker.Denials with the QoS and the RETAIN flag of each message.
func (p forProgram) Denials(username string) []recent.Denial { return p.b.recent.Denials(username) }

// Descriptors returns how many file descriptors the process may have, and how many clients they are enough for.
func (p forProgram) Descriptors() (limit, clients int) { return p.b.files.limit, p.b.files.clients }

// Forward returns the forward with a client identifier, which must begin with $. It is the same one each time. Reserve
// and Subscribe create its session.
func (p forProgram) Forward(id string) *Forward {
	f, _ := p.b.forwardByID.LoadOrStore(id, &Forward{b: p.b, id: id})
	return f.(*Forward)
}

// Forwards returns what the program, the broker and its store know about all forwards.
func (p forProgram) Forwards() *store.Forwards { return &p.b.forwards }

// Requeue is Forward.Publish for several payloads, in order. After an error some of them may be published.
func (p forProgram) Requeue(ctx context.Context, topic string, payloads ...[]byte) (err error) {
	all := make([]*packet.Publish, len(payloads))
	for i, payload := range payloads {
		all[i], err = packet.NewPublish(&Message{Topic: topic, Payload: payload, QoS: packet.ExactlyOnce}, uint32(p.b.now()/1e9))
		if err != nil {
			return err
		}
	}
	return p.b.publishAndWait(ctx, store.Inbound{Redelivery: true}, all...)
}

// RetainOwn retains a payload on topics below ForwardPrefix. An empty one removes their messages.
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

// PipeForwards lets the forwards of a broker with the goroutine driver run in the virtual time of a test.
func (p forProgram) PipeForwards() { p.b.forwardListener().UsePipes() }
