package mosquittotools

import (
	"fmt"
	"strconv"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/tools/show"
)

// format is a parsed -F format. It follows what mosquitto_sub actually does: widths count bytes, and a payload is
// truncated to its minimum width. `myelin sub` follows the manual of mosquitto_sub instead.
type format []show.Field

func parseFormat(s string) (format, error) { return show.ParseFields(s, false) }

// append appends the formatted message to b. ok is false if the format needs a JSON payload and the payload is not
// JSON; the other fields are still appended. If clean is true, control characters from the message are escaped, while
// the format's own text is left alone.
func (f format) append(b []byte, m *client.Received, pretty, clean bool) (_ []byte, ok bool) {
	ok = true
	for _, x := range f {
		at := len(b)
		switch {
		case x.Kind == 0:
			b = append(b, x.Text...)
		case x.Kind == '@':
			b = show.AppendTime(b, x.Verb, m.At)
		case x.Verb == 'j' || x.Verb == 'J':
			v, valid := describeMessage(m, x.Verb == 'J')
			ok = ok && valid
			if valid {
				b = v.append(b, pretty, 0)
			}
		default:
			b = appendField(b, x, m)
		}
		if clean && x.Kind != 0 {
			b = append(b[:at], show.AppendCleanLines(nil, b[at:])...)
		}
	}
	return b, ok
}

// appendField appends one % field of the format, truncated and padded as in mosquitto_sub.
func appendField(b []byte, f show.Field, m *client.Received) []byte {
	at := len(b)
	payload := m.Payload
	if f.MinWidth > 0 {
		payload = payload[:min(len(payload), f.MinWidth)]
	}
	switch f.Verb {
	case 'q', 'r', 'U':
		return show.AppendNumber(b, m, f.Verb)
	case 'D', 'P':
		return append(b, show.TextOf(m, f.Verb)...)
	case 't', 'I', 'C', 'R':
		text := show.TextOf(m, f.Verb)
		if f.Verb == 'R' && text == "" {
			return b
		}
		if f.MaxWidth >= 0 {
			text = phrase.Cut(text, f.MaxWidth)
		}
		return f.Pad(append(b, text...), at, len(text), false)
	case 'p':
		b = append(b, payload...)
	case 'x', 'X':
		if f.MinWidth > 0 {
			payload = payload[:len(payload)/2]
		}
		b = fmt.Appendf(b, "%"+string(f.Verb), payload)
	case 'S':
		if len(m.SubscriptionIDs) > 0 {
			b = strconv.AppendUint(b, uint64(m.SubscriptionIDs[0]), 10)
		}
	default:
		b = show.AppendNumber(b, m, f.Verb)
	}
	return f.Pad(b, at, len(b)-at, f.Zero && (!f.Left || len(b) == at))
}
