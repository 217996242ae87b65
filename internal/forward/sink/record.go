package sink

import (
	"bytes"
	"encoding/json"
	"errors"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/reading"
	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/topic"
)

// record is a message with what a sink derives from it.
type record struct {
	*forward.Message
	at     time.Time      // Message.Time, or the result of the setting time
	levels map[string]any // each name of the sink: a text, or nil if the matching filter lacks it
	vars   map[string]any // see facts
}

var errUnwanted = errors.New("the message does not fulfil where")

// record prepares a message. Its errors are rejections.
func (s *sink) record(m *forward.Message) (*record, error) {
	r := &record{Message: m, at: m.Time, levels: make(map[string]any, len(s.names))}
	for _, name := range s.names {
		r.levels[name] = nil
	}
	// A message that has waited through a reload may match no filter.
	if i := slices.IndexFunc(s.filters, func(f filter) bool { return topic.Match(f.plain, m.Topic) }); i >= 0 {
		n := 0
		for level := range topic.Levels(m.Topic) {
			if name, named := s.filters[i].names[n]; named {
				r.levels[name] = level
			}
			n++
		}
	}
	if s.where != nil {
		switch v, err := s.where.of(r); {
		case err != nil:
			return nil, err
		case v != true:
			return nil, forward.Rejection(errUnwanted)
		}
	}
	if s.when != nil {
		v, err := s.when.of(r)
		if err == nil && v != nil {
			r.at, err = moment(v)
		}
		if err != nil {
			return nil, err
		}
		r.vars["time"] = r.at.UTC()
	}
	return r, nil
}

// variables returns the names that all expressions have, with values of their types.
func variables() map[string]any {
	return map[string]any{
		"payload": new(any), "text": "", "topic": "", "size": 0, "user": map[string]any{}, "time": time.Time{}, "client": "",
	}
}

// facts returns the variables for expressions. It decodes the payload only if that is needed, because it can fail.
func (r *record) facts(needsPayload bool) (map[string]any, error) {
	if r.vars == nil {
		user := map[string]any{}
		for _, u := range r.User {
			user[u.Key] = u.Value
		}
		r.vars = map[string]any{
			"text": string(r.Payload), "topic": r.Topic, "size": len(r.Payload), "user": user, "time": r.at.UTC(), "client": r.Client,
		}
		maps.Copy(r.vars, r.levels)
	}
	if _, decoded := r.vars["payload"]; needsPayload && !decoded {
		payload, err := reading.Decode(r.Payload)
		if err != nil {
			return nil, err
		}
		r.vars["payload"] = payload
	}
	return r.vars, nil
}

// number returns a value as a float if it is a number.
func number(v any) (float64, bool) {
	switch v := v.(type) {
	case int:
		return float64(v), true
	case int64:
		return float64(v), true
	case float64:
		return v, true
	}
	return 0, false
}

// moment returns the time that a value stands for. A number counts seconds, or a thousandth, millionth or billionth of
// them, whichever gives a year before 2262. A text without a time zone has that of this machine, as Tasmota sends it.
func moment(v any) (at time.Time, _ error) {
	text, _ := asText(v)
	if x, err := strconv.ParseFloat(text, 64); err == nil && x >= 0 {
		for unit := int64(1e9); unit >= 1 && at.IsZero(); unit /= 1000 {
			if x*float64(unit) >= math.MaxInt64 {
				continue
			}
			if n, err := strconv.ParseInt(text, 10, 64); err == nil {
				at = time.Unix(0, n*unit)
			} else {
				at = time.UnixMicro(int64(math.Round(x * float64(unit) / 1000)))
			}
		}
	}
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04:05Z0700", "2006-01-02T15:04:05"} {
		if t, err := time.ParseInLocation(layout, strings.Replace(text, " ", "T", 1), time.Local); err == nil {
			at = t
		}
	}
	if at.Year() < 1900 || at.Year() > 2261 {
		return at, reject("time: %s is neither a time in RFC 3339 nor one since 1970 in s, ms, µs or ns", fault.Quote(text))
	}
	return at, nil
}

// asText returns a text as it is, a time in RFC 3339, nothing for null, and other values as JSON.
func asText(v any) (string, error) {
	switch v := v.(type) {
	case nil:
		return "", nil
	case string:
		return v, nil
	case time.Time:
		return v.Format(time.RFC3339Nano), nil
	}
	b, err := asJSON(v)
	return string(b), err
}

// asJSON encodes a value. Its error is a rejection.
func asJSON(v any) ([]byte, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if e.Encode(v) != nil {
		return nil, reject("a value cannot be written as JSON, such as the result of a division by 0")
	}
	return bytes.TrimSuffix(b.Bytes(), []byte("\n")), nil
}
