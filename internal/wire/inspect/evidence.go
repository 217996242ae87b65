package inspect

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/wire"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// evidence records the protocol violations seen in a conversation. When a failure is diagnosed, a violation takes
// precedence over causes that can only be guessed.
type evidence struct {
	malformed damage // the first packet in the latest burst of malformed packets
	filter    string // describes the last invalid topic filter, unless the server has accepted it
	filterID  uint16 // of its SUBSCRIBE
	filterAt  time.Time
}

// damage is a malformed packet.
type damage struct {
	at         time.Time
	fromClient bool
	kind       packet.Type
	fault      string
}

// faultWindow is how soon after a protocol violation a connection must close for the violation to count as the cause.
// The window is generous, because a busy server reacts slowly while the other side keeps sending.
const faultWindow = 5 * time.Second

func (e *evidence) collect(x *wire.Packet) {
	if x.Fault != nil && (e.malformed.fault == "" || x.Time.Sub(e.malformed.at) >= faultWindow) {
		e.malformed = damage{x.Time, x.FromClient, x.Type(), x.Fault.String()}
	}
	switch p := x.Decoded.(type) {
	case *packet.Connack:
		if !p.Code.Failed() && e.malformed.kind == packet.CONNECT {
			e.malformed = damage{}
		}
	case *packet.Suback:
		if p.ID == e.filterID && !slices.ContainsFunc(p.Codes, packet.Reason.Failed) {
			e.filter = ""
		}
	case *packet.Subscribe:
		for _, f := range p.Filters {
			if _, err := topic.ParseFilter(f.Filter); err != nil {
				e.filter = fmt.Sprintf("%q (%s)", phrase.Shorten(f.Filter, maxName), strings.TrimPrefix(err.Error(), "parse filter: "))
				e.filterID = p.ID
				e.filterAt = x.Time
				break
			}
		}
	}
}

// endsAfter reports whether the conversation has ended soon after a time.
func (c *Conversation) endsAfter(at time.Time) bool {
	return (!c.Closing.IsZero() || c.disconnectCode.Failed()) && c.Last.Sub(at) < faultWindow && c.Closing.Sub(at) < faultWindow
}

// malformedPacket describes the end of a conversation after a malformed packet.
func (c *Conversation) malformedPacket() wire.Problem {
	m := &c.malformed
	p := wire.Problem{
		Kind: "malformed", Text: fmt.Sprintf("%s after a malformed packet from the %s: %s", c.ending(), wire.Side(m.fromClient), m.fault),
		Advice: "correct the " + wire.Side(m.fromClient) + "; -v shows the packet",
	}
	if m.kind != packet.CONNECT {
		p.Advice += ". If it has parts of other packets, two threads write at once, or a partial write was not completed"
	}
	return p
}

// invalidFilter describes a subscription that the standard does not allow. [MQTT-4.7.1-1], [MQTT-4.7.1-2]
func (c *Conversation) invalidFilter() wire.Problem {
	p := wire.Problem{
		Kind: "invalid-filter", Text: "the client subscribed to the invalid filter " + c.filter,
		Advice: "correct the filter: + and # must be whole levels, and # the last one, as in home/+/door and home/#",
	}
	if c.endsAfter(c.filterAt) {
		p.Text += ", and " + c.ending()
	}
	return p
}

// ending describes how the conversation ended. It names the DISCONNECT packet if there was a relevant one. Otherwise it
// says how the TCP connection was closed.
func (c *Conversation) ending() string {
	switch {
	case c.disconnectCode.Failed():
		return "the server sent a DISCONNECT (" + c.serverReason + ")"
	case c.left:
		return "the client sent a DISCONNECT"
	}
	return c.Ending()
}
