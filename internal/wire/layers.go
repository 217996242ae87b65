package wire

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/wire/decrypt"
)

// maxStart is how many bytes may be needed to recognize a connection. A PROXY header is the longest thing.
const maxStart = 66_000

// data processes the next bytes of one end.
func (c *Conversation) data(end int, at time.Time, b []byte) {
	switch {
	case len(b) == 0:
	case c.ignored:
		c.leaveOut(c.cause, len(b))
	case c.decided:
		c.below(end, at, b)
	case c.midway:
		c.join(end, at, b)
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

// recognize finds the layers in the first bytes of the client, as soon as there are enough.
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
		c.giveUp(at, notMQTT)
	}
	c.decided = true
	c.replay(at)
}

func (c *Conversation) newSession() *decrypt.Session {
	return decrypt.NewSession(cmp.Or(c.options.Keys, &decrypt.Keys{}))
}

// replay processes the bytes that have waited for the layers to be recognized.
func (c *Conversation) replay(at time.Time) {
	first := c.start
	c.start = [2][]byte{}
	for _, end := range []int{c.client, 1 - c.client} {
		c.data(end, at, first[end])
	}
}

// settle stops waiting for the first bytes of the client.
func (c *Conversation) settle(at time.Time) {
	if !c.decided && !c.midway && len(c.start[0])+len(c.start[1]) > 0 {
		c.midway = true
		c.replay(at)
	}
}

// join finds the layers in bytes from the middle of a connection. On a port of MQTT it tries each segment until it has
// found them; on others only the first one.
func (c *Conversation) join(end int, at time.Time, b []byte) {
	b = append(c.start[end], b...)
	c.start[end] = nil
	if (len(b) == 1 && !c.onPort) || isFrameHeader(b) {
		c.start[end] = b
		return
	}
	c.streams[0].lost, c.streams[1].lost = true, true
	if i := c.finders[end].Find(b); i >= 0 {
		c.flush(at)
		c.leaveOut(Encrypted, i+int(c.Undecoded[noPacket]))
		delete(c.Undecoded, noPacket)
		c.tls = c.newSession()
		b = b[i:]
		if len(b) > 5 && b[0] == 22 && b[5] == 1 { // a ClientHello: only the TCP handshake is missing
			c.setRole(end, true)
			c.sure, c.midway, c.streams[0].lost, c.streams[1].lost = true, false, false, false
		}
	} else if len(b) > 3 && string(b[:4]) == "GET " {
		c.setRole(end, true)
		c.web = &webSocket{}
	} else if i := findFrame(b, either); i >= 0 {
		c.flush(at)
		c.setRole(end, b[i+1]&0x80 != 0) // only clients mask
		c.sure, c.web, c.Layers = true, midwayWebSocket(), append(c.Layers, "WebSocket")
	} else if c.onPort && isCompressedFrame(b) {
		c.report(at, compression)
		c.giveUp(at, Compressed)
	} else if c.onPort {
		c.packets(end, at, b)
		c.decided = !c.streams[end].lost || c.delivered
		b = nil
	} else if !startsWithConnect(b) && (len(b) < 8 || !plausible(b)) {
		c.giveUp(at, notMQTT)
	}
	if c.decided = c.decided || b != nil; c.decided {
		c.data(end, at, b)
		c.replay(at)
	}
}

// below processes the bytes of TCP.
func (c *Conversation) below(end int, at time.Time, b []byte) {
	switch {
	case c.wrongProtocol(end, at, b, false):
	case c.tls == nil:
		c.inside(end, at, b)
	default:
		c.decrypt(end, at, b)
	}
}

// wrongProtocol gives up if b begins the server's answer, outside or inside of TLS, in another protocol.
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
		c.giveUp(at, notMQTT)
		c.leaveOut(notMQTT, len(b))
	}
	return wrong
}

// decrypt processes the bytes of TLS.
func (c *Conversation) decrypt(end int, at time.Time, b []byte) {
	// Data of the other side may wait for a message of this one, or for its keys.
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
			c.leaveOut(c.cause, len(plain))
		} else if len(plain) > 0 {
			c.decrypted(e, at, plain)
		}
	}
	c.leaveOut(Encrypted, c.tls.Skipped)
	c.tls.Skipped = 0
	if c.tls.Obstacle != nil && !c.stopped {
		c.stopped = true
		c.flush(at)
		c.report(at, c.obstacle(c.tls.Obstacle))
		if !c.relevant() {
			c.giveUp(at, Encrypted)
		}
	}
	if a := c.tls.Alert; a != nil && !c.alerted {
		c.alerted = true
		// OpenSSL answers an unexpected end of the connection with decode_error, which hides the real cause.
		const decodeError = 50
		if c.Closing.IsZero() || c.EndedByClient == a.FromClient || (!a.Encrypted && a.Code != decodeError) {
			c.report(at, c.alertProblem(a, at))
		}
	}
}

// decrypted processes the bytes inside of TLS.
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
			c.giveUp(at, notMQTT)
			c.leaveOut(notMQTT, len(b))
			return
		} else if !c.onPort && !startsWithConnect(b) {
			c.giveUp(at, notMQTT)
			return
		}
	}
	if !c.wrongProtocol(end, at, b, true) {
		c.inside(end, at, b)
	}
}

// inside processes the bytes inside of TLS, or of TCP without it.
func (c *Conversation) inside(end int, at time.Time, b []byte) {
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
		c.leaveOut(noPacket, skipped)
		if c.web.lost[sideOf(end == c.client)] {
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
	c.giveUp(at, cause)
	c.leaveOut(cause, skipped)
}

// gapped reports whether the capture has lacked bytes so far.
func (c *Conversation) gapped() bool { return !c.ClientGap.IsZero() || !c.ServerGap.IsZero() }

func (c *Conversation) gapOf(end int) *time.Time {
	if end == c.client {
		return &c.ClientGap
	}
	return &c.ServerGap
}

// widenGap notes that the bytes of an end after its gap, if it has one, are still not decoded.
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
	c.leaveOut(noPacket, len(c.start[end]))
	c.start[end] = nil
	inner := n
	if c.tls != nil {
		c.tls.Skip(end == c.client, n)
		inner = unknownSize
	}
	if c.web != nil {
		var skipped int
		inner, skipped = c.web.gap(end == c.client, inner)
		c.leaveOut(noPacket, skipped)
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
