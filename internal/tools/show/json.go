package show

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"strconv"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/myelin-mqtt/myelin/client"
)

// timeLayout is RFC 3339 with nine fractional digits, so that lines can be sorted.
const timeLayout = "2006-01-02T15:04:05.000000000Z07:00"

// AppendJSON appends the message as one JSON object without a newline:
//
//	{"time":"2026-11-24T20:30:00.123456789Z","topic":"a/b","qos":1,"retain":false,
//	 "dup":false,"id":7,"payload":"text","properties":{…}}
//
// time is the time of arrival in UTC. id is omitted for QoS 0. A payload that is not UTF-8 is named payload_base64.
// properties is omitted if the message has none of these: payload_format, message_expiry, content_type, response_topic,
// correlation_data (or correlation_data_base64), subscription_ids, and user, an array of {"key":…,"value":…}.
func AppendJSON(b []byte, m *client.Received) []byte {
	b = append(b, `{"time":"`...)
	b = append(m.At.UTC().AppendFormat(b, timeLayout), '"')
	b = AppendString(member(b, "topic"), m.Topic)
	b = numberMember(b, "qos", int64(m.QoS))
	b = strconv.AppendBool(member(b, "retain"), m.Retain)
	b = strconv.AppendBool(member(b, "dup"), m.Dup)
	if m.QoS > 0 {
		b = numberMember(b, "id", int64(m.PacketID))
	}
	b = binaryMember(b, "payload", m.Payload)
	b = propertiesMember(b, m, appendProperties)
	return append(b, '}')
}

// member appends a key and a colon to the unfinished JSON object in b, after a comma if one is needed.
func member(b []byte, name string) []byte {
	if b[len(b)-1] != '{' {
		b = append(b, ',')
	}
	return append(append(append(b, '"'), name...), `":`...)
}

func numberMember(b []byte, name string, n int64) []byte {
	return strconv.AppendInt(member(b, name), n, 10)
}

// textMember appends a member, unless the text is empty.
func textMember(b []byte, name, text string) []byte {
	if text == "" {
		return b
	}
	return AppendString(member(b, name), text)
}

// binaryMember appends data as a JSON string member. Data that is not valid UTF-8 is base64-encoded, and the name gets
// the suffix "_base64".
func binaryMember(b []byte, name string, data []byte) []byte {
	if utf8.Valid(data) {
		return AppendString(member(b, name), data)
	}
	b = append(member(b, name+"_base64"), '"')
	return append(base64.StdEncoding.AppendEncode(b, data), '"')
}

// propertiesMember appends the object "properties", unless it would have no members.
func propertiesMember(b []byte, m *client.Received, members func([]byte, *client.Received) []byte) []byte {
	empty := append(b, `,"properties":{`...)
	if filled := members(empty, m); len(filled) > len(empty) {
		return append(filled, '}')
	}
	return b
}

func appendProperties(b []byte, m *client.Received) []byte {
	if m.PayloadFormat != 0 {
		b = numberMember(b, "payload_format", int64(m.PayloadFormat))
	}
	if m.HasExpiry {
		b = numberMember(b, "message_expiry", int64(m.Expiry))
	}
	b = textMember(b, "content_type", m.ContentType)
	b = textMember(b, "response_topic", m.ResponseTopic)
	if m.Correlation != nil {
		b = binaryMember(b, "correlation_data", m.Correlation)
	}
	if len(m.SubscriptionIDs) > 0 {
		b = member(b, "subscription_ids")
		for i, id := range m.SubscriptionIDs {
			b = append(b, "[,"[bit(i > 0)])
			b = strconv.AppendUint(b, uint64(id), 10)
		}
		b = append(b, ']')
	}
	if len(m.User) > 0 {
		b = member(b, "user")
		for i, u := range m.User {
			b = append(b, "[,"[bit(i > 0)])
			b = AppendString(append(b, `{"key":`...), u.Key)
			b = AppendString(append(b, `,"value":`...), u.Value)
			b = append(b, '}')
		}
		b = append(b, ']')
	}
	return b
}

// AppendString appends s as a JSON string. It escapes control characters and bidirectional formatting characters, so
// that the result is safe for a terminal. Invalid UTF-8 becomes U+FFFD.
func AppendString[S ~string | ~[]byte](b []byte, s S) []byte {
	b = append(b, '"')
	for i := 0; i < len(s); {
		c := s[i]
		if c >= ' ' && c < 0x7F && c != '"' && c != '\\' {
			b = append(b, c)
			i++
			continue
		}
		r, n := utf8.DecodeRuneInString(string(s[i:min(i+utf8.UTFMax, len(s))]))
		i += n
		switch {
		case r == '"' || r == '\\':
			b = append(b, '\\', c)
		case r == '\n':
			b = append(b, `\n`...)
		case r == '\r':
			b = append(b, `\r`...)
		case r == '\t':
			b = append(b, `\t`...)
		case hidden(r):
			b = appendEscape(b, r)
		default:
			b = utf8.AppendRune(b, r)
		}
	}
	return append(b, '"')
}

// appendEscape appends \uXXXX, or a surrogate pair.
func appendEscape(b []byte, r rune) []byte {
	for _, unit := range utf16.AppendRune(nil, r) {
		b = hex.AppendEncode(append(b, '\\', 'u'), []byte{byte(unit >> 8), byte(unit)})
	}
	return b
}

// hidden reports whether a character is invisible or controls a terminal.
func hidden(r rune) bool {
	return unicode.IsControl(r) || unicode.In(r, unicode.Cf, unicode.Zl, unicode.Zp)
}

// Value returns the message as a decoded JSON document, with the fields of AppendJSON. Numbers are int or
// json.Number. A JSON payload is decoded too.
func Value(m *client.Received) map[string]any {
	v := map[string]any{
		"time": m.At.UTC().Format(timeLayout), "topic": m.Topic, "qos": int(m.QoS),
		"retain": m.Retain, "dup": m.Dup,
	}
	if m.QoS > 0 {
		v["id"] = int(m.PacketID)
	}
	if parsed, ok := parsePayload(m.Payload); ok {
		v["payload"] = parsed
	} else {
		setBinary(v, "payload", m.Payload)
	}
	if p := properties(m); len(p) > 0 {
		v["properties"] = p
	}
	return v
}

// parsePayload decodes a JSON payload.
func parsePayload(payload []byte) (v any, ok bool) {
	if !json.Valid(payload) || !utf8.Valid(payload) {
		return nil, false
	}
	d := json.NewDecoder(bytes.NewReader(payload))
	d.UseNumber() // keeps large numbers exact
	return v, d.Decode(&v) == nil
}

func setBinary(v map[string]any, name string, data []byte) {
	if utf8.Valid(data) {
		v[name] = string(data)
		return
	}
	v[name+"_base64"] = base64.StdEncoding.EncodeToString(data)
}

func properties(m *client.Received) map[string]any {
	v := map[string]any{}
	if m.PayloadFormat != 0 {
		v["payload_format"] = int(m.PayloadFormat)
	}
	if m.HasExpiry {
		v["message_expiry"] = json.Number(strconv.FormatUint(uint64(m.Expiry), 10)) // an int may have 32 bits
	}
	if m.ContentType != "" {
		v["content_type"] = m.ContentType
	}
	if m.ResponseTopic != "" {
		v["response_topic"] = m.ResponseTopic
	}
	if m.Correlation != nil {
		setBinary(v, "correlation_data", m.Correlation)
	}
	if len(m.SubscriptionIDs) > 0 {
		var ids []any
		for _, id := range m.SubscriptionIDs {
			ids = append(ids, int(id))
		}
		v["subscription_ids"] = ids
	}
	if len(m.User) > 0 {
		var user []any
		for _, u := range m.User {
			user = append(user, map[string]any{"key": u.Key, "value": u.Value})
		}
		v["user"] = user
	}
	return v
}

// appendMosquitto appends the JSON object that mosquitto_sub prints for a message. If bare is false, the payload is a
// quoted string, as for the format %j. If bare is true, the payload is embedded as JSON, as for %J.
func appendMosquitto(b []byte, m *client.Received, bare bool) []byte {
	b = append(b, `{"tst":"`...)
	b = append(m.At.AppendFormat(b, "2006-01-02T15:04:05.000000-0700"), '"')
	b = AppendString(member(b, "topic"), m.Topic)
	b = numberMember(b, "qos", int64(m.QoS))
	b = numberMember(b, "retain", int64(bit(m.Retain)))
	b = numberMember(b, "payloadlen", int64(len(m.Payload)))
	if m.QoS > 0 {
		b = numberMember(b, "mid", int64(m.PacketID))
	}
	b = propertiesMember(b, m, appendMosquittoProperties)
	b = member(b, "payload")
	if bare {
		b = appendCompact(b, m.Payload)
	} else {
		b = AppendString(b, m.Payload)
	}
	return append(b, '}')
}

func appendMosquittoProperties(b []byte, m *client.Received) []byte {
	b = textMember(b, "content-type", m.ContentType)
	if len(m.User) > 0 {
		b = member(b, "user-properties")
		for i, u := range m.User {
			b = AppendString(append(b, "{,"[bit(i > 0)]), u.Key)
			b = AppendString(append(b, ':'), u.Value)
		}
		b = append(b, '}')
	}
	b = textMember(b, "response-topic", m.ResponseTopic)
	b = textMember(b, "correlation-data", string(m.Correlation))
	if m.PayloadFormat != 0 {
		b = numberMember(b, "payload-format-indicator", int64(m.PayloadFormat))
	}
	if m.HasExpiry {
		b = numberMember(b, "message-expiry-interval", int64(m.Expiry))
	}
	if len(m.SubscriptionIDs) > 0 {
		b = numberMember(b, "subscription-identifier", int64(m.SubscriptionIDs[0]))
	}
	return b
}

// appendCompact appends valid JSON on one line.
func appendCompact(b, text []byte) []byte {
	out := bytes.NewBuffer(b)
	_ = json.Compact(out, text) // it is valid
	return out.Bytes()
}
