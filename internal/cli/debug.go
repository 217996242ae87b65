package cli

import (
	"fmt"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/packet"
)

// trace prints every packet, connection step and state change to standard error, with the time since the start.
func (f *clientFlags) trace(o *client.Options) {
	o.Trace.Packet = func(e client.PacketEvent) {
		arrow := "<-"
		if e.Sent {
			arrow = "->"
		}
		if p, _, err := packet.Parse(e.Bytes, 0, e.Version); err == nil && p != nil {
			f.debugf(e.At, "%s %s", arrow, p)
		} else {
			f.debugf(e.At, "%s %s, %d bytes: %v", arrow, packet.FrameType(e.Bytes), len(e.Bytes), err)
		}
	}
	o.Trace.Phase = func(e client.PhaseEvent) {
		if e.Err != nil {
			f.debugf(e.End, "%s %s failed after %s: %v", e.Phase, e.Address, e.End.Sub(e.Begin).Round(time.Microsecond), e.Err)
			return
		}
		f.debugf(e.End, "%s %s took %s", e.Phase, e.Address, e.End.Sub(e.Begin).Round(time.Microsecond))
	}
	o.OnState = func(e client.StateEvent) {
		switch e.State {
		case client.Connecting:
			f.debugf(e.At, "connecting to %s, attempt %d", e.Server, e.Attempt)
		case client.Connected:
			f.debugf(e.At, "connected to %s, session present: %t", e.Server, e.SessionPresent)
		case client.Waiting:
			f.debugf(e.At, "not connected (%v), next attempt in %s", e.Err, e.Retry.Round(time.Millisecond))
		}
	}
}

func (f *clientFlags) debugf(at time.Time, format string, args ...any) {
	fmt.Fprintf(phrase.Escaping(f.messages), "myelin: debug: %8.3fms "+format+"\n",
		append([]any{thousandths(at.Sub(f.start))}, args...)...)
}
