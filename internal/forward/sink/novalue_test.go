package sink

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/packet"
)

func TestMessagesWithoutValueAreCountedOnce(t *testing.T) {
	t.Parallel()
	refused := false
	db := serve(t, func(w http.ResponseWriter, _ *http.Request, _ string) bool {
		if refused {
			return false
		}
		refused = true
		w.WriteHeader(http.StatusServiceUnavailable)
		return true
	})
	s := start(t, "- {name: s, topics: ['+'], except: [b], influxdb: {url: '"+db.URL+"', database: d}}")
	s.set.Preview(message("a", "text"))
	s.publish("b", "text")
	s.publish("a", "text", "1", `{"t":nan}`, "\x08\x80")
	got := s.drained()
	if got.Forwarded != 1 || got.Drops[forward.NoValue] != 3 || !got.DroppedAt.IsZero() {
		t.Errorf("got %+v, want 1 forwarded, 3 drops for no_value, and a zero DroppedAt", got)
	}
}

func TestPreviewNamesSkippedFields(t *testing.T) {
	expect(t, "prometheus: {}", "a/1", `{"t":1,"id":"007","a":{"b\n":nan}}`, `mqtt_value{topic="a/1",field="t"} 1
# skips "a_b\n": it is null, nan or inf
# skips "id": it looks like an identifier`)
	expect(t, influxKeys, "a/1", "heat", `# sends nothing, and counts the message as no_value
# skips "value": it is a text`)
}

func TestWithdrawnValuesDisappear(t *testing.T) {
	t.Parallel()
	s := start(t, "- {name: s, topics: ['+'], prometheus: {}}")
	s.publish("b", "5")
	for _, step := range [][2]string{
		{`{"t":1,"color":{"x":2},"color_temp":3}`, "map[a color_temp:3 a color_x:2 a t:1 b value:5]"},
		{`{"color":null}`, "map[a color_temp:3 a t:1 b value:5]"},
		{`{"t":"unavailable","u":4}`, "map[a color_temp:3 a u:4 b value:5]"},
		{"", "map[b value:5]"},
		{"6", "map[a value:6 b value:5]"},
		{"unavailable", "map[b value:5]"},
	} {
		s.publish("a", step[0])
		s.drained()
		got := fmt.Sprint(s.scrape())
		if got != step[1] {
			t.Errorf("after %s: got %s, want %s", step[0], got, step[1])
		}
	}
	got := s.drained()
	if got.Drops[forward.NoValue] != 3 {
		t.Errorf("got %+v, want 3 drops for no_value", got)
	}
}

func TestAnEmptyPayloadWithdrawsAllOfItsTopic(t *testing.T) {
	t.Parallel()
	for _, keys := range []string{"tags: {k: payload.k}", "each: payload.n", "data: payload.n", "where: payload.n > 0"} {
		s := start(t, "- {name: s, topics: ['+'], prometheus: {}, "+keys+"}")
		s.publish("a", `{"k":"x","n":1}`, "")
		s.publish("ab", `{"k":"x","n":2}`)
		s.drained()
		got := s.scrape()
		if len(got) != 1 {
			t.Errorf("%s: got %v, want one series", keys, got)
		}
	}
}

func TestRetainedStatesAreThereAtTheStart(t *testing.T) {
	t.Parallel()
	s := start(t, "[]")
	for name, payload := range map[string]string{"a/door": "open", "a/hall": "21", "a/no": "1", "a/unwanted": "1", "b": "1"} {
		must(t, s.broker.Publish(t.Context(), packet.Message{Topic: name, Payload: []byte(payload), QoS: 1, Retain: true}))
	}
	s.apply(`- {name: s, topics: ['a/{x}'], except: [a/no], where: 'x != "unwanted"', prometheus: {}}`)
	s.publish("a/hall", "22")
	s.until(func(x forward.Status) bool { return x.Forwarded == 1 })
	got := fmt.Sprint(s.scrape())
	if got != "map[a/door value:1 a/hall value:22]" {
		t.Errorf("got %v, want only a/door at 1 and a/hall at 22", got)
	}
	s.apply("[]")
	if len(s.scrape()) != 0 {
		t.Error("a sink that has stopped still has series")
	}
}

func TestAnOlderReadingReplacesNoNewerOne(t *testing.T) {
	t.Parallel()
	s := start(t, "- {name: s, topics: [a], time: payload.at, data: payload.v, prometheus: {}}")
	for _, step := range []struct {
		ahead       time.Duration
		value, want string
	}{
		{0, "1", "map[a value:1]"},
		{-10 * time.Minute, "2", "map[a value:1]"},
		{-10 * time.Minute, `"unavailable"`, "map[a value:1]"},
		{24 * time.Hour, "3", "map[a value:3]"},
		{0, "4", "map[a value:4]"}, // a wrong clock must not hold the series
	} {
		s.publish("a", fmt.Sprintf(`{"at":%d,"v":%s}`, time.Now().Add(step.ahead).UnixMilli(), step.value))
		s.drained()
		got := fmt.Sprint(s.scrape())
		if got != step.want {
			t.Errorf("after %s, %v ahead: got %s, want %s", step.value, step.ahead, got, step.want)
		}
	}
}

func TestASparkplugMetricIsOneSeries(t *testing.T) {
	t.Parallel()
	s := start(t, "- {name: s, topics: ['spBv1.0/#'], prometheus: {}}")
	const node, device, other = "spBv1.0/g/NDATA/n t:", "spBv1.0/g/DDATA/n/d t:", "spBv1.0/g/DDATA/n2/d t:"
	for i, step := range [][2]string{
		{"NBIRTH/n", node + "0"},
		{"NDATA/n", node + "1"},
		{"DBIRTH/n/d", device + "2 " + node + "1"},
		{"DDEATH/n/d", node + "1"},
		{"DBIRTH/n/d", device + "4 " + node + "1"},
		{"DBIRTH/n2/d", device + "4 " + other + "5 " + node + "1"},
		{"NDEATH/n", other + "5"},
	} {
		s.publish("spBv1.0/g/"+step[0], metrics(0, metric("t", 0, 0, float64(i))))
		s.drained()
		got := fmt.Sprint(s.scrape())
		if want := "map[" + step[1] + "]"; got != want {
			t.Errorf("after %s: got %s, want %s", step[0], got, want)
		}
	}
}

func TestACopyOfNullIsNotForwarded(t *testing.T) {
	s := start(t, "- {name: s, topics: [a], publish: {topic: b, payload: payload.x}}")
	s.publish("a", `{"y":1}`, `{"x":1}`)
	if got := s.drained(); got.Forwarded != 1 || got.Drops[forward.NoValue] != 1 {
		t.Errorf("got %d forwarded messages and the drops %v, want one of each", got.Forwarded, got.Drops)
	}
}

func TestAnEmptyTextIsNullWhereANumberOrTimeIsWanted(t *testing.T) {
	for _, data := range []string{"float(payload.v)", "payload.v * 10", "payload.v + 1", "parseHex(payload.v)", "max([payload.v, 1])"} {
		s := one(t, "topics: [a], time: payload.at, data: '{a: "+data+", b: payload.v == \"\" ? 1 : 0}', prometheus: {}")
		got, err := s.describe(message("a", `{"v":"","at":""}`))
		if err != nil || !strings.HasPrefix(got, `mqtt_value{topic="a",field="b"} 1`) {
			t.Errorf("%s: got %q and %v, want only the field b", data, got, err)
		}
	}
	row, err := table{mapping: one(t, "topics: [a], tags: {v: payload.v}, prometheus: {}").tags}.row(
		firstRecord(t, `{"v":""}`), []columnType{{oid: 701}}, false)
	if err != nil || row[0] != nil {
		t.Errorf("got the row %q and %v, want NULL", row, err)
	}
}

func firstRecord(t *testing.T, payload string) *record {
	r, err := first(one(t, "topics: [a], tags: {v: payload.v}, prometheus: {}").records(message("a", payload)))
	must(t, err)
	return r
}

func TestLabelsAreUTF8(t *testing.T) {
	if got := (series{`topic="a"`, "gr\xfcn"}).line(1); !utf8.ValidString(got) {
		t.Errorf("got %q, want UTF-8", got)
	}
}
