package wire

import (
	"cmp"
	"fmt"
	"net/netip"
	"time"

	"github.com/myelin-mqtt/myelin/internal/wire/decrypt"
	"github.com/myelin-mqtt/myelin/internal/wire/tcp"
	"github.com/myelin-mqtt/myelin/packet"
)

// Ending says how a conversation ended.
type Ending = tcp.End

// The endings.
const (
	StillOpen = tcp.CaptureEnded // the connection was open when the capture ended
	ByClose   = tcp.Finished
	ByReset   = tcp.Reset
	ByReuse   = tcp.Reused // a new connection took over its addresses and ports
)

// Conversation is a connection between a client and a server.
//
// Internally, an "end" is the index 0 or 1 of one side of the connection. An end always refers to the same byte stream.
// Which end is the client may be a guess that later packets correct.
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

	// Opened and Ready are the start and end of the TCP handshake. Upgraded is the end of the WebSocket handshake,
	// and Decrypted the first decrypted data of a TLS connection. They are zero if the capture lacks them.
	Opened, Ready, Decrypted, Upgraded time.Time
	// First and Last are the times of the first and last packet.
	First, Last time.Time
	// Closed is the end of the connection, or of the capture. Closing is the time of the first FIN or RST, if any.
	Closing, Closed time.Time
	Ended           Ending
	EndedByClient   bool
	Attempts        int    // SYNs of the client
	Unopened        bool   // the TCP handshake did not end
	Only            string // "client" or "server" if the capture has only the frames of that side
	// Stranger is set if the TCP reset came from a third hardware address. In that case neither side ended the
	// conversation.
	Stranger *tcp.Stranger

	Problems []Problem
	// Undecoded counts the captured bytes that belong to no MQTT packet, by cause. It excludes the handshakes and
	// headers of lower layers such as TLS.
	Undecoded map[string]int64

	ClientResent, ServerResent int   // TCP segments that were sent again
	ClientLost, ServerLost     int64 // bytes that the capture lacks
	// ClientGap and ServerGap are the latest times at which a gap in the capture may hide packets from that side. They
	// are zero if there is no gap.
	ClientGap, ServerGap time.Time
	// Unfinished is the number of bytes that were still missing from the client's last packet when the conversation
	// ended.
	Unfinished int

	options *Options
	memory  *memory
	decoder *Decoder  // nil without frames
	since   time.Time // of the first frame

	client       int     // index of the client in the arrays below
	midway       bool    // the capture lacks the beginning
	sure         bool    // it is certain who is the client
	proven       bool    // a packet was valid only in the guessed version
	onPort       bool    // the port is one of Options.Ports, or the client has asked for MQTT over WebSocket
	begun        bool    // there was a packet or a remark
	delivered    bool    // there was a packet
	decided      bool    // the first bytes were recognized
	inner        bool    // the first bytes inside TLS were recognized
	stopped      bool    // the end of the decryption was reported
	alerted      bool    // a TLS alert was reported
	answered     [2]bool // the server has sent bytes, outside and inside of TLS
	afterConnect bool    // the client's last packet is a CONNECT
	hiding       bool    // that CONNECT is malformed and not accepted, so a password may follow it
	ignored      bool    // the connection is not MQTT, or cannot be decoded any further
	cause        string  // key in Undecoded under which ignored bytes are counted
	start        [2][]byte
	finders      [2]decrypt.Finder
	tls          *decrypt.Session
	web          *webSocket
	streams      [2]framer
}

// NewConversation returns a conversation for a caller that already has the plain byte streams, and so needs no TCP or
// TLS decoding. The conversation keeps o, which must not change afterwards.
func NewConversation(o *Options, client, server netip.AddrPort) *Conversation {
	return &Conversation{options: o, memory: &memory{}, Client: client, Server: server, sure: true, onPort: true}
}

// Feed processes the next bytes that one side has sent. It may change b.
func (c *Conversation) Feed(fromClient bool, at time.Time, b []byte) {
	c.data(c.endOf(fromClient), at, b)
}

// FeedPacket processes one MQTT packet, for a caller that has packets rather than a byte stream. The packet may be
// truncated. FeedPacket may modify b. Do not mix Feed and FeedPacket on one conversation.
func (c *Conversation) FeedPacket(fromClient bool, at time.Time, b []byte) {
	for end := c.endOf(fromClient); len(b) > 0; {
		n, ok := c.next(end, at, b)
		if size, hdr := frameSize(b); !ok || size == 0 {
			c.malformed(end, at, b)
			return
		} else if n == 0 {
			c.packet(end, at, b, hdr, size, 0)
			return
		}
		b = b[n:]
	}
}

// endOf returns the index of the client's end if client is true, and otherwise the index of the server's end.
func (c *Conversation) endOf(client bool) int {
	if client {
		return c.client
	}
	return 1 - c.client
}

// Close ends the conversation.
func (c *Conversation) Close(at time.Time) {
	c.Closed = at
	c.settle(at)
	if c.tls != nil && !c.ignored {
		c.tls.End()
		c.decrypt(1-c.client, at, nil)
	}
	if f := &c.streams[c.client]; f.rest > 0 {
		c.Unfinished = f.rest
	} else if size, _ := frameSize(f.buf); size > 0 {
		c.Unfinished = size - len(f.buf)
	}
	c.flush()
	if c.decoder != nil && c.Client.IsValid() {
		c.conclude(at)
	}
	if c.onPort && c.decoder != nil && !c.begun {
		c.note(at, "no packet was found")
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
		c.ClientGap, c.ServerGap = c.ServerGap, c.ClientGap
	}
}

func (c *Conversation) note(at time.Time, format string, args ...any) {
	c.begin(cmp.Or(c.since, at))
	if c.options.Note != nil {
		c.options.Note(c, at, fmt.Sprintf(format, args...))
	}
}

// begin marks the start of the conversation, at its first packet or note. It records the time and gives the
// conversation a serial number. Later calls do nothing.
func (c *Conversation) begin(at time.Time) {
	if c.begun {
		return
	}
	c.First = at
	c.begun = true
	if c.decoder != nil {
		c.decoder.count++
		c.Number = c.decoder.count
	}
}

// relevant reports whether the connection is worth reporting: it uses an MQTT port, or has already produced a packet or
// note.
func (c *Conversation) relevant() bool { return c.onPort || c.begun }

// flush empties all buffers. It delivers partial packets, and counts the remaining bytes as undecoded.
func (c *Conversation) flush() {
	for end := range c.streams {
		c.countUndecoded(noPacket, len(c.start[end]))
		c.start[end] = nil
		if c.web != nil {
			c.countUndecoded(noPacket, len(c.web.head[end]))
			c.web.head[end] = nil
		}
		c.skip(end, unknownSize)
	}
}

// giveUp stops decoding the conversation. Its remaining bytes are counted in Undecoded under cause.
func (c *Conversation) giveUp(cause string) {
	c.ignored = true
	c.cause = cause
	c.flush()
}
