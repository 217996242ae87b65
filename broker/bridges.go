package broker

import (
	"bytes"
	"slices"
	"strconv"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/core/privileged"
	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// A bridge reports whether it is connected with a retained message and a will to $SYS/broker/connection/NAME/state.
// Every client may do so for its own client identifier, because MQTT 5 bridges do not say that they are bridges.
//
// The access rules apply to the state. But Mosquitto sends it by default, and its bridge works without it, so a denial
// neither refuses the connection nor counts as a problem of the client.
const (
	bridgePrefix = "$SYS/broker/connection/"
	bridgeSuffix = "/state"
	// The number of states is limited, because clients may use any identifier. The limit follows the memory.
	leastBridges = 1024
	bridgeBudget = 32 << 10 // bytes of memory for each state
)

// isBridgeState reports whether a topic and a payload are a valid connection state of the bridge with this client
// identifier: "0" or "1" on $SYS/broker/connection/ID/state.
func isBridgeState(clientID string, name, payload []byte) bool {
	if len(payload) != 1 || (payload[0] != '0' && payload[0] != '1') {
		return false
	}
	id, hasPrefix := bytes.CutPrefix(name, []byte(bridgePrefix))
	id, hasSuffix := bytes.CutSuffix(id, []byte(bridgeSuffix))
	return hasPrefix && hasSuffix && string(id) == clientID && !strings.ContainsAny(clientID, "/+#")
}

// onBridgeState handles a PUBLISH in which a bridge reports its connection state.
func (c *conn) onBridgeState(w *worker, p *packet.Publish, v sess.Verdict) error {
	if !w.setBridgeState(p) {
		return c.denyPublish(w, p, v, "too many bridges")
	}
	if v.Ack != 0 {
		c.ack(w, v.Ack, p.ID, packet.Success)
	}
	return nil
}

// setBridgeState retains and publishes the state of a bridge as a $SYS value. It returns false if there are too many
// bridges.
func (w *worker) setBridgeState(p *packet.Publish) bool {
	name := string(p.Topic())
	if _, known := w.b.sys.Get(name); !known {
		n := w.b.bridges.Add(1)
		if int(n) > w.opts.burstMemory.Entries(leastBridges, bridgeBudget) {
			w.b.bridges.Add(-1)
			return false
		}
	}
	w.setSys(name, string(p.Payload()))
	return true
}

// asBridge sets No Local and Retain As Published on the subscriptions of an MQTT 3.x bridge. An MQTT 5 bridge requests
// these options itself.
func asBridge(filters []packet.Subscription) {
	for i := range filters {
		f := &filters[i]
		f.Options |= packet.RetainAsPublished
		if !isShared(f.Filter) {
			f.Options |= packet.NoLocal
		}
	}
}

func isLeaf(k *packet.Connect) bool {
	return slices.Contains(k.User, packet.UserProperty{Key: "myelin", Value: "leaf"})
}

// maxBridgeFilters is the number of filters that a bridge or leaf puts into one SUBSCRIBE.
const maxBridgeFilters = 8

// shareIdentifier gives the identifier of a SUBSCRIBE from a bridge or leaf to the older subscriptions that overlap it.
// A bridge uses identifiers only to mark its requests. If an earlier rule has left a filter in its session, that
// filter's identifier would cause a second copy of each message.
func (c *conn) shareIdentifier(w *worker, p *packet.Subscribe, rules uint32) error {
	if len(p.Filters) > maxBridgeFilters {
		return nil
	}
	const noRetained = 2 << packet.RetainHandlingShift
	older := packet.Subscribe{SubID: p.SubID}
	var codes []packet.Reason
	all := c.s.subs.All()
	w.work += len(all) / deliveriesPerWork
	for _, old := range all {
		filter := old.Filter()
		replaces := func(f packet.Subscription) bool { return f.Filter == filter }
		overlaps := func(f packet.Subscription) bool { return topic.Overlap(f.Filter, filter) }
		if old.ID == 0 || old.ID == p.SubID || isShared(filter) || slices.ContainsFunc(p.Filters, replaces) {
			continue
		}
		if !slices.ContainsFunc(p.Filters, overlaps) {
			continue
		}
		f := packet.Subscription{Filter: filter, Options: old.Options&^retainedBits | noRetained}
		const full = false // it replaces a subscription
		code, _ := w.decideFilter(&f, c.bounds(w), full, c.sharedClient)
		if !code.Failed() {
			older.Filters = append(older.Filters, f)
			codes = append(codes, code)
		}
	}
	if len(codes) == 0 {
		return nil
	}
	return c.addSubscriptions(w, &older, codes, rules)
}

// limitsForLeaf returns extra CONNACK properties for a client that declares itself a leaf or a bridge, and nil for any
// other client. They carry the broker's identity, and the limits that MQTT has no property for. Without the limits, a
// leaf could not tell an oversized payload from a full disk, and would resend the message forever.
func (c *conn) limitsForLeaf(w *worker) []packet.UserProperty {
	if !isLeaf(&c.connect.Connect) {
		return nil
	}
	return []packet.UserProperty{
		{Key: "max_payload_size", Value: strconv.Itoa(w.largestSafePayload())},
		{Key: "max_topic_levels", Value: strconv.Itoa(w.opts.quotaFor(c.sharedClient()).MaxTopicLevels)},
		{Key: "myelin_identity", Value: privileged.Of(c.b).Identity()},
	}
}
