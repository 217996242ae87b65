package client_test

import (
	"encoding/json"
	"reflect"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/packet"
)

// TestParseOutcome decodes what the broker encodes.
func TestParseOutcome(t *testing.T) {
	at := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	sent := outcome.Outcome{
		ID: "01", Topic: "a", Published: at, Sender: "s", Correlation: "text", CorrelationBase64: []byte{0xFF}, PacketID: 7, Client: "c",
		Time: at.Add(time.Second), State: "rejected", Code: 0x87, Reason: "why", Uncertain: true, Retained: true,
	}
	for field, value := range reflect.ValueOf(sent).Fields() {
		if value.IsZero() {
			t.Errorf("the broker's outcome has the new field %s: add it here and to client.Outcome", field.Name)
		}
	}
	want := client.Outcome{
		ID: "01", Topic: "a", Published: at, Sender: "s", PacketID: 7, Client: "c",
		Time: at.Add(time.Second), State: client.OutcomeRejected, Code: packet.NotAuthorized,
		Reason: "why", Uncertain: true, Retained: true,
	}
	text, binary := sent, sent
	text.CorrelationBase64 = nil
	binary.Correlation = ""
	for correlation, x := range map[string]outcome.Outcome{"text": text, "\xFF": binary} {
		payload, _ := json.Marshal(x)
		want.Correlation = []byte(correlation)
		if got, err := client.ParseOutcome(payload); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v and %v, want %+v", got, err, want)
		}
	}
	for _, payload := range []string{"", "null", "{}", "21.5", `{"id":"01","state":"sent","code":300}`} {
		if got, err := client.ParseOutcome([]byte(payload)); err == nil {
			t.Errorf("%q: got %+v, want an error", payload, got)
		}
	}
}

func TestOutcomeNames(t *testing.T) {
	for got, want := range map[client.OutcomeState]outcome.State{
		client.OutcomeAcknowledged: outcome.Acknowledged, client.OutcomeRejected: outcome.Rejected, client.OutcomeSent: outcome.Sent,
		client.OutcomeDropped: outcome.Dropped, client.OutcomeUnmatched: outcome.Unmatched,
	} {
		if string(got) != want.String() {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	if client.OutcomePrefix != outcome.Prefix {
		t.Errorf("got %s, want %s", client.OutcomePrefix, outcome.Prefix)
	}
}
