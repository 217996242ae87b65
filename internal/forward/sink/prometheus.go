package sink

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/reading"
	"github.com/myelin-mqtt/myelin/internal/base/secret"
	"github.com/myelin-mqtt/myelin/internal/forward"
)

// ValuesPath is where the HTTP server has the Values.
const ValuesPath = "/metrics/values"

// Limits of Values.
const (
	maxSeries      = 10_000
	maxSeriesTopic = 1024 // bytes
	seriesLife     = time.Hour
)

// Values has the latest numbers of all sinks for Prometheus. The zero value is ready to use.
type Values struct {
	mu     sync.Mutex
	series map[series]sample
}

type series struct{ topic, field string }

type sample struct {
	value float64
	at    time.Time
	from  *gauges
}

// ServeHTTP answers in the text format of Prometheus.
func (v *Values) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	v.mu.Lock()
	v.expire()
	all := maps.Clone(v.series)
	v.mu.Unlock()
	lines := make([]string, 0, len(all))
	for s, x := range all {
		lines = append(lines, s.line(x.value))
	}
	slices.Sort(lines)
	w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
	_, _ = fmt.Fprint(w, "# HELP mqtt_value The latest number in a field of the messages of a topic.\n# TYPE mqtt_value gauge\n",
		strings.Join(lines, "")) // the client may be gone
}

var labelEscapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`)

func (s series) line(value float64) string {
	return fmt.Sprintf("mqtt_value{topic=\"%s\",field=\"%s\"} %v\n", labelEscapes.Replace(s.topic), labelEscapes.Replace(s.field), value)
}

// expire removes old series. The caller holds mu.
func (v *Values) expire() {
	maps.DeleteFunc(v.series, func(_ series, x sample) bool { return time.Since(x.at) > seriesLife })
}

func newPrometheus(s *sink) destination {
	return destination{
		name: ValuesPath,
		open: func(secret.Place) (writer, error) { return &gauges{Values: s.values}, nil },
		preview: func(r *record) (text string, _ error) {
			all, _, err := fields(r.Payload)
			for _, f := range all {
				text += series{r.Topic, f.Name}.line(f.Number)
			}
			return strings.TrimSuffix(text, "\n"), err
		},
	}
}

// gauges is the part that one sink has in the Values.
type gauges struct {
	*Values
	swept time.Time
}

// close removes the series of the sink, so that a node does not serve old values after another has taken over.
func (g *gauges) close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	maps.DeleteFunc(g.series, func(_ series, x sample) bool { return x.from == g })
}

func (g *gauges) write(_ context.Context, q *forward.Queue, all []*record) error {
	for _, r := range all {
		numbers, _, err := fields(r.Payload)
		if err != nil {
			return err
		}
		if len(numbers) > 0 && len(r.Topic) > maxSeriesTopic {
			return reject("the topic has over %d bytes, which is too long for a label", maxSeriesTopic)
		}
		if !g.set(r, numbers) {
			q.Dropped("too_many_series", r.Topic)
		}
	}
	return nil
}

// set stores the numbers of a message, and reports whether there was room for all.
func (g *gauges) set(r *record, numbers []reading.Field) (fit bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.series == nil {
		g.series = map[series]sample{}
	}
	if time.Since(g.swept) > time.Minute {
		g.swept = time.Now()
		g.expire()
	}
	fit = true
	for _, f := range numbers {
		s := series{r.Topic, f.Name}
		if _, known := g.series[s]; known || len(g.series) < maxSeries {
			g.series[s] = sample{f.Number, r.Time, g}
		} else {
			fit = false
		}
	}
	return fit
}
