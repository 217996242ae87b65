package show

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/myelin-mqtt/myelin/client"
)

// maxWidth is the maximum width of a field.
const maxWidth = 10_000

// ErrNotJSON is returned if the format contains %J and the payload is not JSON.
var ErrNotJSON = errors.New("payload is not JSON")

// Format is a parsed format of mosquitto_sub -F:
//
//	%t topic          %p payload        %x %X payload in hexadecimal
//	%l payload bytes  %q QoS            %r retained, 0 or 1
//	%m packet identifier                %% a percent sign
//	%A topic alias    %C content type   %D correlation data
//	%E expiry         %F payload format indicator
//	%P user properties, name:value      %R response topic
//	%S subscription identifiers
//	%I time in ISO 8601                 %U seconds since 1970
//	%j JSON with the payload as text    %J JSON with the payload as it is
//	@X what strftime has for %X         @N nanoseconds   @@ an at sign
//	\\ \0 \a \e \n \r \t \v             characters
//
// The % may be followed by - (align left), 0 (pad numbers with zeros), a minimum width, and a point with a maximum
// width, as in %-20.20t. Widths count characters, or bytes for payloads. A missing field is empty.
type Format struct {
	// Pretty writes the JSON of %j and %J on several lines, indented.
	Pretty bool

	fields []Field
}

// Field is a part of a format: literal text, or a placeholder.
type Field struct {
	Text               string // if Kind is 0
	Kind, Verb         byte   // '%' or '@', and the letter
	Left, Zero         bool   // the flags - and 0
	MinWidth, MaxWidth int    // MaxWidth is -1 if there is no maximum
}

// The letters that may follow %.
const (
	verbs      = "ACDEFIJPRSUXjlmpqrtx"
	numberVerb = "AEFlmqrSxX" // also %x, like mosquitto_sub
)

// ParseFormat parses a format. Errors contain the position.
func ParseFormat(s string) (*Format, error) {
	fields, err := ParseFields(s, true)
	if err != nil {
		return nil, err
	}
	return &Format{fields: fields}, nil
}

// ParseFields splits a format into its fields. Unless strict is set, it is as lenient as mosquitto_sub: it accepts any
// letter after @, and clamps excessive widths instead of rejecting them.
func ParseFields(s string, strict bool) (fields []Field, err error) {
	for i := 0; i < len(s); {
		p, n, err := parseField(s[i:], strict)
		if err != nil {
			return nil, fmt.Errorf("format %q, at %d: %w", s, i+1, err)
		}
		fields = append(fields, p)
		i += n
	}
	return fields, nil
}

// parseField parses the first field of s and returns its length.
func parseField(s string, strict bool) (p Field, n int, err error) {
	if n = strings.IndexAny(s, `%@\`); n < 0 {
		n = len(s)
	}
	if n > 0 {
		return Field{Text: s[:n]}, n, nil
	}
	p = Field{Kind: s[0], MaxWidth: -1}
	i := 1
	if p.Kind == '%' {
		for ; i < len(s) && (s[i] == '-' || s[i] == '0'); i++ {
			p.Left = p.Left || s[i] == '-'
			p.Zero = p.Zero || s[i] == '0'
		}
		p.MinWidth, i = parseWidth(s, i)
		if i < len(s) && s[i] == '.' {
			p.MaxWidth, i = parseWidth(s, i+1)
		}
		if strict && max(p.MinWidth, p.MaxWidth) > maxWidth {
			return p, 0, fmt.Errorf("no field can be wider than %d", maxWidth)
		}
		p.MinWidth = min(p.MinWidth, maxWidth)
		p.MaxWidth = min(p.MaxWidth, maxWidth)
	}
	if i >= len(s) {
		return p, 0, fmt.Errorf("expected a character after %s", s)
	}
	p.Verb = s[i]
	switch {
	case p.Kind == '\\':
		escaped := strings.IndexByte("\\0aenrtv", p.Verb)
		if escaped < 0 {
			return p, 0, fmt.Errorf("unknown escape sequence \\%.1s", s[i:])
		}
		p = Field{Text: "\\\x00\a\x1b\n\r\t\v"[escaped : escaped+1]}
	case p.Verb == p.Kind:
		p = Field{Text: s[:1]}
	case p.Kind == '%' && strings.IndexByte(verbs, p.Verb) < 0, p.Kind == '@' && strict && strings.IndexByte(timeVerbs, p.Verb) < 0:
		return p, 0, fmt.Errorf("there is no %c%.1s", p.Kind, s[i:])
	}
	return p, i + 1, nil
}

// parseWidth parses the decimal number that starts at s[i], and returns it with the index after its last digit. Any
// number above maxWidth is returned as maxWidth+1.
func parseWidth(s string, i int) (width, next int) {
	for ; i < len(s) && s[i] >= '0' && s[i] <= '9'; i++ {
		width = min(width*10+int(s[i]-'0'), maxWidth+1)
	}
	return width, i
}

// Append appends the formatted message to b. If the parameter clean is true, control characters in the fields are
// escaped. The only possible error is ErrNotJSON.
func (f *Format) Append(b []byte, m *client.Received, clean bool) ([]byte, error) {
	for i := range f.fields {
		p := &f.fields[i]
		switch {
		case p.Kind == 0:
			b = append(b, p.Text...)
		case p.Kind == '@':
			b = AppendTime(b, p.Verb, m.At)
		case p.Verb == 'J' && !json.Valid(m.Payload):
			return b, ErrNotJSON
		default:
			at := len(b)
			b = p.append(b, m, clean)
			if f.Pretty && (p.Verb == 'j' || p.Verb == 'J') {
				b = Indent(b, at)
			}
			if clean && p.Verb == 'J' { // JSON allows some control characters in a string
				b = AppendCleanLines(b[:at], bytes.Clone(b[at:]))
			}
		}
	}
	return b, nil
}

// append appends a field, cut or padded to its width.
func (p *Field) append(b []byte, m *client.Received, clean bool) []byte {
	at := len(b)
	raw := false // the field may contain any bytes
	switch p.Verb {
	case 'p':
		b = append(b, cutBytes(m.Payload, p.MaxWidth)...)
		raw = true
	case 'x', 'X':
		b = appendHex(b, cutBytes(m.Payload, p.MaxWidth), p.Verb == 'X')
	case 't', 'C', 'R', 'I', 'D', 'P':
		b = append(b, cutRunes(TextOf(m, p.Verb), p.MaxWidth)...)
		raw = true
	case 'j', 'J':
		b = appendMosquitto(b, m, p.Verb == 'J')
	default:
		b = AppendNumber(b, m, p.Verb)
	}
	if raw && clean {
		b = AppendCleanLines(b[:at], bytes.Clone(b[at:]))
	}
	if p.MinWidth == 0 {
		return b
	}
	width := len(b) - at
	if p.Verb != 'p' {
		width = utf8.RuneCount(b[at:])
	}
	return p.Pad(b, at, width, p.Zero && !p.Left && width > 0 && strings.IndexByte(numberVerb, p.Verb) >= 0)
}

// Pad pads the text b[at:] to the field's minimum width. The parameter width is the text's current width. The padding
// consists of spaces, or of '0' characters if zeros is true.
func (p *Field) Pad(b []byte, at, width int, zeros bool) []byte {
	with := " "
	if zeros {
		with = "0"
	}
	if p.Left {
		at = len(b)
	}
	return slices.Insert(b, at, []byte(strings.Repeat(with, max(p.MinWidth-width, 0)))...)
}

func cutBytes(b []byte, limit int) []byte {
	if limit >= 0 && len(b) > limit {
		return b[:limit]
	}
	return b
}

// cutRunes truncates s to limit characters. A negative limit means no limit.
func cutRunes(s string, limit int) string {
	if limit < 0 {
		return s
	}
	for i := range s {
		if limit == 0 {
			return s[:i]
		}
		limit--
	}
	return s
}

// TextOf returns the value of %t, %C, %R, %D, %I or %P.
func TextOf(m *client.Received, verb byte) string {
	switch verb {
	case 't':
		return m.Topic
	case 'C':
		return m.ContentType
	case 'R':
		return m.ResponseTopic
	case 'D':
		return string(m.Correlation)
	case 'I':
		return m.At.Format("2006-01-02T15:04:05-0700")
	}
	var pairs []string
	for _, u := range m.User {
		pairs = append(pairs, u.Key+":"+u.Value)
	}
	return strings.Join(pairs, " ")
}

// AppendNumber appends the value of a numeric field, or nothing if the message lacks it.
func AppendNumber(b []byte, m *client.Received, verb byte) []byte {
	switch verb {
	case 'l':
		return strconv.AppendInt(b, int64(len(m.Payload)), 10)
	case 'm':
		return strconv.AppendUint(b, uint64(m.PacketID), 10)
	case 'q':
		return strconv.AppendUint(b, uint64(m.QoS), 10)
	case 'r':
		return strconv.AppendInt(b, int64(bit(m.Retain)), 10)
	case 'E':
		if m.HasExpiry {
			return strconv.AppendUint(b, uint64(m.Expiry), 10)
		}
	case 'F':
		if m.PayloadFormat != 0 {
			return strconv.AppendUint(b, uint64(m.PayloadFormat), 10)
		}
	case 'S':
		for i, id := range m.SubscriptionIDs {
			if i > 0 {
				b = append(b, ',')
			}
			b = strconv.AppendUint(b, uint64(id), 10)
		}
	case 'U':
		return fmt.Appendf(b, "%d.%09d", m.At.Unix(), m.At.Nanosecond())
	}
	return b // %A: an alias belongs to a connection, and is resolved
}

func bit(set bool) int {
	if set {
		return 1
	}
	return 0
}
