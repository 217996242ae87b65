package sink

import (
	"net/http"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/forward"
)

// isVictoriaMetrics recognizes that server by its answer to a write: it poses as InfluxDB 1.8.0, but names no build.
func isVictoriaMetrics(answer http.Header) bool {
	return answer.Get("X-Influxdb-Version") == "1.8.0" && answer.Get("X-Influxdb-Build") == ""
}

// reportChanges says what VictoriaMetrics changes in the records, although it answers with success.
func (x *influx) reportChanges(q *forward.Queue, all []*record) {
	textField := ""
	for _, r := range all {
		for i, text := range r.texts {
			if text != "" {
				textField = x.lines.texts[i]
			}
		}
		if r.ownTime && r.nanos%nanosInMilli != 0 && !x.reportedMillis {
			x.reportedMillis = true
			q.Log.Warn("VictoriaMetrics cuts the times of this sink to milliseconds",
				"hint", "readings of one series within a millisecond lose their order; `tags` can give each its own series")
		}
	}
	if textField != "" {
		q.Suspect(fault.New("VictoriaMetrics stores no texts, so the field "+fault.Quote(textField)+" becomes 0 unless it has a number",
			"move it from `texts` to `tags`, or turn it into a number with `data`"))
	}
}
