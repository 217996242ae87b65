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
	StillOpen = tcp.CaptureEnded // when the capture ended
	ByClose   = tcp.Finished
	ByReset   = tcp.Reset
	ByReuse   = tcp.Reused // of its addresses and ports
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
	// Closed is the end of the connection, or of the capture. Closing is the time of the first FIN or RST, if any.
	Closing, Closed time.Time
	Ended           Ending
	EndedByClient   bool
	Attempts        int    // SYNs of the client
	Unopened        bool   // the TCP handshake did not end
	Only            string // "client" or "server" if the capture has only the frames of that side
	// Stranger is set if the reset came from another hardware address. Neither side has then ended the conversation.
	Stranger *tcp.Stranger

	Problems []Problem
	// Undecoded counts the captured bytes that appear in no packet, by their cause. The handshakes and headers of the
	// layers do not count.
	Undecoded map[string]int64

	ClientResent, ServerResent int   // TCP segments that were sent again
	ClientLost, ServerLost     int64 // bytes that the capture lacks
	// ClientGap and ServerGap are the times up to which a gap may hide packets of a side. They are zero without a gap.
	ClientGap, ServerGap time.Time
	// Unfinished is how many bytes the last packet of the client lacked at the end.
	Unfinished int

	options *Options
	memory  *memory
	decoder *Decoder  // nil without frames
	since   time.Time // of the first frame

	client    int     // index of the client in the arrays below
	midway    bool    // the capture lacks the beginning
	sure      bool    // it is certain who is the client
	proven    bool    // a packet was valid only in the guessed version
	onPort    bool    // the port is one of Options.Ports, or the client has asked for MQTT over WebSocket
	begun     bool    // there was a packet or a remark
	delivered bool    // there was a packet
	decided   bool    // the first bytes were recognized
	inner     bool    // and so were the first bytes inside of TLS
	stopped   bool    // the end of the decryption was reported
	alerted   bool    // and so was a TLS alert
	answered  [2]bool // the server has sent bytes, outside and inside of TLS
	greeting  bool    // the client's last packet is a CONNECT
	hiding    bool    // it is malformed and not accepted, so a password may follow it
	ignored   bool    // it is not MQTT, or cannot be decoded any further
	cause     string  // under which the ignored bytes are counted
	start     [2][]byte
	finders   [2]decrypt.Finder
	tls       *decrypt.Session
	web       *webSocket
	streams   [2]framer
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

// endOf returns the index of the client or of the server.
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
	c.flush(at)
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

// begin notes the first packet or remark.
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

// relevant reports whether the connection is probably MQTT, or is meant to be.
func (c *Conversation) relevant() bool { return c.onPort || c.begun }

// flush delivers or counts all bytes that wait for more.
func (c *Conversation) flush(at time.Time) {
	for end := range c.streams {
		c.leaveOut(noPacket, len(c.start[end]))
		c.start[end] = nil
		if c.web != nil {
			c.leaveOut(noPacket, len(c.web.head[end]))
			c.web.head[end] = nil
		}
		c.skip(end, unknownSize)
	}
}

// giveUp only counts the rest of the conversation, under a cause.
func (c *Conversation) giveUp(at time.Time, cause string) {
	c.ignored = true
	c.cause = cause
	c.flush(at)
}
