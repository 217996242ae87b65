package check

import (
	"fmt"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/dial/raw"
	"github.com/myelin-mqtt/myelin/packet"
)

func version31(t *trial)  { speaks(t, packet.V31) }
func version311(t *trial) { speaks(t, packet.V311) }
func version5(t *trial)   { speaks(t, packet.V5) }

// speaks checks that the server supports protocol version v, by connecting and exchanging one message.
func speaks(t *trial, v packet.Version) {
	var c *conn
	if end := t.mayClose(func() { c = t.tryConnect(packet.Connect{Version: v, ClientID: t.id(), CleanStart: true}) }); end != nil {
		t.conclude(Absent, "%s without a CONNACK", end.How())
	}
	if code := c.raw.Connack.Code; code == packet.UnsupportedProtocolVersion {
		t.conclude(Absent, "CONNACK: %v", code)
	}
	t.step(c.raw.Accepted)
	if end := t.mayClose(func() { c.subscribe(0, t.topic("v")) }); end != nil && v < packet.V5 {
		t.conclude(Unknown, "%v: access may be denied", end) // 3.1 has no other way to say so
	} else if end != nil {
		t.fail(end)
	}
	c.publish(message(0, t.topic("v"), "hello"))
	c.expect("hello")
}

// versionUnknown checks that protocol level 6 is refused [MQTT-3.1.2-2].
func versionUnknown(t *trial) {
	const what = "protocol level 6"
	c, end := refusedConnect(t, packet.V5, what, func(b []byte) { b[2+len("MQTT")] = 6 })
	answer := "no CONNACK"
	if end == nil {
		answer = fmt.Sprintf("CONNACK %v", c.raw.Connack.Code)
		end = c.awaitClose(what + ", answered with " + answer)
	}
	t.setDetail("%s, %s", answer, end.How())
}

// refusedConnect checks that the server refuses an invalid CONNECT. It builds a valid packet, and lets the callback
// corrupt the bytes after the fixed header. The returned EndError describes how the server closed the connection. It is
// nil if the server answered with a CONNACK instead.
func refusedConnect(t *trial, v packet.Version, what string, change func([]byte)) (c *conn, end *raw.EndError) {
	k := packet.Connect{ClientID: t.id(), CleanStart: true, KeepAlive: 60, RequestProblemInfo: true}
	b := k.Append(nil, v)
	_, header, err := packet.Frame(b, 0)
	t.fail(err)
	if t.ok() {
		change(b[header:])
	}
	c = t.open(v)
	c.write(b)
	return c, t.mayClose(func() {
		t.step(func() error { return c.raw.ReadConnack(t.ctx) })
		t.require(c.raw.Connack.Code.Failed(), "%s: accepted", what)
	})
}

// connackLimits reports the limits in the CONNACK.
func connackLimits(t *trial) {
	t.needV5()
	// Ask for high values, so that a server with a limit answers with its maximum.
	c := t.connect(packet.Connect{CleanStart: true, KeepAlive: 65535, SessionExpiry: 0xFFFFFFFF, RequestResponseInfo: true})
	var no []string
	a := &c.raw.Connack
	limit(t, "receive maximum", "receive_maximum", a.ReceiveMax, "")
	if a.MaxPacket != nil {
		t.also("packets up to %s", size(*a.MaxPacket))
		t.value("maximum_packet_size", *a.MaxPacket)
	}
	limit(t, "topic aliases", "topic_alias_maximum", a.AliasMax, "")
	limit(t, "QoS", "maximum_qos", a.MaxQoS, "")
	limit(t, "session expiry", "session_expiry", a.SessionExpiry, " s")
	limit(t, "keep-alive", "server_keep_alive", a.ServerKeepAlive, " s")
	for _, f := range []struct {
		name, value string
		is          *bool
	}{
		{"retained messages", "retain_available", a.RetainAvailable},
		{"wildcards", "wildcard_subscription_available", a.WildcardAvailable},
		{"subscription identifiers", "subscription_identifier_available", a.SubIDAvailable},
		{"shared subscriptions", "shared_subscription_available", a.SharedAvailable},
	} {
		t.value(f.value, available(f.is))
		if !available(f.is) {
			no = append(no, f.name)
		}
	}
	if len(no) > 0 {
		t.also("no %s", strings.Join(no, ", "))
	}
	if a.ResponseInfo != "" {
		t.also("response information %q", a.ResponseInfo)
		t.value("response_information", a.ResponseInfo)
	}
	if t.detail == "" {
		t.setDetail("no limits")
	}
}

// limit adds one of the server's announced limits, *n, to the finding. It does nothing if n is nil. The parameter name
// labels the limit in Finding.Detail, and the parameter value is its map key in Finding.Values.
func limit[T uint16 | uint32 | packet.QoS](t *trial, name, value string, n *T, unit string) {
	if n != nil {
		t.also("%s %d%s", name, *n, unit)
		t.value(value, *n)
	}
}

// pingPong measures the time from PINGREQ to PINGRESP.
func pingPong(t *trial) {
	c := t.clean()
	var took []time.Duration
	for range rounds {
		began := time.Now()
		c.ping()
		took = append(took, time.Since(began))
	}
	t.setDetail("%s", short(median(took)))
	t.value("ms", millis(median(took)))
}

// keepAlive checks that pings keep a connection open, and that silence closes it [MQTT-3.1.2-22].
func keepAlive(t *trial) {
	// A server may check only periodically, and so close the connection late.
	late := t.o.Patience + 2*time.Second
	seconds := uint16(1)
	c := t.connect(packet.Connect{CleanStart: true, KeepAlive: seconds})
	if s := c.raw.Connack.ServerKeepAlive; s != nil { // [MQTT-3.2.2-21]
		seconds = *s
		t.value("server_keep_alive", seconds)
	}
	if seconds == 0 || seconds > 5 {
		t.conclude(Skipped, "the server sets %d s: too long to wait for", seconds)
	}
	keep := time.Duration(seconds) * time.Second
	for range 3 {
		t.sleep(keep * 8 / 10)
		t.during("with a PINGREQ in time", c.ping)
	}
	began := time.Now()
	c.raw.Timeout = keep*3/2 + late
	end := c.awaitClose(fmt.Sprintf("silence for %v at a keep-alive of %d s", c.raw.Timeout, seconds))
	took := time.Since(began)
	t.require(took >= keep, "%s after %s of silence, the keep-alive is %d s", end.How(), short(took), seconds)
	t.setDetail("%d s: %s after %s", seconds, end.How(), short(took))
	if took > keep*3/2+time.Second {
		t.also("expected %s", short(keep*3/2))
	}
	t.value("closed_after_ms", millis(took))
}

// clientIDEmpty connects without a client identifier.
func clientIDEmpty(t *trial) {
	c := t.tryConnect(packet.Connect{CleanStart: true})
	switch a := c.raw.Connack; {
	case a.Code.Failed():
		c.awaitClose(fmt.Sprintf("CONNACK %v", a.Code)) // [MQTT-3.1.3-8]
		t.conclude(Absent, "CONNACK %v", a.Code)
	case t.version >= packet.V5:
		t.require(a.AssignedClientID != "", "accepted, and the CONNACK has no Assigned Client Identifier") // [MQTT-3.2.2-16]
		t.setDetail("%.40q", a.AssignedClientID)
	default: // this is allowed only with a clean session [MQTT3-3.1.3-8]
		if end := t.mayClose(func() { a = t.tryConnect(packet.Connect{}).raw.Connack }); end != nil {
			t.conclude(Broken, "without clean session: %s and no CONNACK, which must be %v", end.How(), packet.ClientIdentifierNotValid)
		}
		t.require(a.Code == packet.ClientIdentifierNotValid, "without clean session: CONNACK %v", a.Code)
	}
}

// takeover connects with the identifier of a connected client [MQTT-3.1.4-3].
func takeover(t *trial) {
	old := t.clean()
	c := t.connect(packet.Connect{ClientID: old.raw.ID, CleanStart: true})
	end := old.awaitClose("a second connection with the same client ID")
	if t.version >= packet.V5 && (end.Disconnect == nil || end.Disconnect.Code != packet.SessionTakenOver) {
		t.conclude(Broken, "the first connection: %s, not DISCONNECT %v", end.How(), packet.SessionTakenOver)
	}
	t.setDetail("%s", end.How())
	c.ping()
}
