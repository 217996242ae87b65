package activity

import (
	"fmt"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/packet"
)

// setOutcome says what became of a tracked command.
func (e *DeviceEvent) setOutcome(s *outcome.Share) {
	e.tracked = s.ID
	e.MessageID = s.ID.String()
	e.At = s.ID.Time().UTC()
	o := s.Only
	if o == nil {
		e.State = "several"
		e.Counts = &s.Counts
		return
	}
	e.State = o.State
	e.Recipient = api.Shorten(o.Client)
	e.Reason = o.Reason
	e.Uncertain = o.Uncertain
	if s.Counts.Rejected > 0 {
		e.Reason = packet.Reason(o.Code).String()
	}
}

// outcomeInWords says what became of a command, for a terminal.
func (e *DeviceEvent) outcomeInWords() string {
	switch {
	case e.Counts != nil:
		return api.DescribeCounts(*e.Counts)
	case e.State == "unknown":
		return "outcome unknown"
	case e.Uncertain:
		return fmt.Sprintf("%s: %s, but it may have arrived", e.State, e.Reason)
	case e.Reason != "":
		return e.State + ": " + e.Reason
	case e.State == "acknowledged":
		return "acknowledged by " + phrase.Shorten(e.Recipient, 40)
	}
	return e.State
}
