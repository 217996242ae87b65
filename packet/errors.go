package packet

import "strings"

// Error describes why a packet was rejected. It holds a message for the log, and the reason code to send to the peer if
// the MQTT version supports reason codes. Errors are compared by value. Use errors.As to get the code.
type Error struct {
	Code Reason
	Text string
}

// Error returns the message followed by the reason code.
func (e *Error) Error() string { return e.Text + ": " + e.Code.lower() }

// inProperty adds the name of the property to err.
func inProperty(id PropID, err error) error { return inField(strings.ToLower(id.String()), err) }

// inField adds the name of a field to err, which may be nil.
func inField(name string, err error) error {
	e, ok := err.(*Error)
	if !ok {
		return err
	}
	return &Error{e.Code, name + ": " + e.Text}
}

// These errors are shared and must not be modified.
var (
	errType        = &Error{MalformedPacket, "packet type 0"}
	errFlags       = &Error{MalformedPacket, "fixed header: reserved flags"}
	errPublishQoS  = &Error{MalformedPacket, "publish: QoS 3"}
	errPublishDup  = &Error{MalformedPacket, "publish: DUP with QoS 0"}
	errTooLarge    = &Error{PacketTooLarge, "packet longer than the limit"}
	errShort       = &Error{MalformedPacket, "packet ends inside a field"}
	errTrailing    = &Error{MalformedPacket, "bytes after the last field"}
	errVarint      = &Error{MalformedPacket, "variable byte integer: more than four bytes"}
	errMinimal     = &Error{MalformedPacket, "variable byte integer: not the shortest form"}
	errTextLong    = &Error{MalformedPacket, "message: text longer than 65,535 bytes"}
	errUTF8        = &Error{MalformedPacket, "string: not valid UTF-8, or contains U+0000"}
	errZeroID      = &Error{ProtocolError, "packet identifier 0"}
	errAuthVersion = &Error{MalformedPacket, "AUTH before version 5.0"}

	errShortID    = inField("packet identifier", errShort)
	errShortTopic = inField("topic", errShort)
	errShortProps = inField("properties", errShort)

	errTopicUTF8  = &Error{MalformedPacket, "topic: not valid UTF-8, or contains U+0000"}
	errTopicWild  = &Error{TopicNameInvalid, "topic: contains a wildcard"}
	errTopicEmpty = &Error{ProtocolError, "topic: empty and no alias"}

	errPropForeign = &Error{MalformedPacket, "not allowed in this packet"}
	errPropTwice   = &Error{ProtocolError, "given more than once"}
	errPropBool    = &Error{ProtocolError, "must be 0 or 1"}
	errPropZero    = &Error{ProtocolError, "must not be 0"}
	errResponse    = &Error{ProtocolError, "empty or contains a wildcard"}
	errAlias       = &Error{TopicAliasInvalid, "must not be 0"}

	errReason       = &Error{ProtocolError, "reason code not allowed in this packet"}
	errBody         = &Error{MalformedPacket, "body in a packet type that has none"}
	errNoFilters    = &Error{ProtocolError, "no topic filter"}
	errNoCodes      = &Error{ProtocolError, "no reason code"}
	errSubReserved  = &Error{MalformedPacket, "subscription options: reserved bits"}
	errSubQoS3      = &Error{MalformedPacket, "subscription options: QoS 3"}
	errSubQoS5      = &Error{ProtocolError, "subscription options: QoS 3"}
	errSubRetain    = &Error{ProtocolError, "subscription options: retain handling 3"}
	errSubShareNL   = &Error{ProtocolError, "subscription options: no local on a shared subscription"}
	errConnectName  = &Error{UnsupportedProtocolVersion, "connect: protocol name"}
	errConnectLevel = &Error{UnsupportedProtocolVersion, "connect: protocol level is not 4 or 5 for MQTT, or 3 for MQIsdp"}
	errConnectFlag  = &Error{MalformedPacket, "connect: reserved flag"}
	errConnectWill  = &Error{MalformedPacket, "connect: will QoS or will retain without a will"}
	errConnectQoS   = &Error{MalformedPacket, "connect: will QoS 3"}
	errConnectPass  = &Error{MalformedPacket, "connect: password without user name"}
	errConnectAuth  = &Error{ProtocolError, "connect: authentication data without a method"}
	errWillTopic    = &Error{TopicNameInvalid, "connect: will topic is empty or contains a wildcard"}
	errConnackFlags = &Error{MalformedPacket, "connack: reserved flags"}
	errConnackSP    = &Error{ProtocolError, "connack: session present with a failure"}
	errAuthMethod   = &Error{ProtocolError, "auth: no authentication method"}
)
