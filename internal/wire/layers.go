package wire

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/wire/decrypt"
)

// maxStart is the maximum number of bytes that are buffered to recognize a connection's protocol. It is enough for the
// longest PROXY header.
const maxStart = 66_000

// data processes the next bytes of one end.
func (c *Conversation) data(end int, at time.Time, b []byte) {
	switch {
	case len(b) == 0:
	case c.ignored:
		c.countUndecoded(c.cause, len(b))
	case c.decided:
		c.tcpPayload(end, at, b)
	case c.midway:
		c.recognizeMidway(end, at, b)
	default:
		c.start[end] = append(c.start[end], b...)
		if end == c.client { // some captures have frames of both sides in the wrong order
			c.recognize(at)
		}
		if len(c.start[end]) > maxStart {
			c.settle(at)
		}
	}
}

// recognize identifies the protocol layers from the client's first bytes, once enough bytes have arrived.
func (c *Conversation) recognize(at time.Time) {
	b := c.start[c.client]
	address, skip, more := proxyHeader(b)
	if more {
		return
	}
	if skip > 0 {
		c.Proxied = address
		b = b[skip:]
		c.start[c.client] = b
		if !slices.Contains(c.Layers, "PROXY") {
			c.Layers = append(c.Layers, "PROXY")
		}
	}
	switch {
	case len(b) < 3:
		return
	case decrypt.IsTLS(b):
		c.tls = c.newSession()
	case isRequest(b):
		c.web = &webSocket{}
	case c.onPort && isText(b):
		c.report(at, plainText)
		c.ignored = true
		c.cause = notMQTT
	case !c.onPort && !startsWithConnect(b):
		c.giveUp(notMQTT)
	}
	c.decided = true
	c.replay(at)
}

func (c *Conversation) newSession() *decrypt.Session {
	return decrypt.NewSession(cmp.Or(c.options.Keys, &decrypt.Keys{}))
}

// replay processes the bytes that were buffered while the connection's protocol layers were still unknown.
func (c *Conversation) replay(at time.Time) {
	first := c.start
	c.start = [2][]byte{}
	for _, end := range []int{c.client, 1 - c.client} {
		c.data(end, at, first[end])
	}
}

// settle stops waiting for the client's first bytes, and decodes the buffered bytes as if the capture had begun
// mid-connection.
func (c *Conversation) settle(at time.Time) {
	if !c.decided && !c.midway && len(c.start[0])+len(c.start[1]) > 0 {
		c.midway = true
		c.replay(at)
	}
}

// recognizeMidway identifies the protocol layers of a connection whose beginning was not captured. On a known MQTT port
// it tries each segment until it succeeds. On any other port it tries only the first segment.
func (c *Conversation) recognizeMidway(end int, at time.Time, b []byte) {
	b = append(c.start[end], b...)
	c.start[end] = nil
	if (len(b) == 1 && !c.onPort) || isFrameHeader(b) {
		c.start[end] = b
		return
	}
	c.streams[0].lost = true
	c.streams[1].lost = true
	if i := c.finders[end].Find(b); i >= 0 {
		c.flush()
		c.countUndecoded(Encrypted, i+int(c.Undecoded[noPacket]))
		delete(c.Undecoded, noPacket)
		c.tls = c.newSession()
		b = b[i:]
		if len(b) > 5 && b[0] == 22 && b[5] == 1 { // a ClientHello: only the TCP handshake is missing
			c.setRole(end, true)
			c.sure = true
			c.midway = false
			c.streams[0].lost = false
			c.streams[1].lost = false
		}
	} else if len(b) > 3 && string(b[:4]) == "GET " {
		c.setRole(end, true)
		c.web = &webSocket{}
	} else if i := findFrame(b, unknownSide); i >= 0 {
		c.flush()
		c.setRole(end, b[i+1]&0x80 != 0) // only clients mask
		c.sure = true
		c.web = midwayWebSocket()
		c.Layers = append(c.Layers, "WebSocket")
	} else if c.onPort && isCompressedFrame(b) {
		c.report(at, compression)
		c.giveUp(Compressed)
	} else if c.onPort {
		c.packets(end, at, b)
		c.decided = !c.streams[end].lost || c.delivered
		b = nil
	} else if !startsWithConnect(b) && (len(b) < 8 || !plausible(b)) {
		c.giveUp(notMQTT)
	}
	if c.decided = c.decided || b != nil; c.decided {
		c.data(end, at, b)
		c.replay(at)
	}
}

// tcpPayload processes TCP payload once the layers are known. It decrypts the payload if the connection uses TLS.
func (c *Conversation) tcpPayload(end int, at time.Time, b []byte) {
	switch {
	case c.wrongProtocol(end, at, b, false):
	case c.tls == nil:
		c.plaintext(end, at, b)
	default:
		c.decrypt(end, at, b)
	}
}

// wrongProtocol detects a server that answers in a different protocol than the client speaks. If b is the start of such
// an answer, it records the problem, stops decoding and returns true. The parameter inner is true if b was decrypted
// from TLS.
func (c *Conversation) wrongProtocol(end int, at time.Time, b []byte, inner bool) bool {
	answered := &c.answered[0]
	if inner {
		answered = &c.answered[1]
	}
	if end == c.client || *answered || c.midway || c.gapped() {
		return false
	}
	*answered = true
	p, wrong := wrongAnswer(b, c.tls != nil && !inner, c.web != nil)
	if wrong {
		c.report(at, p)
		c.giveUp(notMQTT)
		c.countUndecoded(notMQTT, len(b))
	}
	return wrong
}

// decrypt feeds TLS records from one end to the TLS session, and processes the resulting plaintext, alerts and errors.
func (c *Conversation) decrypt(end int, at time.Time, b []byte) {
	// Feed the other end too: its data may have been waiting for this end's handshake message, or for keys.
	for _, e := range []int{end, 1 - end} {
		skipped := c.tls.Skipped
		plain := c.tls.Feed(nil, e == c.client, b)
		if c.tls.Skipped > skipped {
			c.widenGap(e, at)
		}
		b = nil
		c.ServerName = c.tls.ServerName
		if c.tls.Version != "" && !slices.Contains(c.Layers, c.tls.Version) {
			c.Layers = append(c.Layers, c.tls.Version)
		}
		if c.ignored {
			c.countUndecoded(c.cause, len(plain))
		} else if len(plain) > 0 {
			c.decrypted(e, at, plain)
		}
	}
	c.countUndecoded(Encrypted, c.tls.Skipped)
	c.tls.Skipped = 0
	if c.tls.Obstacle != nil && !c.stopped {
		c.stopped = true
		c.flush()
		c.report(at, c.obstacle(c.tls.Obstacle))
		if !c.relevant() {
			c.giveUp(Encrypted)
		}
	}
	if a := c.tls.Alert; a != nil && !c.alerted {
		c.alerted = true
		// OpenSSL answers an unexpected end of the connection with decode_error, which hides the real cause.
		const decodeError = 50
		answersClose := !c.Closing.IsZero() && c.EndedByClient != a.FromClient
		mayBeDecodeError := a.Encrypted || a.Code == decodeError
		if !answersClose || !mayBeDecodeError {
			c.report(at, c.alertProblem(a, at))
		}
	}
}

// decrypted processes plaintext from TLS. It uses the first plaintext to tell WebSocket from plain MQTT.
func (c *Conversation) decrypted(end int, at time.Time, b []byte) {
	if !c.inner {
		c.inner = true
		c.Decrypted = at
		if end == c.client && isRequest(b) {
			c.web = &webSocket{}
		} else if c.gapped() && bytes.HasPrefix(b, []byte("HTTP/")) { // the request is in the gap
			c.web = &webSocket{}
			c.web.gap(true, unknownSize)
		} else if c.onPort && end == c.client && !c.gapped() && isText(b) {
			c.report(at, plainText)
			c.giveUp(notMQTT)
			c.countUndecoded(notMQTT, len(b))
			return
		} else if !c.onPort && !startsWithConnect(b) {
			c.giveUp(notMQTT)
			return
		}
	}
	if !c.wrongProtocol(end, at, b, true) {
		c.plaintext(end, at, b)
	}
}

// plaintext processes unencrypted or decrypted bytes. It removes the WebSocket framing, if any, and decodes the MQTT
// packets.
func (c *Conversation) plaintext(end int, at time.Time, b []byte) {
	if c.web == nil {
		c.packets(end, at, b)
		return
	}
	messages, skipped, problem := c.web.feed(end == c.client, b)
	c.onPort = c.onPort || c.web.asked
	if c.web.open() && c.Upgraded.IsZero() && !slices.Contains(c.Layers, "WebSocket") {
		c.Upgraded = at
		c.Layers = append(c.Layers, "WebSocket")
	}
	c.packets(end, at, messages)
	if problem == nil {
		c.countUndecoded(noPacket, skipped)
		if c.web.lost[SideOf(end == c.client)] {
			c.widenGap(end, at)
			c.skip(end, unknownSize)
		}
		return
	}
	cause := notMQTT
	if *problem == compression {
		cause = Compressed
	}
	c.report(at, *problem)
	c.giveUp(cause)
	c.countUndecoded(cause, skipped)
}

// gapped reports whether the capture has had a gap in either direction so far.
func (c *Conversation) gapped() bool { return !c.ClientGap.IsZero() || !c.ServerGap.IsZero() }

func (c *Conversation) gapOf(end int) *time.Time {
	if end == c.client {
		return &c.ClientGap
	}
	return &c.ServerGap
}

// widenGap extends the recorded capture gap in one side's stream up to the given time. It is called while decoding has
// not yet resumed after the gap. It does nothing if that stream has no gap.
func (c *Conversation) widenGap(end int, at time.Time) {
	if gap := c.gapOf(end); !gap.IsZero() && at.After(*gap) {
		*gap = at
	}
}

// gap processes a hole in the stream of one end.
func (c *Conversation) gap(end int, at time.Time, n int) {
	if c.ignored {
		return
	}
	c.settle(at)
	*c.gapOf(end) = cmp.Or(at, time.Unix(0, 0)) // some captures have no times
	c.midway = c.midway || !c.decided
	c.countUndecoded(noPacket, len(c.start[end]))
	c.start[end] = nil
	inner := n
	if c.tls != nil {
		c.tls.Skip(end == c.client, n)
		inner = unknownSize
	}
	if c.web != nil {
		var skipped int
		inner, skipped = c.web.gap(end == c.client, inner)
		c.countUndecoded(noPacket, skipped)
	}
	c.skip(end, inner)
	c.decided = c.decided || c.delivered || !c.streams[end].lost
	if c.relevant() {
		c.note(at, "the capture lacks %d bytes from the %s", n, Side(end == c.client))
	}
	if c.tls != nil && !c.ignored {
		c.decrypt(end, at, nil)
	}
}
