package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
)

// measure sends requests one at a time and reports their round-trip times. A round trip starts just before the request
// is passed to the client, and ends when the answer is read from the network. The first request is not counted, because
// it also sets up the subscription.
func (x *rr) measure(ctx context.Context, f *clientFlags, a *asker, m *client.Message) error {
	if err := a.ask(ctx, m, func(*client.Received) error { return nil }); err != nil {
		return err
	}
	count := cmp.Or(x.count, 100)
	l := newLatencies()
	begin := time.Now()
	var end error
	for i := 0; i < count && end == nil; i++ {
		if end = pause(ctx, time.Until(begin.Add(time.Duration(i)*x.interval))); end != nil {
			break
		}
		start := time.Now()
		err := a.ask(ctx, m, func(r *client.Received) error {
			l.add(r.At.Sub(start))
			return nil
		})
		if errors.Is(err, errTimeUp) {
			l.lost++
		} else {
			end = err
		}
	}
	text, err := l.text(x.print.json)
	if err == nil {
		_, err = f.out.Write(text)
	}
	if err != nil {
		return err
	}
	if end == nil && l.lost > 0 {
		end = withCode(exitTimeout, fmt.Errorf("%d of %d requests had no response within %s", l.lost, count, x.wait),
			"allow more time with -W")
	}
	return end
}

// pause sleeps for d. It returns an error if ctx is cancelled first.
func pause(ctx context.Context, d time.Duration) error {
	if d > 0 && clock.Sleep(ctx, d) != nil {
		return errInterrupted()
	}
	return nil
}

// latencies records round-trip times. The minimum, maximum and mean are exact. Percentiles have three significant
// digits and are capped at one minute.
type latencies struct {
	h             *hdrhistogram.Histogram
	min, max, sum time.Duration
	lost          int
}

func newLatencies() *latencies {
	return &latencies{h: hdrhistogram.New(1_000, int64(time.Minute), 3)}
}

func (l *latencies) add(d time.Duration) {
	d = max(d, 0)
	if l.h.TotalCount() == 0 {
		l.min = d
		l.max = d
	}
	l.min = min(l.min, d)
	l.max = max(l.max, d)
	l.sum += d
	_ = l.h.RecordValue(int64(min(d, time.Minute))) // it is in range
}

// figure is one latency statistic, such as the mean or a percentile.
type figure struct {
	name, key string
	took      time.Duration
}

func (f figure) ms() float64 { return float64(f.took) / float64(time.Millisecond) }

func (l *latencies) figures() []figure {
	n := l.h.TotalCount()
	if n == 0 {
		return nil
	}
	// The histogram returns the upper end of a range.
	q := func(p float64) time.Duration { return min(time.Duration(l.h.ValueAtQuantile(p)), l.max) }
	return []figure{
		{"min", "min_ms", l.min},
		{"mean", "mean_ms", l.sum / time.Duration(n)},
		{"p50", "p50_ms", q(50)},
		{"p90", "p90_ms", q(90)},
		{"p99", "p99_ms", q(99)},
		{"p99.9", "p99_9_ms", q(99.9)},
		{"max", "max_ms", l.max},
	}
}

// text returns a table, or a JSON object on one line. Times are omitted if there are none.
func (l *latencies) text(asJSON bool) ([]byte, error) {
	n := l.h.TotalCount()
	if asJSON {
		object := map[string]any{"count": n, "lost": l.lost}
		for _, x := range l.figures() {
			object[x.key] = json.Number(fmt.Sprintf("%.3f", x.ms()))
		}
		b, err := json.Marshal(object)
		return append(b, '\n'), err
	}
	b := fmt.Appendf(nil, "%d round trips, %d without a response\n", n, l.lost)
	for _, x := range l.figures() {
		b = fmt.Appendf(b, "%-5s %10.3f ms\n", x.name, x.ms())
	}
	return b, nil
}
