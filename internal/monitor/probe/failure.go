package probe

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/internal/dial/raw"
	"github.com/myelin-mqtt/myelin/packet"
)

// failure is an error with its class.
type failure struct {
	class         Class
	text, hint    string
	namesUnjudged bool
}

func (f *failure) Error() string { return f.text }

// Hint suggests what to do, or is empty.
func (f *failure) Hint() string { return f.hint }

// Fail returns the error with which a kind ends a run. hint may be empty.
func Fail(c Class, text, hint string) error { return &failure{class: c, text: text, hint: hint} }

// Unjudged returns the failure of a rule that cannot judge the listed devices.
func Unjudged(devices, hint string) error {
	return &failure{class: FailResponse, text: cannotCheck + devices, hint: hint, namesUnjudged: true}
}

// fail returns a failure of the current phase.
func (r *Run) fail(c Class, format string, args ...any) error {
	return &failure{class: c, text: fmt.Sprintf(format, args...)}
}

// longMessage is the maximum length of Result.Message in bytes. The message may quote text from the server.
const longMessage = 500

// failed records the error that ended the run. ctx is the caller's context. The parameter limited is ctx with the run's
// timeout added.
func (r *Run) failed(err error, limited, ctx context.Context) {
	if r.discreet {
		err = dial.WithoutAnswer(err)
	}
	s := r.Result
	s.Phase = r.phase
	s.Message = err.Error()
	s.Hint = dial.Hint(err)
	s.FailedAfter = time.Since(r.began)
	var own *failure
	switch {
	case errors.As(err, &own):
		s.Class = own.class
		s.NamesUnjudged = own.namesUnjudged
	case ctx.Err() != nil:
		s.Class = FailLimit
		s.Message = "the run was stopped"
		s.Hint = ""
	case limited.Err() != nil:
		s.Class = FailTimeout
		s.Message = r.hung()
		s.Hint = r.hintHung()
		s.Overran = true
		if r.phase == DNS { // as after the timeout of this phase
			s.Class = FailDNS
		}
	default:
		s.Class = r.classify(err)
	}
	if s.Class != FailAssertion { // a failed phase has no duration
		s.Spans = slices.DeleteFunc(s.Spans, func(x Span) bool { return x.Phase == s.Phase })
	}
	s.Message = phrase.Shorten(s.Message, longMessage)
}

// classify returns the class of an error and records its phase and reason code.
func (r *Run) classify(err error) Class {
	if e, ok := errors.AsType[*raw.RefusedError](err); ok {
		r.Result.Code = new(uint8(e.Code))
		r.Result.Hint = cmp.Or(r.Result.Hint, hintRefused(e, r.version))
		return FailRefused
	}
	if e, ok := errors.AsType[*raw.FaultError](err); ok {
		if e.Late {
			r.Result.Hint = r.hintLate()
			return FailTimeout
		}
		return FailResponse
	}
	if e, ok := errors.AsType[*raw.EndError](err); ok {
		switch {
		case e.Disconnect != nil && e.Disconnect.Code.Failed():
			r.Result.Code = new(uint8(e.Disconnect.Code))
			if e.Disconnect.Code == packet.NotAuthorized && r.Result.Hint == "" {
				r.Result.Hint = "the server disconnected the probe's user: check the user name and password, and the access rules"
			}
			return FailRefused
		case dial.PhaseOf(e.Cause) == dial.TLS:
			r.Result.Phase = TLS
			return FailTLS
		}
		r.Result.Hint = cmp.Or(r.Result.Hint, "check the server's log; a proxy or firewall can also cause this")
		return FailConnection
	}
	if _, ok := errors.AsType[*packet.Error](err); ok {
		return FailResponse
	}
	return r.classifyDial(err)
}

// classifyDial classifies errors in the layers below MQTT: DNS, TCP, TLS and WebSocket.
func (r *Run) classifyDial(err error) Class {
	e, ok := errors.AsType[*dial.Error](err)
	if !ok {
		return FailConnection
	}
	r.Result.Phase = Phase(e.Phase - dial.DNS)
	_, status := errors.AsType[*dial.StatusError](err)
	switch {
	case e.Phase == dial.DNS:
		return FailDNS
	case e.Timeout():
		return FailTimeout
	case e.Phase == dial.TLS:
		return FailTLS
	case status:
		return FailRefused
	case e.Phase == dial.WebSocket && !hungUp(err):
		return FailResponse
	}
	return FailConnection
}

// hintLate suggests what to do if no answer arrives.
func (r *Run) hintLate() string {
	switch {
	case r.phase == Delivery && (r.qos == 0 || r.version < packet.V5):
		return "is the probe's user allowed to publish and subscribe to this topic? the server does not report it in " +
			"this version or at QoS 0"
	case r.phase == Response && r.Retained:
		return "is the message retained? `myelin sub --retained-only` lists retained messages; the publisher must set the retain flag"
	case r.phase == Response && r.Kind == "subscribe":
		return "do devices publish to this topic? if they do so rarely, increase the timeout of the phase response"
	case r.phase == Response && r.Kind == "request":
		return "is the device running, does it subscribe to the command's topic, and does it publish the answer to " +
			"the topic that the probe subscribes to?"
	}
	return r.hintHung()
}

// hintRefused suggests what to do after a refusal.
func hintRefused(e *raw.RefusedError, version packet.Version) string {
	switch e.Code {
	case packet.BadUserNameOrPassword:
		return "check the probe's user name and password"
	case packet.NotAuthorized:
		if e.Packet == packet.CONNACK {
			return "check the probe's user name and password, and whether the server requires a certificate"
		}
		return "allow the probe's user to publish and subscribe to its topics"
	case packet.UnsupportedProtocolVersion:
		others := map[packet.Version]string{packet.V5: "3.1.1 or 3.1", packet.V311: "5.0 or 3.1", packet.V31: "5.0 or 3.1.1"}
		return fmt.Sprintf("the server does not support MQTT %v: try %s", version, others[version])
	case packet.ClientIdentifierNotValid:
		return "use a client identifier that the server accepts"
	}
	return ""
}

// hungUp reports whether the server closed the connection.
func hungUp(err error) bool {
	_, broken := errors.AsType[*net.OpError](err)
	return broken || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}

// missing describes, for each phase, what the server has not done when the run times out.
var missing = [Phases]string{
	DNS:        "no address for the name of the server",
	TCP:        "no TCP connection",
	TLS:        "no answer to the TLS handshake",
	WebSocket:  "no answer to the WebSocket upgrade",
	Connect:    "no answer to CONNECT",
	Subscribe:  "no answer to SUBSCRIBE",
	Publish:    "no acknowledgement of a message",
	Delivery:   "the message did not arrive",
	Response:   "no message received",
	Disconnect: "the connection was not closed",
}

// hung returns the message for a run that reached its timeout.
func (r *Run) hung() string {
	if what := missing[r.phase]; what != "" {
		return fmt.Sprintf("%s after %v", what, r.Timeout)
	}
	return fmt.Sprintf("the run took longer than %v", r.Timeout)
}

// hintHung suggests what to do if a server does not respond.
func (r *Run) hintHung() string {
	switch r.phase {
	case TCP:
		return "is the machine running, and does a firewall drop the packets?"
	case TLS, WebSocket, Connect, Subscribe, Publish:
		return "the port is open, but the server does not answer: check its log, load and disk, and restart it if necessary"
	}
	return ""
}
