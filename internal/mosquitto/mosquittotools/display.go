package mosquittotools

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/tools/show"
)

// printRates prints the lines of --message-rate until ctx is done.
func (x *subscriber) printRates(ctx context.Context) {
	for clock.Sleep(ctx, time.Second) == nil {
		if _, err := fmt.Fprintf(x.out, "%d msgs/s\n", x.arrived.Swap(0)); err != nil {
			x.stop(err)
		}
	}
}

// maxRows is more than a screen has. Further topics share one row.
const maxRows = 1000

// placeOnScreen adds the escape sequences of --watch, which move a text to the row of its topic.
func (t *tool) placeOnScreen(topic string, text []byte) (b []byte) {
	const firstRow = 2
	if t.rows == nil {
		t.rows = map[string]int{}
		b = fmt.Appendf(b, "\x1b[2J\x1b[1;1HBroker: %s\n", show.Clean(t.host))
	}
	row, isKnown := t.rows[topic]
	if !isKnown {
		row = firstRow + len(t.rows)
	}
	if len(t.rows) < maxRows {
		t.rows[strings.Clone(topic)] = row
	}
	return fmt.Appendf(b, "\x1b[%d;1H\x1b[K%s\x1b[%d;1H", row, text, firstRow+len(t.rows))
}

// formatLatency uses the units of mosquitto_rr.
func formatLatency(d time.Duration) string {
	switch {
	case d >= time.Second:
		return fmt.Sprintf("%.9f", d.Seconds())
	case d >= time.Millisecond:
		return fmt.Sprintf("%fms", d.Seconds()*1e3)
	}
	return fmt.Sprintf("%fµs", d.Seconds()*1e6)
}
