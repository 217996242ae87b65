package show

import (
	"strconv"

	"github.com/myelin-mqtt/myelin/client"
)

// appendDump appends a line with topic and length, followed by a hex dump of the payload. hex.Dump has the same
// layout, but takes three times as long and needs a copy.
func appendDump(b []byte, m *client.Received) []byte {
	b = AppendClean(b, m.Topic)
	b = append(b, " ("...)
	b = strconv.AppendInt(b, int64(len(m.Payload)), 10)
	b = append(b, " bytes)\n"...)
	for at := 0; at < len(m.Payload); at += 16 {
		b = appendDumpLine(b, at, m.Payload[at:min(at+16, len(m.Payload))])
	}
	return b
}

func appendDumpLine(b []byte, at int, line []byte) []byte {
	b = appendHex(b, []byte{byte(at >> 24), byte(at >> 16), byte(at >> 8), byte(at)}, false)
	b = append(b, ' ')
	for i := range 16 {
		if i == 8 {
			b = append(b, ' ')
		}
		b = append(b, ' ')
		if i < len(line) {
			b = appendHex(b, line[i:i+1], false)
		} else {
			b = append(b, "  "...)
		}
	}
	b = append(b, "  |"...)
	for _, c := range line {
		if c < ' ' || c > '~' {
			c = '.'
		}
		b = append(b, c)
	}
	return append(b, "|\n"...)
}

func appendHex(b, data []byte, upper bool) []byte {
	digits := "0123456789abcdef"
	if upper {
		digits = "0123456789ABCDEF"
	}
	for _, c := range data {
		b = append(b, digits[c>>4], digits[c&15])
	}
	return b
}
