package wire

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/wire/decrypt"
	"github.com/myelin-mqtt/myelin/internal/wire/tcp"
	"github.com/myelin-mqtt/myelin/packet"
)

// Ending says how a conversation ended.
type Ending = tcp.End

// The endings.
const (
	StillOpen = tcp.CaptureEnded // when the capture ended
	ByClose   = tcp.Finished
	ByReset   = tcp.Reset
)

// Conversation is a connection between a client and a server.
type Conversation struct {
	Number         int // set by a Decoder with the first packet, from 1 on; free to use without one
	Client, Server netip.AddrPort
	Proxied        netip.AddrPort // the client's address according to a PROXY header
	Layers         []string       // between TCP and MQTT, such as "PROXY", "TLS 1.3" and "WebSocket"
	ServerName     string         // that the client asked for in its TLS handshake

	ID       string // client identifier, also one that the server assigned; empty while it is not known
	Username string // hidden if it may be a token
	Version  packet.Version
	Guessed  bool // the version is a guess, because the CONNECT was not captured

	// Opened, Accepted and Ready are the times of the TCP handshake. Upgraded is the end of the WebSocket handshake,
	// and Decrypted the first decrypted data of a TLS connection. They are zero if the capture lacks them.
	Opened, Accepted, Ready, Decrypted, Upgraded time.Time
	// First and Last are the times of the first and last packet.
	First, Last time.Time
	// Closed is the end of the connection, or of the capture.
	Closed        time.Time
	Ended         Ending
	EndedByClient bool
	Failure       string // why packets are missing, such as missing keys of TLS

	ClientResent, ServerResent int   // TCP segments that were sent again
	ClientLost, ServerLost     int64 // bytes that the capture lacks

	options *Options
	memory  *memory
	decoder *Decoder // nil without frames

	client  int  // index of the client in the arrays below
	midway  bool // the capture lacks the beginning
	sure    bool // it is certain who is the client
	proven  bool // a packet was valid only in the guessed version
	onPort  bool // the port is one of Options.Ports
	begun   bool // there was a packet or a remark
	decided bool // the first bytes were recognized
	inner   bool // and so were the first bytes inside of TLS
	ignored bool // it is not MQTT, or cannot be decoded any further
	start   [2][]byte
	tls     *decrypt.Session
	web     *webSocket
	streams [2]framer
}

// NewConversation returns a conversation for a program that sees the streams itself, without TCP and TLS. The options
// are shared and must not change.
func NewConversation(o *Options, client, server netip.AddrPort) *Conversation {
	return &Conversation{options: o, memory: &memory{}, Client: client, Server: server, sure: true, onPort: true}
}

// Feed processes the next bytes that one side has sent. It may change b.
func (c *Conversation) Feed(fromClient bool, at time.Time, b []byte) {
	c.data(c.endOf(fromClient), at, b)
}

// FeedPacket processes a packet, for a program that does not see the bytes below it. The end of the packet may be
// missing. A conversation gets either packets or bytes. It may change b.
func (c *Conversation) FeedPacket(fromClient bool, at time.Time, b []byte) {
	c.decided = true
	if _, _, err := packet.Frame(b, 0); err == nil && packet.FrameSize(b) > len(b) {
		size, hdr := frameSize(b)
		c.packet(c.endOf(fromClient), at, b, hdr, size)
		return
	}
	c.packets(c.endOf(fromClient), at, b)
}

// endOf returns the index of the client or of the server.
func (c *Conversation) endOf(client bool) int {
	if client {
		return c.client
	}
	return 1 - c.client
}

// Close ends the conversation.
func (c *Conversation) Close(at time.Time) {
	if c.tls != nil && !c.ignored && c.tls.Waiting() != nil {
		c.giveUp(at, c.encrypted(c.tls.Waiting()))
	}
	c.Closed = at
	for i := range c.streams {
		c.streams[i].release(c.memory)
	}
	if c.begun && c.options.End != nil {
		c.options.End(c)
	}
}

// setRole makes one end the client or the server.
func (c *Conversation) setRole(end int, client bool) {
	if end != c.endOf(client) {
		c.client = 1 - c.client
		c.Client, c.Server = c.Server, c.Client
	}
}

func (c *Conversation) note(at time.Time, format string, args ...any) {
	if c.options.Note != nil {
		c.begin(at)
		c.options.Note(c, at, fmt.Sprintf(format, args...))
	}
}

// begin notes the first packet or remark.
func (c *Conversation) begin(at time.Time) {
	if c.begun {
		return
	}
	c.First, c.begun = at, true
	if c.decoder != nil {
		c.decoder.count++
		c.Number = c.decoder.count
	}
}

// giveUp ignores the rest of the conversation, and says why if it is probably MQTT.
func (c *Conversation) giveUp(at time.Time, why string) {
	c.ignored, c.start = true, [2][]byte{}
	for i := range c.streams {
		c.streams[i].release(c.memory)
	}
	if why != "" && (c.onPort || c.begun) {
		c.Failure = why
		c.note(at, "%s", why)
	}
}

// maxStart is how many bytes may be needed to recognize a connection. A PROXY header is the longest thing.
const maxStart = 66_000

// data processes the next bytes of one end.
func (c *Conversation) data(end int, at time.Time, b []byte) {
	if c.ignored {
		return
	}
	if c.decided {
		c.below(end, at, b)
		return
	}
	c.start[end] = append(c.start[end], b...)
	if !c.recognize(end, at) {
		if len(c.start[end]) > maxStart {
			c.giveUp(at, "")
		}
		return
	}
	c.decided = true
	first := c.start
	c.start = [2][]byte{}
	// What one side sends first is a request, unless the capture begins later.
	for _, e := range []int{c.client, 1 - c.client} {
		if len(first[e]) > 0 && !c.ignored {
			c.below(e, at, first[e])
		}
	}
}

// recognize looks at the first bytes. It returns false while it needs more.
func (c *Conversation) recognize(end int, at time.Time) bool {
	b := c.start[end]
	if end != c.client && !c.midway {
		return false // some captures have frames of both sides in the wrong order
	}
	if end == c.client && !c.midway {
		address, skip, more := proxyHeader(b)
		if more {
			return false
		}
		if skip > 0 {
			c.Proxied = address
			c.Layers = append(c.Layers, "PROXY")
			b = b[skip:]
			c.start[end] = b
		}
	}
	if len(b) < 3 && !(c.midway && len(b) == 2) {
		return false
	}
	switch {
	case len(b) >= 3 && decrypt.IsTLS(b):
		if c.midway {
			c.giveUp(at, "TLS, whose handshake was not captured: it cannot be decrypted")
			return false
		}
		c.tls = decrypt.NewSession(cmp.Or(c.options.Keys, &decrypt.Keys{}))
	case isRequest(b):
		c.web = &webSocket{}
	case c.midway && isFrameHeader(b):
		return false
	case c.midway && isFrame(b[1]&0x80 != 0, b):
		c.setRole(end, b[1]&0x80 != 0) // only clients mask
		c.sure = true
		c.web = midwayWebSocket()
		c.Layers = append(c.Layers, "WebSocket")
	case c.onPort, startsWithConnect(b), c.midway && plausible(b) && len(b) >= 8:
	default:
		c.giveUp(at, "")
		return false
	}
	if c.midway && c.tls == nil {
		c.streams[0].lost, c.streams[1].lost = true, true
	}
	return true
}

// below processes the bytes of TCP.
func (c *Conversation) below(end int, at time.Time, b []byte) {
	if c.tls == nil {
		c.inside(end, at, b)
		return
	}
	// Data of the other side may wait for a message of this one, or for its keys.
	for _, e := range []int{end, 1 - end} {
		plain, err := c.tls.Feed(nil, e == c.client, b)
		b = nil
		if c.ServerName = c.tls.ServerName; c.tls.Version != "" && !slices.Contains(c.Layers, c.tls.Version) {
			c.Layers = append(c.Layers, c.tls.Version)
		}
		if len(plain) > 0 {
			if c.Decrypted.IsZero() {
				c.Decrypted = at
			}
			c.inside(e, at, plain)
		}
		if err != nil && !c.ignored {
			c.giveUp(at, c.encrypted(err))
		}
		if c.ignored {
			return
		}
	}
}

// encrypted explains why a TLS connection is not decrypted.
func (c *Conversation) encrypted(err error) string {
	if errors.Is(err, decrypt.ErrNoKeys) {
		return fmt.Sprintf("encrypted with %s, and the key log has no keys for it", c.tls.Version)
	}
	return err.Error()
}

// inside processes the bytes inside of TLS, or of TCP without it.
func (c *Conversation) inside(end int, at time.Time, b []byte) {
	if c.tls != nil && !c.inner {
		c.inner = true
		if end == c.client && isRequest(b) {
			c.web = &webSocket{}
		} else if !c.onPort && !startsWithConnect(b) {
			c.giveUp(at, "")
			return
		}
	}
	if c.web == nil {
		c.packets(end, at, b)
		return
	}
	messages, err := c.web.feed(end == c.client, b)
	if c.web.open() && c.Upgraded.IsZero() && !c.midway {
		c.Upgraded = at
		c.Layers = append(c.Layers, "WebSocket")
	}
	if len(messages) > 0 {
		c.packets(end, at, messages)
	}
	if errors.Is(err, errNoMQTT) {
		c.giveUp(at, "")
	} else if err != nil {
		c.giveUp(at, err.Error())
	}
}

// gap processes a hole in the stream of one end.
func (c *Conversation) gap(end int, at time.Time, n int) {
	if c.ignored {
		return
	}
	if !c.decided {
		c.midway = true
		c.start = [2][]byte{}
		return
	}
	side := "server"
	if end == c.client {
		side = "client"
	}
	if c.onPort || c.begun {
		c.note(at, "the capture lacks %d bytes from the %s", n, side)
	}
	if c.tls != nil {
		if err := c.tls.Skip(end == c.client, n); err != nil {
			c.giveUp(at, c.encrypted(err))
			return
		}
		n = unknownSize
	}
	if c.web != nil {
		c.web.gap(end == c.client)
		n = unknownSize
	}
	c.skip(end, at, n)
}
