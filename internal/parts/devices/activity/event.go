// Package activity has the events of a device's activity, finds its commands, and merges the sources into pages.
//
// Start reading at DeviceEvent.
package activity

import (
	"fmt"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/observe/journal"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/series"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/uptime"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/packet"
)

// DeviceEvent is a message from or to a device, or a change in its connection, or a series of failures.
type DeviceEvent struct {
	At       time.Time `json:"at"`
	Kind     string    `json:"kind" doc:"message, command (a message to the device from another client), connected, disconnected, refused (a connection), denied (by the ACL), rejected (a message or subscription, for another reason) or dropped (a message for the device)."`
	ClientID string    `json:"client_id,omitempty" wide:"1" doc:"For a command: its sender, if that is a client."`
	Topic    string    `json:"topic,omitempty"`
	Text     string    `json:"text,omitempty" doc:"The start of a text payload, with the sender for a command; where the device connected from, why it disconnected, or what has failed."`

	Payload *string `json:"payload,omitempty" show:"json" doc:"The first 1024 bytes of the payload, if it is UTF-8."`
	Base64  string  `json:"payload_base64,omitempty" show:"json" doc:"The same bytes in base64, if the payload is not UTF-8."`
	Size    int     `json:"size,omitempty" unit:"bytes" wide:"1"`
	QoS     int     `json:"qos,omitempty" wide:"1"`
	Retain  bool    `json:"retain,omitempty" wide:"1"`

	State     string          `json:"state,omitempty" show:"json" enum:"waiting,acknowledged,rejected,sent,dropped,unmatched,several,unknown" doc:"What became of a command. Several: see counts. Unknown: it was not tracked, or its outcome has been deleted."`
	MessageID string          `json:"message_id,omitempty" wide:"1" doc:"The ID of a tracked command."`
	Recipient string          `json:"recipient,omitempty" show:"json" doc:"The client to which the state applies: that of the device, or its gateway."`
	Uncertain bool            `json:"uncertain,omitempty" show:"json" doc:"The command was dropped, but may have been sent before, or is still retained."`
	Counts    *outcome.Counts `json:"counts,omitempty" show:"json" doc:"The device's clients by state, if the command was for several of them."`
	NoPayload bool            `json:"no_payload,omitempty" show:"json" doc:"The history does not have the command, so its payload, size and QoS are unknown."`

	Own    bool                 `json:"own,omitempty" show:"json" doc:"The sender of a command is one of Myelin's own clients, such as a probe or ctl."`
	Values []series.DeviceValue `json:"values,omitempty" show:"json" doc:"Up to three main values of a message whose payload has fields."`

	Address    string `json:"address,omitempty" wide:"1"`
	OfflineFor int64  `json:"offline_for,omitempty" unit:"seconds" wide:"1" doc:"Seconds the device was offline before connecting, if known."`
	Cause      string `json:"cause,omitempty" wide:"1" doc:"Why the device went offline."`
	Broken     bool   `json:"broken,omitempty" wide:"1" doc:"The device did not disconnect cleanly."`
	Reason     string `json:"reason,omitempty" wide:"1" doc:"The name of the MQTT 5 reason code of a refusal, or the drop reason of a message or command."`
	Count      int    `json:"count,omitempty" wide:"1" doc:"Number of failures in a series. The time is that of the last one."`

	Action      string    `json:"action,omitempty" show:"json" doc:"What has failed: connect, publish, subscribe or receive."`
	First       time.Time `json:"first,omitzero" wide:"1" doc:"When a series of failures began."`
	OtherTopics bool      `json:"other_topics,omitempty" show:"json" doc:"The series also has failures on other topics."`
	PayloadIn   *uint64   `json:"payload_in,omitempty" show:"json" doc:"Payload bytes from the device on a connection that has ended. Absent after a crash."`
	PayloadOut  *uint64   `json:"payload_out,omitempty" show:"json" doc:"Payload bytes to the device on that connection."`

	number  uint64     // in the history
	tracked outcome.ID // of a tracked command
}

// SetNumber sets the number of the event's message in the history.
func (e *DeviceEvent) SetNumber(n uint64) { e.number = n }

const shownPayload = 1024

// Message returns the event for a message that a client has sent.
func Message(at time.Time, client string, m *packet.Message) DeviceEvent {
	x := DeviceEvent{
		At: at.UTC(), Kind: "message", ClientID: api.Shorten(client), Topic: api.Shorten(m.Topic), Size: len(m.Payload), QoS: int(m.QoS),
		Retain: m.Retain,
	}
	x.Payload, x.Base64 = api.TextOrBase64(m.Payload[:min(x.Size, shownPayload)], x.Size)
	if x.Payload != nil {
		x.Text = phrase.Shorten(*x.Payload, series.MaxValueBytes)
	}
	return x
}

// Connection returns the event for the beginning or the end of a connection.
func Connection(at time.Time, client string, connected bool, address, cause string) DeviceEvent {
	if connected {
		return DeviceEvent{At: at.UTC(), Kind: "connected", ClientID: client, Address: address, Text: address}
	}
	return DeviceEvent{At: at.UTC(), Kind: "disconnected", ClientID: client, Cause: cause, Text: cause, Broken: uptime.IsBroken(cause)}
}

// AddTraffic adds the bytes of a connection that has ended. t may be nil.
func (e *DeviceEvent) AddTraffic(t *store.Traffic) {
	if t != nil && e.Kind == "disconnected" {
		e.PayloadIn = &t.PayloadIn
		e.PayloadOut = &t.PayloadOut
	}
}

// InWords returns the row that a terminal shows.
func (e DeviceEvent) InWords() any {
	if e.NoPayload {
		e.Text += "(payload unknown)"
	}
	if e.Kind == "command" {
		e.Text = "[" + e.outcomeInWords() + "] " + e.Text // first, because a terminal cuts a long text
	}
	if e.PayloadIn != nil && e.PayloadOut != nil {
		e.Text += fmt.Sprintf("; sent %s, received %d", phrase.Count(*e.PayloadIn, "payload byte"), *e.PayloadOut)
	}
	if e.Kind == "refused" && e.Count > 1 {
		e.Text += ", " + phrase.Count(e.Count, "time")
	}
	if !e.First.IsZero() && e.At.Sub(e.First) >= time.Second {
		e.Text += ", within " + e.At.Sub(e.First).Round(time.Second).String()
	}
	return e
}

// Failure converts an entry of the journal into an event. Only an administrator learns which topics are denied.
func Failure(f journal.Entry, isAdmin bool) DeviceEvent {
	if f.Denied && !isAdmin {
		f.Topic = ""
	}
	e := DeviceEvent{
		At: f.Last, Kind: f.Kind(), Action: string(f.Action), ClientID: f.Client, Address: f.Address, Topic: f.Topic,
		OtherTopics: f.OtherTopics, Reason: f.Reason, Count: f.Count, First: f.First, Text: f.Summary(),
	}
	if f.Action == journal.Connect {
		e.Text = f.Text
	}
	return e
}
