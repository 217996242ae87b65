package show

import (
	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
)

// Decoded converts a Sparkplug B message into a message with a JSON payload. It returns m itself if p.Sparkplug is nil
// or m cannot be decoded. Call it even for messages that are not printed, because birth messages define the metric
// names that later messages need.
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
