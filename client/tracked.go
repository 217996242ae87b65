package client

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

// OutcomePrefix precedes the topic of a tracked message in the topic of its outcomes. To get the outcomes of all
// commands, subscribe to OutcomePrefix + "commands/#".
const OutcomePrefix = "$outcomes/"

// Outcome says what became of a tracked message for one recipient. A Myelin broker tracks the messages whose `messages`
// rule has `track: true`. It may publish an outcome more than once; ID and Client identify the repeats.
type Outcome struct {
	// ID is the broker's name for the message, 32 hexadecimal digits.
	ID string `json:"id"`
	// Topic is the topic of the message, and Published is when the broker accepted it.
	Topic     string    `json:"topic"`
	Published time.Time `json:"published"`
	// Sender is the client ID of the publisher, or "" for a message from the HTTP API.
	Sender string `json:"sender"`
	// Correlation is the Correlation Data of the message, by which an MQTT 5.0 sender recognizes it. ParseOutcome sets
	// it.
	Correlation []byte `json:"-"`
	// PacketID is the Receipt.PacketID of a sender that used an earlier version of MQTT.
	PacketID uint16 `json:"packet_id"`

	// Client is the client ID of the recipient, or "" with OutcomeUnmatched.
	Client string `json:"client"`
	// State is what became of the message, and Time is when that became final.
	State OutcomeState `json:"state"`
	Time  time.Time    `json:"time"`
	// Code is the recipient's reason code, with OutcomeRejected.
	Code packet.Reason `json:"code"`
	// Reason says why the message was dropped, such as "expired".
	Reason string `json:"reason"`
	// Uncertain reports that a dropped message may have been sent before, or is still retained.
	Uncertain bool `json:"uncertain"`
	// Retained reports that later subscribers can still get an unmatched message.
	Retained bool `json:"retained"`
}

// OutcomeState is the final state of a tracked message for one recipient.
type OutcomeState string

// The values of Outcome.State.
const (
	OutcomeAcknowledged OutcomeState = "acknowledged" // the recipient has it, but may not have executed it
	OutcomeRejected     OutcomeState = "rejected"     // the recipient has answered with an error code
	OutcomeSent         OutcomeState = "sent"         // it was sent with QoS 0, which has no acknowledgement
	OutcomeDropped      OutcomeState = "dropped"      // the broker has given it up
	OutcomeUnmatched    OutcomeState = "unmatched"    // it had no recipient
)

// ParseOutcome decodes the payload of a message below OutcomePrefix.
func ParseOutcome(payload []byte) (Outcome, error) {
	var x struct {
		Outcome
		Text   string `json:"correlation"`
		Binary []byte `json:"correlation_base64"`
	}
	if err := json.Unmarshal(payload, &x); err != nil {
		return Outcome{}, fmt.Errorf("parse an outcome: %w", err)
	}
	if x.ID == "" || x.State == "" {
		return Outcome{}, errors.New("parse an outcome: it lacks an ID or a state")
	}
	x.Correlation = x.Binary
	if x.Text != "" {
		x.Correlation = []byte(x.Text)
	}
	return x.Outcome, nil
}
