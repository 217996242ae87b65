package sink

import (
	"bytes"
	"compress/gzip"
	"compress/zlib"
	"encoding/binary"
	"errors"
	"io"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
)

func historical(metric []byte) []byte { return append(metric, 0x28, 1) }

// withQuality adds two properties to a metric: a unit, and then the quality.
func withQuality(metric []byte, quality uint64) []byte {
	value := binary.AppendUvarint([]byte{0x08, 3, 0x18}, quality)
	set := slices.Concat([]byte("\x0a\x01u\x0a\x07Quality\x12\x02\x18\x00\x12"), []byte{byte(len(value))}, value)
	return slices.Concat(metric, []byte{0x4a, byte(len(set))}, set)
}

func compressed[W io.WriteCloser](t *testing.T, newWriter func(io.Writer) W, payload string) string {
	var body bytes.Buffer
	w := newWriter(&body)
	_, err := io.WriteString(w, payload)
	must(t, errors.Join(err, w.Close()))
	return string(binary.AppendUvarint([]byte("\x22\x12SPBV1.0_COMPRESSED\x2a"), uint64(body.Len()))) + body.String()
}

func TestThePresentValueOfASparkplugMetric(t *testing.T) {
	t.Parallel()
	const deathTopic = "spBv1.0/g/NDEATH/n"
	level := func(value float64) []byte { return metric("Level", 0, 0, value) }
	bdSeq := func(n float64) []byte { return metric("bdSeq", 0, 0, n) }
	s := start(t, "- {name: s, topics: ['spBv1.0/#'], prometheus: {}}")
	for _, step := range []struct{ what, topic, payload, want string }{
		{"a birth", birthTopic, metrics(epoch, bdSeq(2), level(1)), "1"},
		{"the death of an earlier connection", deathTopic, metrics(epoch+1, bdSeq(1)), "1"},
		{"a historical sample", dataTopic, metrics(epoch+2, historical(level(2))), "1"},
		{"GZIP", dataTopic, compressed(t, gzip.NewWriter, metrics(epoch+3, level(3))), "3"},
		{"DEFLATE", dataTopic, compressed(t, zlib.NewWriter, metrics(epoch+4, level(4))), "4"},
		{"a stale sample", dataTopic, metrics(epoch+5, withQuality(level(5), 500)), ""},
		{"a good sample", dataTopic, metrics(epoch+6, withQuality(level(6), 192)), "6"},
		{"the death", deathTopic, metrics(epoch+7, bdSeq(2)), ""},
	} {
		s.publish(step.topic, step.payload)
		s.drained()
		page := httptest.NewRecorder()
		s.values.ServeHTTP(page, nil)
		_, rest, _ := strings.Cut(page.Body.String(), `field="Level"} `)
		if got, _, _ := strings.Cut(rest, "\n"); got != step.want {
			t.Errorf("after %s: got %q, want %q", step.what, got, step.want)
		}
	}
	s.publish(dataTopic, compressed(t, gzip.NewWriter, strings.Repeat("x", 5<<20)))
	if got := s.drained(); got.Rejected != 1 || !strings.Contains(got.Error, "expands to over") {
		t.Errorf("got %+v, want that a payload beyond the limit is set aside", got)
	}
}

func TestAHistoricalSampleGoesOnlyWhereTimesAreKept(t *testing.T) {
	const table = "postgres: {url: 'postgres://h/d', table: t, columns: {id: topic, at: time, v: payload.Level}, update_by: "
	for keys, want := range map[string]bool{influxKeys: true, table + "[id, at]}": true, table + "[id]}": false} {
		m := message(dataTopic, metrics(epoch, historical(metric("Level", 0, 0, 77))))
		got, err := one(t, "topics: ['spBv1.0/#'], "+keys).describe(m)
		if err != nil || strings.Contains(got, "=77") != want {
			t.Errorf("%s: got %q, %v; want the sample: %t", keys, got, err, want)
		}
	}
}
