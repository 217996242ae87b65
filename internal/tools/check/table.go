package check

import (
	"errors"
	"fmt"
	"slices"
)

// row describes a check.
type row struct {
	group, name string
	about       string // what it checks
	alone       bool   // it measures times, so nothing else should run
	f           func(*trial)
}

// table returns all checks in the order of the report.
func table() []row {
	return []row{
		{"connection", "tls", "TLS version, cipher, certificate chain, days left, ALPN", false, tlsDetails},
		{"connection", "version-3.1", "MQTT 3.1", false, version31},
		{"connection", "version-3.1.1", "MQTT 3.1.1", false, version311},
		{"connection", "version-5.0", "MQTT 5.0", false, version5},
		{"connection", "version-unknown", "an unknown protocol version is refused", false, versionUnknown},
		{"connection", "connack", "the limits announced in the CONNACK", false, connackLimits},
		{"connection", "ping", "PINGREQ is answered, with timing", true, pingPong},
		{"connection", "keep-alive", "pings keep a connection open, silence closes it", false, keepAlive},
		{"connection", "client-id-empty", "the server assigns a client ID", false, clientIDEmpty},
		{"connection", "takeover", "a second connection with the same client ID closes the first", false, takeover},

		{"messages", "qos-0", "round-trip time", true, qos0},
		{"messages", "qos-1", "round-trip time", true, qos1},
		{"messages", "qos-2", "round-trip time", true, qos2},
		{"messages", "qos-granted", "the lower of the publisher's and the subscription's QoS", false, qosGranted},
		{"messages", "exactly-once", "a QoS 2 message sent twice arrives once", false, exactlyOnce},
		{"messages", "order", "a burst at each QoS arrives in order", false, order},
		{"messages", "utf-8", "non-ASCII topics and empty levels", false, utf8Topics},
		{"messages", "properties", "user properties, content type, format pass through", false, properties},
		{"messages", "request-response", "response topic and correlation data, in both directions", false, requestResponse},
		{"messages", "message-expiry", "the interval counts down and the message expires", false, messageExpiry},
		{"messages", "topic-alias", "aliases from the client", false, topicAlias},
		{"messages", "topic-alias-server", "aliases from the server stay within the client's limit", false, topicAliasServer},

		{"retained", "retained", "set, received, replaced, cleared", false, retained},
		{"retained", "retain-handling", "0 always, 1 if new, 2 never", false, retainHandling},
		{"retained", "retain-as-published", "RETAIN as the publisher set it", false, retainAsPublished},

		{"subscriptions", "wildcard-plus", "+ is one level", false, wildcardPlus},
		{"subscriptions", "wildcard-hash", "# matches its parent and all levels below", false, wildcardHash},
		{"subscriptions", "dollar-topics", "leading wildcards do not match $-topics", false, dollarTopics},
		{"subscriptions", "overlap", "overlapping subscriptions: one copy or several", false, overlap},
		{"subscriptions", "replace", "the same filter again replaces the subscription", false, replace},
		{"subscriptions", "unsubscribe", "removes a subscription", false, unsubscribe},
		{"subscriptions", "no-local", "a client does not receive its own messages", false, noLocal},
		{"subscriptions", "identifiers", "messages carry subscription identifiers", false, identifiers},
		{"subscriptions", "shared", "$share delivers each message to one member", false, shared},

		{"sessions", "session-resume", "QoS 1 and 2 messages are queued for an offline client", false, sessionResume},
		{"sessions", "session-resend", "unacknowledged messages are sent again", false, sessionResend},
		{"sessions", "session-release", "QoS 2 to the client resumes after a reconnect", false, sessionRelease},
		{"sessions", "session-receive", "QoS 2 from the client resumes after a reconnect", false, sessionReceive},
		{"sessions", "session-expiry", "a session expires after its expiry interval", false, sessionExpires},
		{"sessions", "session-end", "a session without an expiry interval ends immediately", false, sessionEnd},
		{"sessions", "clean-start", "discards the previous session", false, cleanStart},

		{"will", "will", "published when the connection is lost", false, will},
		{"will", "will-discarded", "not published after a normal DISCONNECT", false, willDiscarded},
		{"will", "will-disconnect", "published after DISCONNECT with 0x04", false, willDisconnect},
		{"will", "will-retained", "retained if the retain flag is set", false, willRetained},
		{"will", "will-delay", "waits for its delay, and is cancelled if the client reconnects", false, willDelay},

		{"limits", "payload", "the largest payload, up to --max-payload", false, longestPayload},
		{"limits", "topic-length", "the longest topic name", false, longestTopic},
		{"limits", "topic-levels", "the maximum number of topic levels", false, maxLevels},
		{"limits", "client-id-length", "the longest client ID", false, longestClientID},
		{"limits", "receive-maximum", "the server respects the client's Receive Maximum", false, receiveMaximum},
		{"limits", "receive-maximum-server", "the server accepts as many messages in flight as it announces", false, receiveMaximumServer},
		{"limits", "packet-size", "the server respects the client's Maximum Packet Size", false, packetSize},
		{"limits", "packet-size-server", "a packet over the server's size limit is refused", false, packetSizeServer},
		{"limits", "alias-maximum", "the highest alias is accepted, a higher one refused", false, aliasMaximum},
		{"limits", "maximum-qos", "more than the server's Maximum QoS is refused", false, maximumQoS},
		{"limits", "retain-unavailable", "retained messages are refused if they are not supported", false, retainUnavailable},

		{"errors", "second-connect", "a second CONNECT closes the connection", false, secondConnect},
		{"errors", "no-connect", "a first packet other than CONNECT closes the connection", false, noConnect},
		{"errors", "protocol-name", "a wrong protocol name closes the connection", false, protocolName},
		{"errors", "connect-flag", "the reserved flag of CONNECT closes the connection", false, connectFlag},
		{"errors", "reserved-flags", "wrong flags in a fixed header close the connection", false, reservedFlags},
		{"errors", "qos-3", "QoS 3 closes the connection", false, qos3},
		{"errors", "packet-id-0", "packet identifier 0 closes the connection", false, packetID0},
		{"errors", "no-filter", "a SUBSCRIBE without a filter closes the connection", false, noFilter},
		{"errors", "null-character", "U+0000 in a topic name closes the connection", false, nullCharacter},
		{"errors", "unknown-alias", "an undefined topic alias closes the connection", false, unknownAlias},
		{"errors", "topic-wildcard", "a wildcard in a topic name is refused", false, topicWildcard},
		{"errors", "filter-invalid", "an invalid topic filter is refused", false, filterInvalid},
	}
}

// Entry describes a check in List.
type Entry struct{ Name, Group, About string }

// List returns all checks in order.
func List() []Entry {
	var all []Entry
	for _, r := range table() {
		all = append(all, Entry{r.name, r.group, r.about})
	}
	return all
}

// choose returns the checks selected by Options.Only and Options.Skip. It fails on an unknown name or an empty
// selection.
func choose(only, skip []string) ([]row, error) {
	rows := table()
	for _, name := range slices.Concat(only, skip) {
		if !slices.ContainsFunc(rows, func(r row) bool { return r.is(name) }) {
			return nil, &NameError{Name: name}
		}
	}
	rows = slices.DeleteFunc(rows, func(r row) bool {
		return (len(only) > 0 && !slices.ContainsFunc(only, r.is)) || slices.ContainsFunc(skip, r.is)
	})
	if len(rows) == 0 {
		return nil, ErrNoChecks
	}
	return rows, nil
}

// is reports whether name matches the check's name or its group.
func (r row) is(name string) bool { return r.name == name || r.group == name }

// ErrNoChecks means that Options.Skip excludes all selected checks.
var ErrNoChecks = errors.New("nothing is left to check")

// NameError reports an unknown check or group in Options.Only or Skip.
type NameError struct{ Name string }

func (e *NameError) Error() string { return fmt.Sprintf("there is no check %q", e.Name) }
