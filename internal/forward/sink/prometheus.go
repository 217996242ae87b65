package sink

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/budget"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/secret"
	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/internal/payload/reading"
	"github.com/myelin-mqtt/myelin/internal/payload/sparkplug"
)

// ValuesPath is the HTTP path at which Values is served.
const ValuesPath = "/metrics/values"

// Limits of Values.
const (
	leastSeries    = 10_000  // however small the memory is
	seriesBudget   = 3 << 10 // bytes of memory for each series, of which it usually takes a tenth
	maxSeriesTopic = 1024    // bytes
	seriesLife     = time.Hour
)

// tooManySeries is the reason for a message whose numbers did not all fit.
const tooManySeries = "too_many_series"

// Values holds the latest numbers of all Prometheus sinks, and serves them over HTTP. The zero value is ready to use.
type Values struct {
	// Memory determines how many series fit. If it is zero, budget.Available applies.
	Memory budget.Memory

	mu     sync.Mutex
	topics map[string]map[string]*sample // by labels and field
	count  int                           // of the samples
}

// series identifies a Prometheus series by a payload field and its labels, which are already formatted for output.
type series struct{ labels, field string }

// topicLabel returns the label for a topic, without the quote that ends it.
func topicLabel(name string) string { return `topic="` + labelValue(name) }

// labels formats the Prometheus labels of a record: its topic, and its tags that are not null. tags holds the tag
// names.
func labels(r *record, tags []string) string {
	text := topicLabel(r.seriesTopic()) + `"`
	for i, value := range r.tags {
		if value != "" {
			text += "," + tags[i] + `="` + labelValue(value) + `"`
		}
	}
	return text
}

type sample struct {
	value    float64
	path     string    // see reading.Field
	at       time.Time // of its message
	measured time.Time // of its record
	from     *gauges
}

// ServeHTTP answers in the text format of Prometheus.
func (v *Values) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	v.mu.Lock()
	v.expire()
	type point struct {
		series
		value float64
	}
	all := make([]point, 0, v.count)
	for name, samples := range v.topics {
		for field, x := range samples {
			all = append(all, point{series{name, field}, x.value})
		}
	}
	v.mu.Unlock()
	slices.SortFunc(all, func(a, b point) int {
		return cmp.Or(strings.Compare(a.labels, b.labels), strings.Compare(a.field, b.field))
	})
	w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
	_, err := io.WriteString(w, "# HELP mqtt_value The latest number in a field of the messages of a topic.\n# TYPE mqtt_value gauge\n")
	for i := 0; i < len(all) && err == nil; i++ { // the client may be gone
		_, err = io.WriteString(w, all[i].line(all[i].value))
	}
}

var labelEscapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`)

// labelValue escapes a text. Prometheus discards the whole scrape if one label is not UTF-8.
func labelValue(text string) string { return labelEscapes.Replace(strings.ToValidUTF8(text, "\uFFFD")) }

func (s series) line(value float64) string {
	return fmt.Sprintf("mqtt_value{%s,field=\"%s\"} %v\n", s.labels, labelValue(s.field), value)
}

// expire removes old series. The caller holds mu.
func (v *Values) expire() {
	for name := range v.topics {
		v.remove(name, func(x *sample) bool { return time.Since(x.at) > seriesLife })
	}
}

// remove removes some series of a topic. The caller holds mu.
func (v *Values) remove(topic string, gone func(*sample) bool) {
	samples := v.topics[topic]
	before := len(samples)
	maps.DeleteFunc(samples, func(_ string, x *sample) bool { return gone(x) })
	v.count -= before - len(samples)
	if len(samples) == 0 {
		delete(v.topics, topic)
	} else if len(samples) < before { // a map keeps its memory
		v.topics[topic] = maps.Collect(maps.All(samples))
	}
}

func newPrometheus(s *sink) destination {
	return destination{
		name: ValuesPath, numeric: true, database: true, withdraws: true, latestOnly: true, local: true,
		begin: func(q *forward.Queue) func() {
			g := newGauges(s)
			g.restore(s, q)
			return g.close
		},
		open: func(secret.Place) (writer, error) { return newGauges(s), nil },
		preview: func(r *record) (text string, _ error) {
			all, _, err := r.fields()
			for _, f := range all {
				text += series{labels(r, s.tags.names), f.Name}.line(f.Number)
			}
			return strings.TrimSuffix(text, "\n"), err
		},
	}
}

// gauges is the writer through which one sink updates the shared Values.
type gauges struct {
	*Values
	tags  []string
	swept time.Time
	limit int // on the series of all sinks
	// fitsSince is when the writer was opened, or a number last found no space.
	fitsSince time.Time
}

func newGauges(s *sink) *gauges {
	return &gauges{Values: s.values, tags: s.tags.names, fitsSince: time.Now()}
}

// close removes the series of the sink, so that a node does not serve old values after another has taken over.
func (g *gauges) close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for name := range g.topics {
		g.remove(name, func(x *sample) bool { return x.from == g })
	}
}

// restore initializes the series from the retained messages, as if they had just arrived. Newer values follow from the
// queue.
func (g *gauges) restore(s *sink, q *forward.Queue) {
	var retained []broker.RetainedInfo
	for _, f := range s.filters {
		_ = q.Broker.Retained(f.plain, "", func(info broker.RetainedInfo) bool { // the filter is valid
			retained = append(retained, info)
			return true
		})
	}
	for _, info := range retained {
		m := &forward.Message{Message: *info.Message(), Time: info.Since}
		if q.Outdated(m, time.Now()) != "" || s.excepts(m) {
			continue
		}
		all, _ := s.records(m)
		for _, r := range all {
			r.Time = time.Now()
			_ = g.take(q, r) // a message is rejected when it arrives, and not again at each start
		}
	}
}

func (g *gauges) write(_ context.Context, q *forward.Queue, all []*record) error {
	for _, r := range all {
		err := g.take(q, r)
		if err != nil {
			return err
		}
	}
	if time.Since(g.fitsSince) > seriesLife {
		q.NotLosing(tooManySeries)
	}
	return nil
}

// take updates the series from a record. Any error is marked with forward.Rejection.
func (g *gauges) take(q *forward.Queue, r *record) error {
	numbers, skipped, err := r.fields()
	if err != nil {
		return err
	}
	if len(numbers) > 0 && len(r.Topic)+len(strings.Join(r.tags, "")) > maxSeriesTopic {
		return reject("the topic and the tags have over %d bytes, which is too long for labels", maxSeriesTopic)
	}
	fit := g.set(r, numbers, skipped)
	if !fit {
		g.fitsSince = time.Now()
		q.Losing(tooManySeries, fault.Fault{
			What: fmt.Sprintf("the sink %s drops values, because it is at the limit of %d series", q.Name(), g.limit),
			Hint: "raise limits.memory, or select fewer topics or fields",
		})
		q.Dropped(tooManySeries, r.Topic)
	}
	return nil
}

// set stores the numbers of a record, and removes the series of its non-numeric fields. It reports whether all numbers
// fit within the limit.
func (g *gauges) set(r *record, numbers, skipped []reading.Field) (fit bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.topics == nil {
		g.topics = map[string]map[string]*sample{}
	}
	if time.Since(g.swept) > time.Minute {
		g.swept = time.Now()
		g.limit = cmp.Or(g.Memory, budget.Available()).Entries(leastSeries, seriesBudget) // a reload may change it
		g.expire()
	}
	key := labels(r, g.tags)
	if len(skipped) > 0 {
		g.withdraw(r, key, skipped)
	}
	fit = true
	samples := g.topics[key]
	for _, f := range numbers {
		x, known := samples[f.Name]
		if known && x.outranks(r) {
			continue
		}
		if !known {
			if g.count >= g.limit {
				fit = false
				continue
			}
			g.count++
			if samples == nil {
				samples = map[string]*sample{}
				g.topics[key] = samples
			}
			x = new(sample)
			samples[strings.Clone(f.Name)] = x // the name may share the memory of the payload
		}
		if x.path != f.Path {
			x.path = strings.Clone(f.Path)
		}
		*x = sample{f.Number, x.path, r.Time, r.at, g}
	}
	return fit
}

// outranks reports whether the stored sample x should be kept rather than replaced by r. That is the case if r was
// measured before x, even though r arrived later.
func (x *sample) outranks(r *record) bool {
	limit, yields := r.yieldsUntil()
	return yields && x.measured.After(r.at) && !x.measured.After(limit)
}

// withdraw removes the series of the fields that a record has no number for. The caller holds mu.
func (g *gauges) withdraw(r *record, key string, skipped []reading.Field) {
	gone := withdrawnBy(r, skipped)
	g.remove(key, gone)
	var prefixes []string
	wholePayload := r.Message == r.original && len(skipped) == 1 && skipped[0].Depth == 0
	if wholePayload && len(g.tags) > 0 { // it has no values for tags
		prefixes = append(prefixes, topicLabel(r.seriesTopic())+`"`)
	}
	t, _ := sparkplug.ParseTopic(r.Topic)
	if r.sparkplug && t.Type == "NDEATH" { // the devices of a node die with it
		t.Type = "DDEATH"
		prefixes = append(prefixes, topicLabel(t.Data()))
	}
	for _, prefix := range prefixes {
		for other := range g.topics {
			if strings.HasPrefix(other, prefix) {
				g.remove(other, gone)
			}
		}
	}
}

// withdrawnBy returns a predicate that reports whether r makes a stored sample obsolete. A sample is obsolete if its
// field is one of the skipped (non-numeric) fields of r, or is nested in such a field. A sample that is newer than r is
// never obsolete.
func withdrawnBy(r *record, skipped []reading.Field) func(*sample) bool {
	paths := make(map[string]bool, len(skipped))
	for _, f := range skipped {
		paths[f.Path] = true
	}
	return func(x *sample) bool {
		path := x.path
		for path != "" && !paths[path] {
			path = path[:max(0, strings.LastIndexByte(path, '.'))]
		}
		return paths[path] && !x.outranks(r)
	}
}
