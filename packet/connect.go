package packet

import "cmp"

// Connect is a CONNECT packet.
type Connect struct {
	// Version is the protocol version of the client. Parse sets it as early as possible, even if it returns an error
	// later, so that the server can respond with a CONNACK in the right format. It is 0 if the bytes are not MQTT at
	// all.
	Version    Version
	CleanStart bool
	Bridge     bool   // the client is a bridge to another broker, which 3.1 and 3.1.1 encode in the protocol level
	KeepAlive  uint16 // seconds; 0 disables it
	ClientID   string // may be empty; the meaning depends on the version
	Will       *Will  // nil if there is none

	Username    string
	HasUsername bool
	Password    []byte
	HasPassword bool

	// The remaining fields exist in 5.0 only.

	// SessionExpiry is how many seconds the session is kept after disconnecting: 0 means not at all, 0xFFFFFFFF
	// forever.
	SessionExpiry uint32
	// ReceiveMax is the number of QoS 1 and 2 messages that the client accepts concurrently. Parse sets it to 65,535 if
	// it is absent; Append omits 0 and 65,535.
	ReceiveMax uint16
	// ExplicitReceiveMax means that the packet contains a ReceiveMax of 65,535, which Append then does not omit.
	// Servers often use a small in-flight window if the property is omitted.
	ExplicitReceiveMax bool
	// MaxPacket is the size in bytes of the largest packet that the client accepts; 0 means no limit.
	MaxPacket uint32
	// AliasMax is the highest topic alias that the client accepts; 0 means none.
	AliasMax uint16
	// RequestResponseInfo asks for response information in the CONNACK. It is false if absent.
	RequestResponseInfo bool
	// RequestProblemInfo allows reason strings and user properties in all packets. It is true if absent.
	RequestProblemInfo bool
	// AuthMethod starts an enhanced authentication if HasAuthMethod is set. AuthData is the initial data, or nil.
	AuthMethod    string
	HasAuthMethod bool
	AuthData      []byte
	User          []UserProperty
}

// Will is the message that the server publishes when the connection closes without a DISCONNECT.
type Will struct {
	Message
	// Delay is how many seconds the server waits for the client to reconnect before it publishes the will. 5.0 only.
	Delay uint32
}

// The bits of the connect flags.
const (
	flagReserved   = 1 << 0
	flagClean      = 1 << 1
	flagWill       = 1 << 2
	flagWillQoS    = 3 << 3
	flagWillRetain = 1 << 5
	flagPassword   = 1 << 6
	flagUsername   = 1 << 7
)

// Parse decodes b, which must be exactly one packet as found by Frame, with a fixed header of hdr bytes. The version
// argument is ignored because the packet contains its own. An unknown protocol name or level results in
// UnsupportedProtocolVersion. Errors are *Error.
func (c *Connect) Parse(b []byte, hdr int, _ Version) error {
	*c = Connect{ReceiveMax: maxField, RequestProblemInfo: true}
	r := reader{b: b[hdr:]}
	if err := c.protocol(&r); err != nil {
		return err
	}
	flags := field(&r, "flags", r.u8)
	if r.err == nil {
		if err := c.checkFlags(flags); err != nil {
			return err
		}
	}
	c.CleanStart = flags&flagClean != 0
	c.KeepAlive = field(&r, "keep alive", r.u16)
	if c.Version >= V5 {
		if err := c.parseProps(&r); err != nil {
			return err
		}
	}
	c.ClientID = string(field(&r, "client identifier", r.text)) // [MQTT-3.1.3-3] [MQTT-3.1.3-4]
	if flags&flagWill != 0 && r.err == nil {
		if err := c.parseWill(&r, flags); err != nil {
			return err
		}
	}
	// In 3.1, user name and password may be missing even if their flags are set: the length of the packet decides.
	missing := func() bool { return c.Version == V31 && r.err == nil && len(r.b) == 0 }
	if flags&flagUsername != 0 && !missing() {
		c.Username = string(field(&r, "user name", r.text)) // [MQTT-3.1.2-17] [MQTT-3.1.3-12]
		c.HasUsername = true
	}
	if flags&flagPassword != 0 && !missing() {
		c.Password = clone(field(&r, "password", r.binary)) // [MQTT-3.1.2-19]
		c.HasPassword = true
	}
	return r.end()
}

// levelBridge is a bit in the protocol level of a CONNECT. Mosquitto and compatible brokers set it to announce that the
// connection is a bridge. With MQTT 5, a bridge uses subscription options instead.
const levelBridge = 0x80

// protocol reads the protocol name and level. [MQTT-3.1.2-1] [MQTT-3.1.2-2]
func (c *Connect) protocol(r *reader) error {
	name := field(r, "protocol name", r.text)
	level := Version(r.u8())
	if r.err != nil {
		return r.err
	}
	old := string(name) == "MQIsdp"
	if !old && string(name) != "MQTT" {
		return errConnectName
	}
	switch {
	case old && level == V31, !old && (level == V311 || level == V5):
		c.Version = level
		return nil
	case old && level == V31|levelBridge, !old && level == V311|levelBridge:
		c.Version = level &^ levelBridge
		c.Bridge = true
		return nil
	case !old && level&0x7F >= V5:
		c.Version = V5
	case !old && level&0x7F == V311:
		c.Version = V311
	default:
		c.Version = V31
	}
	return errConnectLevel
}

func (c *Connect) checkFlags(flags byte) error {
	switch {
	case flags&flagReserved != 0:
		return errConnectFlag // [MQTT-3.1.2-3]
	case flags&flagWillQoS == flagWillQoS:
		return errConnectQoS // [MQTT-3.1.2-12]
	case flags&flagWill == 0 && flags&(flagWillQoS|flagWillRetain) != 0 && c.Version > V31:
		return errConnectWill // [MQTT-3.1.2-11] [MQTT-3.1.2-13]
	case flags&(flagUsername|flagPassword) == flagPassword && c.Version < V5:
		return errConnectPass // [MQTT3-3.1.2-22]
	}
	return nil
}

func (c *Connect) parseProps(r *reader) error {
	ps := r.props(in(CONNECT))
	for ps.next() {
		switch ps.id {
		case PropSessionExpiry:
			c.SessionExpiry = ps.num
		case PropReceiveMaximum:
			c.ReceiveMax = uint16(ps.num)
			c.ExplicitReceiveMax = c.ReceiveMax == maxField
		case PropMaximumPacketSize:
			c.MaxPacket = ps.num
		case PropTopicAliasMaximum:
			c.AliasMax = uint16(ps.num)
		case PropRequestResponseInfo:
			c.RequestResponseInfo = ps.num == 1
		case PropRequestProblemInfo:
			c.RequestProblemInfo = ps.num == 1
		case PropAuthMethod:
			c.AuthMethod = string(ps.val)
			c.HasAuthMethod = true
		case PropAuthData:
			c.AuthData = clone(ps.val)
		case PropUser:
			ps.common(nil, &c.User)
		}
	}
	if ps.err == nil && c.AuthData != nil && !c.HasAuthMethod {
		return errConnectAuth
	}
	return ps.err
}

// parseWill reads properties, topic and payload of the will. [MQTT-3.1.2-9] [MQTT-3.1.3-1]
func (c *Connect) parseWill(r *reader, flags byte) error {
	w := &Will{Message: Message{QoS: QoS(flags & flagWillQoS >> 3), Retain: flags&flagWillRetain != 0}}
	if c.Version >= V5 {
		ps := r.props(inWill)
		for ps.next() {
			if ps.id == PropWillDelay {
				w.Delay = ps.num
				continue
			}
			w.set(&ps)
		}
		if ps.err != nil {
			return ps.err
		}
	}
	topic := field(r, "will topic", r.text) // [MQTT-3.1.3-11]
	if r.err == nil && (len(topic) == 0 || checkTopic(topic) != nil) {
		return errWillTopic // [MQTT-4.7.1-1] [MQTT-4.7.3-1]
	}
	w.Topic = string(topic)
	w.Payload = clone(field(r, "will payload", r.binary))
	c.Will = w
	return nil
}

// Type returns CONNECT.
func (c *Connect) Type() Type { return CONNECT }

// Append implements Packet. v is the version to connect with; 0 means c.Version.
func (c *Connect) Append(dst []byte, v Version) []byte {
	return appendTo(dst, CONNECT.first(), c, cmp.Or(v, c.Version))
}

// Length implements Packet.
func (c *Connect) Length(v Version) int { return lengthOf(c, cmp.Or(v, c.Version)) }

func (c *Connect) body(w *writer, v Version) {
	if v == V31 {
		w.text("MQIsdp")
	} else {
		w.text("MQTT")
	}
	if c.Bridge && v < V5 {
		v |= levelBridge
	}
	w.u8(byte(v))
	v &^= levelBridge
	w.u8(c.flags())
	w.u16(c.KeepAlive)
	if v >= V5 {
		w.section(c)
	}
	w.text(c.ClientID)
	if c.Will != nil {
		if v >= V5 {
			w.section(c.Will)
		}
		w.text(c.Will.Topic)
		w.binary(c.Will.Payload)
	}
	if c.HasUsername {
		w.text(c.Username)
	}
	if c.HasPassword {
		w.binary(c.Password)
	}
}

func (c *Connect) flags() (f byte) {
	f = byte(bit(c.CleanStart))*flagClean | byte(bit(c.HasUsername))*flagUsername | byte(bit(c.HasPassword))*flagPassword
	if c.Will != nil {
		f |= flagWill | byte(c.Will.QoS)<<3&flagWillQoS | byte(bit(c.Will.Retain))*flagWillRetain
	}
	return f
}

func (c *Connect) props(w *writer) {
	if c.SessionExpiry != 0 {
		w.propU32(PropSessionExpiry, c.SessionExpiry)
	}
	if c.hasReceiveMax() {
		w.propU16(PropReceiveMaximum, c.ReceiveMax)
	}
	if c.MaxPacket != 0 {
		w.propU32(PropMaximumPacketSize, c.MaxPacket)
	}
	if c.AliasMax != 0 {
		w.propU16(PropTopicAliasMaximum, c.AliasMax)
	}
	if c.RequestResponseInfo {
		w.propU8(PropRequestResponseInfo, 1)
	}
	if !c.RequestProblemInfo {
		w.propU8(PropRequestProblemInfo, 0)
	}
	if c.HasAuthMethod {
		w.u8(byte(PropAuthMethod))
		w.text(c.AuthMethod)
	}
	w.propData(PropAuthData, c.AuthData)
	w.propUser(c.User)
}

func (w *Will) props(wr *writer) {
	if w.Delay != 0 {
		wr.propU32(PropWillDelay, w.Delay)
	}
	w.Message.props(wr)
}

// String describes the packet, such as `CONNECT 5.0 "meter-7" clean keep-alive 60 s user "anna" password will q1 r0
// "gone" 2 B`.
func (c *Connect) String() string {
	var l line
	l.add("CONNECT %v %q", c.Version, c.ClientID)
	l.addIf(c.Bridge, "bridge")
	l.addIf(c.CleanStart, "clean")
	l.add("keep-alive %d s", c.KeepAlive)
	l.addIf(c.HasUsername, "user %q", c.Username)
	l.addIf(c.HasPassword, "password")
	if c.Version >= V5 {
		c.describe(&l)
	}
	if w := c.Will; w != nil {
		l.add("will q%d r%d %q %d B", w.QoS, bit(w.Retain), w.Topic, len(w.Payload))
		l.addIf(w.Delay != 0, "delay %d s", w.Delay)
		w.Message.describe(&l)
	}
	l.user(c.User)
	return l.String()
}

func (c *Connect) describe(l *line) {
	l.addIf(c.SessionExpiry != 0, "session-expiry %d s", c.SessionExpiry)
	l.addIf(c.hasReceiveMax(), "receive-max %d", c.ReceiveMax)
	l.addIf(c.MaxPacket != 0, "max-packet %d B", c.MaxPacket)
	l.addIf(c.AliasMax != 0, "alias-max %d", c.AliasMax)
	l.addIf(c.RequestResponseInfo, "response-info")
	l.addIf(!c.RequestProblemInfo, "no-problem-info")
	l.addIf(c.HasAuthMethod, "auth %q %d B", c.AuthMethod, len(c.AuthData))
}

// hasReceiveMax reports whether the packet contains the property Receive Maximum.
func (c *Connect) hasReceiveMax() bool {
	return c.ReceiveMax != 0 && (c.ReceiveMax != maxField || c.ExplicitReceiveMax)
}
