package sink

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/internal/payload/extract"
	"github.com/myelin-mqtt/myelin/internal/payload/reading"
	"github.com/myelin-mqtt/myelin/topic"
)

// record is the unit that a sink writes: a point, a row or a request. A message normally yields one record, but can
// yield several with the setting `each` or with Sparkplug.
type record struct {
	*forward.Message // its payload is the result of data, or the item
	*source
	at          time.Time // Message.Time, or the result of the setting time
	ownTime     bool      // the device has stated the time
	zoneless    bool      // that time has no zone
	historical  bool      // see sparkplug.Metric
	nanos       int64     // the timestamp for InfluxDB
	unsetClock  bool      // the time in the payload is from a clock that is not set, so at is Message.Time
	hiddenField string    // a name that two different numbers have; see unique
	item        any       // the element of each
	index       int       // among the records of its message
	tags, texts []string  // in the order of their names; "" for null
}

// source holds the data about a message that expressions can use. All records of the message share one source.
type source struct {
	original  *forward.Message
	sparkplug bool              // it is decoded as Sparkplug B
	names     []string          // of all named levels of the sink
	places    map[string]int    // the index of each named level in the first filter that matches
	vars      extract.Variables // see facts
}

// Limits on the output of a single message. The size needs a limit because each record can repeat the whole payload.
const (
	maxRecords = 10_000
	maxOutput  = 32 << 20 // bytes
)

var errTooMuch = reject("the message gives over %d points or rows, or over %d MiB", maxRecords, maxOutput>>20)

// errUnwanted reports that the `where` condition has left a message or a record out.
var errUnwanted = reject("the message does not fulfil where")

// records converts a message into the records to write. Any error is marked with forward.Rejection.
func (s *sink) records(m *forward.Message) ([]*record, error) {
	all, _, err := s.convert(m)
	return all, err
}

// convert is like records, but also reports whether `each` has found a list without elements.
func (s *sink) convert(m *forward.Message) (all []*record, isEmptyList bool, _ error) {
	matching := slices.IndexFunc(s.filters, func(f filter) bool { return topic.Match(f.plain, m.Topic) })
	if matching < 0 {
		return nil, false, forward.Rejection(forward.ErrUnmatched)
	}
	decodes := s.isSparkplug(m)
	if s.withdraws && s.endsSeries(m) { // no setting can tell which series it ends
		m = new(*m)
		m.Payload = nil
		return []*record{{Message: m, source: &source{original: m, sparkplug: decodes}, at: m.Time}}, false, nil
	}
	parts, err := s.parts(m)
	if err != nil {
		return nil, false, err
	}
	size := 0
	unwanted := false
	for _, part := range parts {
		if part.historical && (s.latestOnly || (s.numeric && isDeath(m.Topic))) {
			continue
		}
		from := &source{original: part.Message, sparkplug: decodes, names: s.names, places: s.filters[matching].places}
		whole := record{Message: part.Message, source: from, at: m.Time, historical: part.historical}
		if !part.sampled.IsZero() {
			whole.setOwnTime(part.sampled, reading.IsClockUnset(part.sampled))
		}
		items := []any{nil}
		if s.each != nil {
			items, err = s.items(&whole)
			isEmptyList = items != nil && len(items) == 0
		}
		if err != nil {
			return nil, false, err
		}
		for _, item := range items {
			r := whole
			r.item = item
			r.index = len(all)
			switch err := s.complete(&r); {
			case errors.Is(err, errUnwanted):
				unwanted = true
				continue
			case errors.Is(err, errNull):
				continue
			case err != nil:
				return nil, false, err
			}
			all = append(all, &r)
			size += r.ownSize()
			if len(all) > maxRecords || size > maxOutput {
				return nil, false, errTooMuch
			}
		}
	}
	if len(all) == 0 && unwanted {
		return nil, false, errUnwanted
	}
	if s.arrange != nil {
		s.arrange(all)
	}
	return all, isEmptyList, nil
}

// clockSlack is how far the clock of a device may be ahead, and still be believed.
const clockSlack = time.Minute

// yieldsUntil helps a destination that keeps only the latest value to decide whether r may replace the stored value.
//
// The boolean result is true if r may be out of date, because r was delayed or carries its own timestamp. In that case
// r must not replace a value with a later time. The exception is a stored time after limit, which must come from a
// wrong clock.
func (r *record) yieldsUntil() (limit time.Time, yields bool) {
	queued := time.UnixMilli(max(r.Time.UnixMilli(), r.Mark.Millis)) // a retry queues it again
	return queued.Add(clockSlack), !r.at.Equal(r.Time) || queued.After(r.Time)
}

// ofOneMessage reports whether all the records come from a single message.
func ofOneMessage(all []*record) bool { return len(all) > 0 && all[len(all)-1].index == len(all)-1 }

// ownSize returns the size in bytes of the data that r does not share with its message.
func (r *record) ownSize() (size int) {
	if r.Message != r.original {
		size = len(r.Payload)
	}
	for _, text := range slices.Concat(r.tags, r.texts) {
		size += len(text)
	}
	return size
}

// level returns the topic level that matches a named wildcard, such as {room}, in the sink's filter. It returns false
// if the filter has no wildcard of that name.
func (x *source) level(name string) (string, bool) {
	place, named := x.places[name]
	if !named {
		return "", false
	}
	rest := x.original.Topic
	for range place {
		_, rest, _ = strings.Cut(rest, "/")
	}
	level, _, _ := strings.Cut(rest, "/")
	return level, true
}

// items evaluates the setting `each` for r, and returns the elements of the resulting list.
func (s *sink) items(r *record) ([]any, error) {
	v, err := s.each.of(r)
	items := extract.Items(v)
	if len(items) > maxRecords {
		return nil, errTooMuch
	}
	return items, err
}

// errNull reports that a record is skipped because its list element, or the result of the setting `data`, is null.
var errNull = errors.New("it is null")

// complete evaluates the settings `where`, `time`, `tags`, `texts` and `data` for r, and stores the results in r.
func (s *sink) complete(r *record) (err error) {
	if s.where != nil {
		v, err := s.where.of(r)
		if v != true {
			return cmp.Or(err, errUnwanted)
		}
	}
	if s.when != nil {
		v, err := s.when.of(r)
		if err == nil && !extract.IsMissing(v) {
			err = r.readTime(v, s.zone)
		}
		if err != nil {
			return err
		}
	}
	r.tags, err = s.tags.texts(r)
	if err == nil {
		r.texts, err = s.texts.texts(r)
	}
	if err != nil || !s.reshapes() {
		return err
	}
	return s.replacePayload(r)
}

// reshapes reports whether the setting `each` or `data` replaces the payload.
func (s *sink) reshapes() bool { return s.each != nil || s.data != nil }

// replacePayload replaces the payload of r with the result of the setting `data`, or else with its element of `each`.
func (s *sink) replacePayload(r *record) (err error) {
	v := r.item
	if s.data != nil {
		v, err = s.data.of(r)
	}
	if v == nil {
		return cmp.Or(err, errNull)
	}
	text, err := asText(v)
	r.Message = new(*r.Message)
	r.Payload = []byte(text)
	r.PayloadFormat = 0
	r.ContentType = ""
	return err
}

// facts returns the variables for an expression. The payload is copied or decoded only if the expression needs that.
func (r *record) facts(needs extract.Uses) (extract.Variables, error) {
	if r.vars == nil {
		r.vars = extract.NewVariables(r.Topic, len(r.original.Payload))
		for _, u := range r.User {
			r.vars.AddUserProperty(u.Key, u.Value)
		}
		r.vars["client"] = r.Client
		for _, name := range r.names {
			r.vars[name] = nil
			if level, named := r.level(name); named {
				r.vars[name] = level
			}
		}
	}
	r.vars["time"] = r.at.UTC()
	if !slices.Contains(r.names, extract.Item) {
		r.vars[extract.Item] = r.item
	}
	return r.vars, r.vars.AddPayload(r.original.Payload, needs)
}
