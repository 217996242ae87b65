package check

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/clock"
	"github.com/myelin-mqtt/myelin/internal/raw"
	"github.com/myelin-mqtt/myelin/packet"
)

func version31(ctx context.Context, t *trial) error  { return speaks(ctx, t, packet.V31) }
func version311(ctx context.Context, t *trial) error { return speaks(ctx, t, packet.V311) }
func version5(ctx context.Context, t *trial) error   { return speaks(ctx, t, packet.V5) }

// speaks connects with a version and performs a round trip.
func speaks(ctx context.Context, t *trial, v packet.Version) error {
	c, err := t.Connect(ctx, packet.Connect{Version: v, CleanStart: true})
	if refusal, ok := errors.AsType[*raw.RefusedError](err); ok && refusal.Code == packet.UnsupportedProtocolVersion {
		return absent("CONNACK: %v", refusal.Code)
	}
	if end, ok := errors.AsType[*raw.EndError](err); ok {
		return absent("%s without a CONNACK", end.How())
	}
	if err != nil {
		return err
	}
	_, err = c.Subscribe(ctx, 0, t.topic("v"))
	if end, ok := errors.AsType[*raw.EndError](err); ok && v < packet.V5 {
		return unknown("%v: access may be denied", end) // 3.1 has no other way to say so
	}
	if err != nil {
		return err
	}
	if err := c.Publish(ctx, &packet.Message{Topic: t.topic("v"), Payload: []byte("hello")}); err != nil {
		return err
	}
	_, err = c.Expect(ctx, "hello")
	return err
}

// versionUnknown checks that protocol level 6 is refused [MQTT-3.1.2-2].
func versionUnknown(ctx context.Context, t *trial) error {
	const levelAt = 2 + 2 + len("MQTT") // after the fixed header and the name
	return refusedConnect(ctx, t, "protocol level 6", func(b []byte) { b[levelAt] = 6 })
}

// refusedConnect checks that a modified CONNECT is refused.
func refusedConnect(ctx context.Context, t *trial, what string, change func([]byte)) error {
	c, err := t.Open(ctx, packet.V5)
	if err != nil {
		return err
	}
	k := packet.Connect{ClientID: t.id(), CleanStart: true, KeepAlive: 60, RequestProblemInfo: true}
	b := k.Append(nil, packet.V5)
	change(b)
	if err := c.Write(ctx, b); err != nil {
		return err
	}
	answer := "no CONNACK"
	err = c.ReadConnack(ctx)
	if end, ok := errors.AsType[*raw.EndError](err); ok {
		t.setDetail("%s, %s", answer, end.How())
		return nil
	}
	if err != nil {
		return err
	}
	if answer = fmt.Sprintf("CONNACK %v", c.Connack.Code); !c.Connack.Code.Failed() {
		return broken("%s: accepted", what)
	}
	end, err := c.AwaitClose(ctx, what+", answered with "+answer)
	if err != nil {
		return err
	}
	t.setDetail("%s, %s", answer, end.How())
	return nil
}

// connackLimits reports the limits in the CONNACK.
func connackLimits(ctx context.Context, t *trial) error {
	if err := t.v5(); err != nil {
		return err
	}
	// Ask for high values, so that a server with a limit answers with its maximum.
	c, err := t.Connect(ctx, packet.Connect{CleanStart: true, KeepAlive: 65535, SessionExpiry: 0xFFFFFFFF, RequestResponseInfo: true})
	if err != nil {
		return err
	}
	var no []string
	a := &c.Connack
	limit(t, "receive maximum", "receive_maximum", a.ReceiveMax, "")
	if a.MaxPacket != nil {
		t.also("packets up to %s", size(int(*a.MaxPacket)))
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
		if t.value(f.value, f.is == nil || *f.is); f.is != nil && !*f.is {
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
	return nil
}

// limit reports one limit, if it is present.
func limit[T uint16 | uint32 | packet.QoS](t *trial, name, value string, n *T, unit string) {
	if n != nil {
		t.also("%s %d%s", name, *n, unit)
		t.value(value, *n)
	}
}

// pingPong measures the time from PINGREQ to PINGRESP.
func pingPong(ctx context.Context, t *trial) error {
	c, err := t.clean(ctx)
	if err != nil {
		return err
	}
	var took []time.Duration
	for range rounds {
		began := time.Now()
		if err := c.Ping(ctx); err != nil {
			return err
		}
		took = append(took, time.Since(began))
	}
	t.setDetail("%s", short(median(took)))
	t.value("ms", millis(median(took)))
	return nil
}

// keepAlive checks that pings keep a connection open, and that silence closes it [MQTT-3.1.2-22].
func keepAlive(ctx context.Context, t *trial) error {
	// A server may check only periodically, and so close the connection late.
	late := t.o.Patience + 2*time.Second
	const ask = 1
	c, err := t.Connect(ctx, packet.Connect{CleanStart: true, KeepAlive: ask})
	if err != nil {
		return err
	}
	seconds := uint16(ask)
	if s := c.Connack.ServerKeepAlive; s != nil { // [MQTT-3.2.2-21]
		seconds = *s
		t.value("server_keep_alive", seconds)
	}
	if seconds == 0 || seconds > 5 {
		return skipped("the server sets %d s: too long to wait for", seconds)
	}
	keep := time.Duration(seconds) * time.Second
	for range 3 {
		if err := clock.Sleep(ctx, keep*8/10); err != nil {
			return err
		}
		if err := c.Ping(ctx); err != nil {
			return fmt.Errorf("with a PINGREQ in time: %w", err)
		}
	}
	began := time.Now()
	c.Timeout = keep*3/2 + late
	end, err := c.AwaitClose(ctx, fmt.Sprintf("silence for %v at a keep-alive of %d s", c.Timeout, seconds))
	if err != nil {
		return err
	}
	took := time.Since(began)
	if took < keep {
		return broken("%s after %s of silence, the keep-alive is %d s", end.How(), short(took), seconds)
	}
	t.setDetail("%d s: %s after %s", seconds, end.How(), short(took))
	if took > keep*3/2+time.Second {
		t.also("it should be %s", short(keep*3/2))
	}
	t.value("closed_after_ms", millis(took))
	return nil
}

// clientIDEmpty connects without a client identifier.
func clientIDEmpty(ctx context.Context, t *trial) error {
	c, err := t.TryConnect(ctx, packet.Connect{CleanStart: true})
	if err != nil {
		return err
	}
	if c.Connack.Code.Failed() {
		if _, err := c.AwaitClose(ctx, fmt.Sprintf("CONNACK %v", c.Connack.Code)); err != nil {
			return err // [MQTT-3.1.3-8]
		}
		return absent("CONNACK %v", c.Connack.Code)
	}
	if t.version >= packet.V5 {
		if c.Connack.AssignedClientID == "" { // [MQTT-3.2.2-16]
			return broken("accepted, and the CONNACK has no Assigned Client Identifier")
		}
		t.setDetail("%.40q", c.Connack.AssignedClientID)
		return nil
	}
	// This is allowed only with a clean session [MQTT3-3.1.3-8].
	c, err = t.TryConnect(ctx, packet.Connect{})
	if end, ok := errors.AsType[*raw.EndError](err); ok {
		return broken("without clean session: %s and no CONNACK, which must be %v", end.How(), packet.ClientIdentifierNotValid)
	}
	if err != nil {
		return err
	}
	if c.Connack.Code != packet.ClientIdentifierNotValid {
		return broken("without clean session: CONNACK %v", c.Connack.Code)
	}
	return nil
}

// takeover connects with the identifier of a connected client [MQTT-3.1.4-3].
func takeover(ctx context.Context, t *trial) error {
	id := t.id()
	old, err := t.Connect(ctx, packet.Connect{ClientID: id, CleanStart: true})
	if err != nil {
		return err
	}
	c, err := t.Connect(ctx, packet.Connect{ClientID: id, CleanStart: true})
	if err != nil {
		return err
	}
	end, err := old.AwaitClose(ctx, "a second connection with its client identifier")
	if err != nil {
		return err
	}
	if t.version >= packet.V5 && (end.Disconnect == nil || end.Disconnect.Code != packet.SessionTakenOver) {
		return broken("the first connection: %s, not DISCONNECT %v", end.How(), packet.SessionTakenOver)
	}
	t.setDetail("%s", end.How())
	return c.Ping(ctx)
}
