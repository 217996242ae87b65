package client

import (
	"crypto/tls"
	"time"

	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/packet"
)

// Trace observes network activity. All functions are optional. For each connection they are called in order, on the
// goroutine that does the work. They must not block or call the client.
type Trace struct {
	// Packet is called for each MQTT packet.
	Packet func(PacketEvent)
	// Phase is called after each phase of establishing a connection.
	Phase func(PhaseEvent)
}

// PacketEvent describes a packet that was received or is about to be sent.
type PacketEvent struct {
	// Sent is true for outgoing packets.
	Sent bool
	// At is the time, with a monotonic clock reading, when writing began or when the last byte was read.
	At time.Time
	// Bytes is the encoded packet. It is valid only during the call. Use packet.Parse to decode it.
	Bytes []byte
	// Version is the MQTT version of the connection.
	Version packet.Version
}

// Phase is a phase of establishing a connection.
type Phase uint8

// The phases, in order.
const (
	PhaseDNS       = Phase(dial.DNS)
	PhaseTCP       = Phase(dial.TCP)
	PhaseTLS       = Phase(dial.TLS)
	PhaseWebSocket = Phase(dial.WebSocket)
)

// String returns "dns", "tcp", "tls" or "websocket".
func (p Phase) String() string { return dial.Phase(p).String() }

// PhaseEvent describes a completed connection phase. Connecting to a host name produces a single PhaseDNS event, then a
// PhaseTCP event for each address tried. Unix sockets also use PhaseTCP.
type PhaseEvent struct {
	Phase Phase
	// Begin and End have monotonic clock readings.
	Begin, End time.Time
	// Address is the host name for PhaseDNS, and otherwise the address with its port.
	Address string
	// Err is the reason for a failure. It is also set for a parallel attempt that was canceled because another attempt
	// succeeded.
	Err error
	// State describes the TLS connection. It is nil without TLS or if the handshake failed early. If the server's
	// certificate was rejected, PeerCertificates contains it.
	State *tls.ConnectionState
}

// phaseFunc adapts a Trace.Phase function to the dial package.
func phaseFunc(f func(PhaseEvent)) func(dial.Event) {
	if f == nil {
		return nil
	}
	return func(e dial.Event) {
		f(PhaseEvent{Phase: Phase(e.Phase), Begin: e.Begin, End: e.End, Address: e.Address, Err: publicCause(e.Err), State: e.State})
	}
}
