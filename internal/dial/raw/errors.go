package raw

import (
	"errors"
	"fmt"
	"time"

	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/packet"
)

// errLate means that nothing arrived in time.
var errLate = errors.New("no packet received")

// FaultError reports that a server violated the protocol or did not answer.
type FaultError struct {
	Text string
	// Late reports a timeout.
	Late bool
}

func (e *FaultError) Error() string { return e.Text }

func fault(format string, args ...any) error { return &FaultError{Text: fmt.Sprintf(format, args...)} }

func late(what string, patience time.Duration) error {
	return &FaultError{Text: fmt.Sprintf("%s did not arrive within %v", what, patience), Late: true}
}

// RefusedError reports a packet with a failing reason code.
type RefusedError struct {
	Packet packet.Type
	Code   packet.Reason
	Reason string // Reason String, may be empty
}

// Error returns a text such as "CONNACK: Not authorized (0x87)".
func (e *RefusedError) Error() string {
	s := fmt.Sprintf("%v: %v", e.Packet, e.Code)
	if e.Reason != "" {
		s += ": " + e.Reason
	}
	return s
}

// EndError reports that the server closed the connection.
type EndError struct {
	Expected   string             // the expected packet
	Disconnect *packet.Disconnect // the server's DISCONNECT, nil if there was none
	Cause      error              // error of the last read
}

func (e *EndError) Unwrap() error { return e.Cause }

func (e *EndError) Error() string {
	s := "the server closed the connection"
	if e.Expected != "" {
		s += " before sending " + e.Expected
	}
	if e.Disconnect != nil {
		s += fmt.Sprintf(" with DISCONNECT %v", e.Disconnect.Code)
		if e.Disconnect.ReasonString != "" {
			s += ": " + e.Disconnect.ReasonString
		}
	}
	if dial.PhaseOf(e.Cause) == dial.TLS { // in TLS 1.3 the server checks the client's certificate after the handshake
		s += ": " + e.Cause.Error()
	}
	return s
}

// How returns a short description of the way the connection ended.
func (e *EndError) How() string {
	if e.Disconnect == nil {
		return "closed"
	}
	return "DISCONNECT " + e.Disconnect.Code.String()
}
