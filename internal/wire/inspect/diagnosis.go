package inspect

import (
	"cmp"
	"fmt"
	"net/netip"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/wire"
	"github.com/myelin-mqtt/myelin/packet"
)

// promptly is how soon after a packet a connection must close for the close to count as a reaction to that packet.
const promptly = time.Second

// course collects facts from a conversation's packets. They are used later to explain why the conversation ended.
type course struct {
	refusal        packet.Reason // reason code of the CONNACK
	disconnectCode packet.Reason // reason code of the server's DISCONNECT
	serverReason   string        // code and reason string of the server's last CONNACK or DISCONNECT, as on the wire
	limit          int           // Maximum Packet Size in the CONNACK
	largest        int           // size of the client's largest packet
	lastSize       int           // size of the client's last packet
	connects       int
	lastLarge      delivery      // the last packet of both sides, if it is a large message to the client
	tookFrom       netip.Addr    // the address that had the client identifier before
	left           bool          // the client has sent a DISCONNECT
	clientReason   string        // the failure in that DISCONNECT
	assigned       bool          // the server has chosen the client identifier
	lastType       packet.Type   // of the client's last packet
	lastFaulty     bool          // that packet is malformed
	successor      *Conversation // began with the same client identifier while this one was open
}

// delivery identifies a PUBLISH.
type delivery struct {
	topic string
	size  int
}

// smallBuffer is the size of the packet buffer in common MQTT libraries for microcontrollers.
const smallBuffer = 256

func (c *course) observe(x *wire.Packet) {
	c.lastLarge = delivery{}
	if x.FromClient {
		c.lastType = x.Type()
		c.lastFaulty = x.Fault != nil
		c.lastSize = x.Size
		c.largest = max(c.largest, x.Size)
	} else if x.Type() == packet.PUBLISH && x.Size > smallBuffer {
		c.lastLarge = delivery{phrase.Shorten(x.Topic(), maxName), x.Size}
	}
	switch p := x.Decoded.(type) {
	case *packet.Connect:
		c.connects++
	case *packet.Connack:
		c.refusal = p.Code
		c.assigned = p.AssignedClientID != ""
		c.serverReason = withReason(codeOnWire(x, p.Code), p.ReasonString)
		if p.MaxPacket != nil {
			c.limit = int(min(*p.MaxPacket, 1<<30))
		}
	case *packet.Disconnect:
		if x.FromClient {
			c.left = true
			if p.Code.Failed() {
				c.clientReason = withReason(p.Code.String(), p.ReasonString)
			}
		} else {
			c.disconnectCode = p.Code
			c.serverReason = withReason(p.Code.String(), p.ReasonString)
		}
	}
}

func withReason(code, reason string) string {
	if reason == "" {
		return code
	}
	return fmt.Sprintf("%s, %q", code, phrase.Shorten(reason, 200))
}

// origin returns the client's IP address, taken from the PROXY header if there is one.
func origin(c *wire.Conversation) netip.Addr { return cmp.Or(c.Proxied, c.Client).Addr() }

// diagnose examines the packets of a finished conversation and explains why it failed. ok is false if the packets show
// no failure.
func (c *Conversation) diagnose() (p wire.Problem, ok bool) {
	// Only a complete capture shows that a packet was not sent.
	complete := c.Complete() && c.Undecoded[wire.Encrypted] == 0 && c.Undecoded[wire.Compressed] == 0
	dropped := complete && c.EndedByServer() && !c.left && !c.lastFromClient.IsZero()
	silent := c.Closing.Sub(c.lastFromClient)
	droppedForSilence := dropped && c.KeepAlive > 0 && silent > c.KeepAlive
	switch {
	case c.refusal.Failed():
		p = wire.Problem{Kind: "connack", Text: "the server refused the CONNECT: " + c.serverReason, Advice: refusalAdvice(c.refusal)}
	case c.connects > 1:
		p = wire.Problem{Kind: "second-connect", Text: "the client sent a second CONNECT, which the standard forbids [MQTT-3.1.0-2]",
			Advice: "the client must open a new connection before it connects again"}
	case c.disconnectCode == packet.SessionTakenOver || (!c.disconnectCode.Failed() && c.replaced()):
		p = c.takeover()
	case complete && c.Failed() == nil && c.malformed.fault != "" && c.endsAfter(c.malformed.at):
		p = c.malformedPacket()
	case c.filter != "" && c.endsAfter(c.filterAt):
		p = c.invalidFilter()
	case c.clientReason != "":
		p = wire.Problem{Kind: "client-disconnect", Text: "the client sent a DISCONNECT: " + c.clientReason,
			Advice: "the client closed the connection itself: its log may have the reason"}
	case complete && c.stalled():
		p = wire.Problem{Kind: "unfinished",
			Advice: "the client miscalculates the Remaining Length, or stops in the middle of the packet",
			Text: fmt.Sprintf("the client announced a %v of %s, but sent only %s", c.lastType, bytesOf(c.lastSize),
				grouped(c.lastSize-c.Unfinished))}
	case c.disconnectCode == packet.KeepAliveTimeout || (!c.disconnectCode.Failed() && droppedForSilence):
		p = wire.Problem{Kind: "keep-alive", Text: "the client exceeded its keep-alive interval, and the server closed the connection",
			Advice: "the client must send a packet in each interval: is it blocking or sleeping, or is the network losing packets?"}
	case c.disconnectCode.Failed():
		p = wire.Problem{Kind: "disconnect", Text: "the server sent a DISCONNECT: " + c.serverReason, Advice: readLog}
		if c.limit > 0 && c.largest > c.limit {
			p.Advice = fmt.Sprintf("the client sent a packet of %s, and the CONNACK allows %s: send less, or raise the server's limit",
				bytesOf(c.largest), grouped(c.limit))
		}
	case c.Failed() != nil || !complete:
	case dropped && c.lastFaulty && c.malformed.fromClient:
		p = c.malformedPacket()
	case c.open[exchangeKey{true, 0, packet.CONNECT}] != nil && c.ServerPackets.Packets == 0:
		p = c.unansweredConnect()
	case dropped && silent < promptly && (c.lastType == packet.PUBLISH || c.lastType == packet.SUBSCRIBE):
		p = wire.Problem{Kind: "closed", Text: "the server closed the connection right after a " + c.lastType.String() + " from the client",
			Advice: "a guess: a rule forbids the topic, the packet exceeds a limit, or the server crashed or was restarted; " + readLog}
	case c.EndedByClient && !c.left && c.open[exchangeKey{true, 0, packet.PINGREQ}] != nil && silent > promptly:
		p = wire.Problem{Kind: "no-pingresp", Text: "a PINGREQ got no answer, and " + c.Ending(),
			Advice: "the server is overloaded, or a router dropped the connection: try a shorter keep-alive interval"}
	}
	if p.Kind == "" && c.filter != "" { // the connection has gone on without that subscription
		p = c.invalidFilter()
	}
	return p, p.Kind != ""
}

const readLog = "the server's log may have the reason"

// stalled reports whether the client left its last packet unfinished, although it had the time to send it.
func (c *Conversation) stalled() bool {
	if c.Unfinished <= 0 || c.Stranger != nil || c.lastFromClient.IsZero() {
		return false
	}
	clientGaveUp := c.EndedByClient && !c.disconnectCode.Failed()
	return clientGaveUp || cmp.Or(c.Closing, c.Closed).Sub(c.lastFromClient) > promptly
}

// replaced reports whether the conversation ended because the server accepted another connection with the same client
// identifier.
func (c *Conversation) replaced() bool {
	next := c.successor
	if next == nil || next.refusal.Failed() || c.left || c.Only != "" {
		return false
	}
	if c.Last.Sub(next.First) >= promptly { // c went on after its successor had connected
		return false
	}
	if c.Closing.IsZero() {
		return next.ServerPackets.Packets > 0
	}
	return c.EndedByServer() && !c.Closing.Before(next.First)
}

func (c *Conversation) takeover() wire.Problem {
	if c.successor != nil && origin(c.successor.Conversation) != origin(c.Conversation) {
		if origin(c.successor.Conversation) == c.tookFrom {
			return wire.Problem{Kind: "taken-over", Text: "a connection from another address took the client ID back",
				Advice: "a guess: two devices with the same client ID keep disconnecting each other; give each a unique ID"}
		}
		return wire.Problem{Kind: "taken-over", Text: "a connection from another address took over the client ID",
			Advice: "one device has changed its address, as phones do, or two devices share a client ID"}
	}
	return wire.Problem{Kind: "taken-over", Text: "another connection took over the client ID",
		Advice: "two clients share a client ID, or the client restarts or loses its network without closing the connection"}
}

func (c *Conversation) unansweredConnect() wire.Problem {
	p := wire.Problem{Kind: "no-connack", Text: "the CONNECT got no answer, and " + c.Ending()}
	switch {
	case c.left:
		p.Text = "the client sent a DISCONNECT before the CONNACK"
		p.Advice = "the client must wait for the CONNACK, or wait longer"
	case c.Closing.IsZero() && c.Closed.Sub(c.First) < promptly:
		p.Text = "the capture ends before the CONNACK"
		p.Limit = true
	case c.Server.Port() == 8883 && c.Decrypted.IsZero():
		p.Advice = "a guess: port 8883 expects TLS; enable it in the client, or use port 1883"
	case c.EndedByServer():
		p.Advice = "a guess: " + c.WhySilent() +
			"; or the port expects TLS, WebSocket, a PROXY header or another MQTT version; " + readLog
	default:
		p.Advice = c.WhySilent() + ", its authentication is slow, or the port serves another protocol; " + readLog
	}
	return p
}

func refusalAdvice(r packet.Reason) string {
	switch r {
	case packet.BadUserNameOrPassword, packet.NotAuthorized:
		return "check user name, password or token, and that the user may connect with this client ID"
	case packet.UnsupportedProtocolVersion:
		return "choose another MQTT version in the client"
	case packet.ClientIdentifierNotValid:
		return "use a client ID of 1 to 23 letters and digits"
	}
	return readLog
}
