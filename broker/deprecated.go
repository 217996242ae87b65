package broker

import (
	"github.com/myelin-mqtt/myelin/internal/base/hidden"
	"github.com/myelin-mqtt/myelin/internal/core/stampframe"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/core/transport"
)

// Names from earlier releases. They keep working.

type (
	// End is the former name of Failure.
	//
	// Deprecated: use Failure.
	End = Failure
	// Place is the former name of SessionCursor.
	//
	// Deprecated: use SessionCursor.
	Place = SessionCursor
	// Holder is the former name of SessionQueue.
	//
	// Deprecated: use SessionQueue.
	Holder = SessionQueue
	// HolderOrder is the former name of QueueOrder.
	//
	// Deprecated: use QueueOrder.
	HolderOrder = QueueOrder
	// Queues is the former name of QueueReport.
	//
	// Deprecated: use QueueReport.
	Queues = QueueReport
	// Waiter is the former name of DelayReporter.
	//
	// Deprecated: use DelayReporter.
	Waiter = DelayReporter
	// RoleTeller is the former name of RoleProvider.
	//
	// Deprecated: use RoleProvider.
	RoleTeller = RoleProvider
	// LostGrant is the former name of UnknownGrant.
	//
	// Deprecated: use UnknownGrant.
	LostGrant = UnknownGrant
)

// Reviewer is a Revalidator with a different method name. The broker uses it in the same way.
//
// Deprecated: use Revalidator.
type Reviewer interface {
	Authenticator
	Stands(c *Client) bool
}

// Ends is the former name of RecentFailures.
//
// Deprecated: use RecentFailures.
func (b *Broker) Ends(clientID string) []Failure { return b.RecentFailures(clientID) }

// HeldForSlow is the former name of SlowClientBacklog.
//
// Deprecated: use SlowClientBacklog.
func (b *Broker) HeldForSlow() (messages, bytes int64) { return b.SlowClientBacklog() }

// Rejudge is the former name of Reauthorize.
//
// Deprecated: use Reauthorize.
func (b *Broker) Rejudge() { b.Reauthorize() }

// Review is the former name of RevalidateClients.
//
// Deprecated: use RevalidateClients.
func (b *Broker) Review() { b.RevalidateClients() }

// RecheckUsers rechecks the credentials and subscriptions of each connected client for whose user name the function
// changed returns true.
//
// Deprecated: use RevalidateClients and Reauthorize.
func (b *Broker) RecheckUsers(changed func(username string) bool) {
	hidden.Get(b).RecheckUsers(changed)
}

// SetBridgeState publishes the connection state of one of this broker's bridges under $SYS.
//
// Deprecated: only `myelin serve` needs it.
func (b *Broker) SetBridgeState(clientID string, up bool) { hidden.Get(b).SetBridgeState(clientID, up) }

// Identity returns a random string by which bridges recognize this broker. All nodes of a cluster share it.
//
// Deprecated: only `myelin serve` needs it.
func (b *Broker) Identity() string { return hidden.Get(b).Identity() }

// SetIdentity gives a single broker the Identity of an earlier run. Call it before Serve.
//
// Deprecated: only `myelin serve` needs it.
func (b *Broker) SetIdentity(identity string) { hidden.Get(b).SetIdentity(identity) }

// DescriptorLimit returns how many file descriptors the process may open.
//
// Deprecated: use Broker.Limits.
func DescriptorLimit() int { return transport.MaxFiles() }

// Descriptors returns how many file descriptors the process may open, and how many clients that allows.
//
// Deprecated: use Limits.
func (b *Broker) Descriptors() (limit, clients int) { return hidden.Get(b).Descriptors() }

// NewNode creates a broker that is a node of a cluster. It calls open to get the cluster's store. Other modules cannot
// use it, because its types are internal.
//
// Deprecated: only `myelin serve` needs it.
func NewNode(o Options, open func(store.Node) (store.Cluster, error)) (*Broker, error) {
	hidden.Get(&o).OpenCluster = open
	return New(o)
}

// Forward returns the forward with the given client ID, which must begin with $. Repeated calls return the same value.
//
// Deprecated: use package forward.
func (b *Broker) Forward(id string) *Forward { return hidden.Get(b).Forward(id) }

// ForwardFilter is a subscription of a Forward, with a Filter and a QoS. If Patient is set, messages with QoS 0 are
// queued too. If Retained is set, the matching retained messages are queued when the filter is first added.
//
// Deprecated: use package forward.
type ForwardFilter = store.ForwardFilter

// ErrElsewhere means that another cluster node holds the Forward.
//
// Deprecated: only `myelin serve` needs it.
var ErrElsewhere = store.ErrElsewhere

// StampsProperty is the user property with which a CONNECT asks for stamps. The broker then sends a Stamp before each
// stored message, in a frame whose first byte is StampFrame.
//
// Deprecated: use package forward.
const (
	StampsProperty = stampframe.Property
	StampFrame     = stampframe.FirstByte
)

// Stamp records when and from whom the broker accepted a message.
//
// Deprecated: use package forward.
type Stamp = stampframe.Stamp

// ParseStampFrame reads the body of a StampFrame.
//
// Deprecated: use package forward.
func ParseStampFrame(body []byte) (s Stamp, ok bool) { return stampframe.Parse(body) }
