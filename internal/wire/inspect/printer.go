// Package inspect displays captured MQTT packets: as one line each, field by field, or as JSON. It can also filter
// packets, follow one client, match requests with their answers, compute statistics, and export packets for Wireshark.
//
// Start with Printer in this file. Filter selects packets. Follower, Summaries, Stats and Exporter each have a Packet
// method that takes the packets in order. diagnosis.go explains why a conversation ended, and Reconnects compares the
// conversations of one client.
package inspect

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/tools/show"
	"github.com/myelin-mqtt/myelin/internal/wire"
	"github.com/myelin-mqtt/myelin/packet"
)

// Printer prints packets as text.
type Printer struct {
	To     io.Writer
	Fields bool // print all fields below each packet

	last time.Time // of the packet before
	buf  []byte
}

const (
	clockLayout = "15:04:05.000000"
	clientWidth = 16
	maxRow      = 8 // bytes of a field that are printed in hexadecimal
)

// Packet prints one line for a packet: its time, the time since the previous line, the direction, the client and a
// summary.
func (p *Printer) Packet(x *wire.Packet) error {
	p.buf = p.start(p.buf[:0], x.Time)
	p.buf = fmt.Appendf(p.buf, "%s %s  %s", arrow(x.FromClient), padded(clientName(x.Conversation)), Summary(x))
	if t := x.Type(); x.Conversation.Guessed && !p.Fields && t != packet.PINGREQ && t != packet.PINGRESP {
		p.buf = fmt.Appendf(p.buf, " (%v is a guess)", x.Version)
	}
	p.buf = append(p.buf, '\n')
	if p.Fields {
		p.buf = appendFields(p.buf, x)
	}
	_, err := p.To.Write(p.buf)
	return err
}

// Note prints a remark about a conversation.
func (p *Printer) Note(c *wire.Conversation, at time.Time, text string) error {
	p.buf = p.start(p.buf[:0], at)
	p.buf = fmt.Appendf(p.buf, "   %s  %s\n", padded(clientName(c)), show.Clean(text))
	_, err := p.To.Write(p.buf)
	return err
}

// start appends the beginning of a line to b: the time, and the time since the previous line.
func (p *Printer) start(b []byte, at time.Time) []byte {
	if at.IsZero() { // text without times
		return b
	}
	since := time.Duration(0)
	if !p.last.IsZero() {
		since = at.Sub(p.last)
	}
	p.last = at
	return fmt.Appendf(b, "%s %+11.6f ", at.Format(clockLayout), since.Seconds())
}

func padded(s string) string { return s + strings.Repeat(" ", max(0, clientWidth-show.Width(s))) }

func arrow(fromClient bool) string {
	if fromClient {
		return "->"
	}
	return "<-"
}

// clientName returns the client identifier, or the address while that is not known.
func clientName(c *wire.Conversation) string {
	switch {
	case c.ID != "":
		return show.Clean(c.ID)
	case c.Client.IsValid():
		return c.Client.String()
	}
	return ""
}

// Summary describes a packet in a line.
func Summary(x *wire.Packet) string {
	switch {
	case x.Fault != nil:
		return fmt.Sprintf("%v of %s is malformed: %v", x.Type(), bytesOf(x.Size), x.Fault)
	case x.Decoded == nil:
		return fmt.Sprintf("%v%s of %s, of which the capture has %d", x.Type(), topicStart(x), bytesOf(x.Size), len(x.Bytes))
	case len(x.Bytes) < x.Size:
		return fmt.Sprintf("%v, of which %s are missing", x.Decoded, bytesOf(x.Size-len(x.Bytes)))
	}
	if p, ok := x.Decoded.(*packet.Connack); ok {
		return strings.Replace(p.String(), p.Code.String(), codeOnWire(x, p.Code), 1)
	}
	return x.Decoded.String()
}

// topicStart formats the topic of a PUBLISH that was cut off before its payload. Only part of the topic may have been
// captured.
func topicStart(x *wire.Packet) string {
	topic, whole := x.TopicStart()
	switch {
	case topic == "":
		return ""
	case whole:
		return fmt.Sprintf(" %q", topic)
	}
	return fmt.Sprintf(" %q...", topic)
}

// appendFields appends a line for each field: offset, bytes, name, value and meaning.
func appendFields(b []byte, x *wire.Packet) []byte {
	version := "MQTT " + x.Version.String()
	if x.Conversation.Guessed {
		version += ", a guess, as the CONNECT was not captured"
	}
	b = fmt.Appendf(b, "    %s, %s\n", version, bytesOf(x.Size))
	for _, f := range x.Fields() {
		row := x.Bytes[f.At : f.At+f.Size]
		more := ""
		if len(row) > maxRow {
			row = row[:maxRow]
			more = " .."
		}
		name := strings.Repeat("  ", f.Level) + f.Name
		line := fmt.Sprintf("    %04x  %-26s  %-28s  %s", f.At, fmt.Sprintf("% x%s", row, more), name, f.Value)
		if f.Meaning != "" {
			line += "  (" + f.Meaning + ")"
		}
		b = append(append(b, line...), '\n')
	}
	if x.Fault != nil && x.Fault.At < len(x.Bytes) {
		rest := x.Bytes[x.Fault.At:]
		b = fmt.Appendf(b, "    %04x  % x  <- %s\n", x.Fault.At, rest[:min(len(rest), maxRow)], x.Fault.Text)
	}
	return b
}

func bytesOf[T int | int64](n T) string { return count(n, "byte") }

// count returns a number with its noun, such as "1 byte" or "12,345 bytes".
func count[T int | int64](n T, noun string) string { return phrase.Grouped(phrase.Count(n, noun)) }

// grouped writes a number with commas between thousands.
func grouped[T int | int64](n T) string { return phrase.Grouped(strconv.FormatInt(int64(n), 10)) }
