package broker

import "github.com/myelin-mqtt/myelin/internal/core/dialect"

// A client that relies on one of EMQX's prefixes would get nothing, or lose its messages. So the broker refuses each
// prefix where EMQX gives it a meaning. Applications must not use names with a leading $ for their own purposes; see
// section 4.7.2 of the standard.

// unservedDelay is logged as the deciding rule when a message is refused because of its prefix.
const unservedDelay = "no subscriber for $delayed/"

// refusesPrefix reports whether a filter has a prefix with which the client expects something that it will not get. A
// forward is exempt, because an operator has chosen its filters.
func (c *conn) refusesPrefix(filter string) bool {
	p, ok := dialect.PrefixOf(filter)
	return ok && p != dialect.Delayed && !c.isForward()
}

// isUnservedDelay reports whether a topic asks for a delay that nobody will provide. A subscriber or a hook may provide
// it, such as a bridge to EMQX. A wildcard at the first level does not match the topic [MQTT-4.7.2-1], so any
// subscriber has asked for the prefix.
func (w *worker) isUnservedDelay(name []byte, to matches) bool {
	if p, ok := dialect.PrefixOf(name); !ok || p != dialect.Delayed || w.opts.OnPublish != nil {
		return false
	}
	if w.b.cluster != nil {
		return !w.b.cluster.HasSubscription(name)
	}
	return len(to.entry.Subs) == 0 && len(to.entry.Groups) == 0
}
