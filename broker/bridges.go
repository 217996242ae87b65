package broker

import (
	"crypto/rand"
	"slices"
	"strconv"
	"strings"

	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/packet"
)

// A bridge reports whether it is connected with a retained message and a will to $SYS/broker/connection/NAME/state.
// Every client may do so for its own client identifier, because MQTT 5 bridges do not say that they are bridges.
const (
	bridgePrefix = "$SYS/broker/connection/"
	bridgeSuffix = "/state"
	// maxBridges limits the number of states, because clients may use any identifier.
	maxBridges = 1024
)

// isBridgeState reports whether this is such a message from the client.
func isBridgeState(clientID string, name, payload []byte) bool {
	return len(payload) == 1 && (payload[0] == '0' || payload[0] == '1') &&
		len(name) == len(bridgePrefix)+len(clientID)+len(bridgeSuffix) &&
		string(name[:len(bridgePrefix)]) == bridgePrefix &&
		string(name[len(bridgePrefix):len(bridgePrefix)+len(clientID)]) == clientID &&
		string(name[len(bridgePrefix)+len(clientID):]) == bridgeSuffix &&
		!strings.ContainsAny(clientID, "/+#")
}

// onBridgeState handles such a message.
func (c *conn) onBridgeState(t *worker, p *packet.Publish, v sess.Verdict) error {
	if !t.setBridgeState(p) {
		t.access.Rule = "too many bridges"
		return c.denyPublish(t, p, v)
	}
	if v.Ack != 0 {
		c.ack(t, v.Ack, p.ID, packet.Success)
	}
	return nil
}

// setBridgeState retains and publishes the state with the broker's own topics. It returns false if there are too many
// bridges.
func (t *worker) setBridgeState(p *packet.Publish) bool {
	name := string(p.Topic())
	if _, known := t.b.sys.Get(name); !known && t.b.bridges.Add(1) > maxBridges {
		t.b.bridges.Add(-1)
		return false
	}
	t.setSys(name, string(p.Payload()))
	return true
}

// SetBridgeState publishes whether a bridge of this broker with a client identifier is connected.
func (b *Broker) SetBridgeState(clientID string, up bool) {
	b.apiCalls.RLock()
	defer b.apiCalls.RUnlock()
	if b.isClosed() {
		return
	}
	t := b.borrow()
	defer b.giveBack(t)
	t.setSys(bridgePrefix+clientID+bridgeSuffix, map[bool]string{false: "0", true: "1"}[up])
}

// Identity returns a random text by which bridges know this broker, so that they can end loops. All nodes of a cluster
// have the same one. That of a single broker lasts until Close, unless SetIdentity has set it.
func (b *Broker) Identity() string {
	if b.cluster != nil {
		return b.cluster.Identity()
	}
	if b.identity.Load() == nil {
		b.identity.CompareAndSwap(nil, new(rand.Text()))
	}
	return *b.identity.Load()
}

// SetIdentity gives a single broker the Identity of an earlier run. Call it before Serve.
func (b *Broker) SetIdentity(identity string) { b.identity.Store(&identity) }

// asBridge adds the options to an MQTT 3.x bridge's subscriptions that MQTT 5 bridges ask for: No Local and Retain As
// Published.
func asBridge(filters []packet.Subscription) {
	for i := range filters {
		f := &filters[i]
		f.Options |= packet.RetainAsPublished
		if !strings.HasPrefix(f.Filter, "$share/") {
			f.Options |= packet.NoLocal
		}
	}
}

func isLeaf(k *packet.Connect) bool {
	return slices.Contains(k.User, packet.UserProperty{Key: "myelin", Value: "leaf"})
}

// limitsForLeaf returns the limits for which a CONNACK has no property, if the client says that it is a leaf or a
// bridge, and the Identity. Without them a leaf could not tell a payload that is too large from a full disk, and would
// send it again forever.
func (c *conn) limitsForLeaf(t *worker) []packet.UserProperty {
	if !isLeaf(&c.connect.Connect) {
		return nil
	}
	return []packet.UserProperty{
		{Key: "max_payload_size", Value: strconv.Itoa(t.opts.MaxPayloadSize)},
		{Key: "max_topic_levels", Value: strconv.Itoa(t.opts.quotaFor(c.sharedClient()).MaxTopicLevels)},
		{Key: "myelin_identity", Value: c.b.Identity()},
	}
}
