package show

import (
	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
)

// Decoded returns the message to print in place of m: if Sparkplug is set and can read it, one with its topic and its
// metrics as JSON. Call it also for messages that are not printed, because births name the metrics of later ones.
func (p *Printer) Decoded(m *client.Received) *client.Received {
	if p.Sparkplug == nil {
		return m
	}
	text := p.Sparkplug.Readable(m.Topic, m.Payload)
	if text == nil {
		return m
	}
	return &client.Received{Message: packet.Message{Topic: m.Topic, Payload: text}, At: m.At}
}
