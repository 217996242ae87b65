package sink

import (
	"encoding/binary"
	"log/slog"
	"math"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/test/inprocess"
)

func TestShapes(t *testing.T) {
	t.Parallel()
	const influx, list = "influxdb: {url: 'http://h', database: d}", `[{"n":1,"k":"a"},null,{"n":2,"k":"b\"\n"}]`
	for _, x := range [][3]string{
		{"each: payload, postgres: {url: 'postgres://h/d', table: t, columns: {n: item.n, size: size}}", list,
			"t: n=1 size=42\nt: n=2 size=42"},
		{"each: payload, where: item.n > 1, http: {url: 'http://h/{item.n}'}", list, `POST http://h, {item.n} is 2: {"k":"b\"\n","n":2}`},
		{"each: payload, where: item.n > 2, http: {url: 'http://h'}", list, ""},
		{"each: payload, data: item.n, publish: {topic: 'out/{item.n}'}", list, "out/1 1\nout/2 2"},
		{"each: payload, data: item.n, tags: {k: item.k}, prometheus: {}", list,
			`mqtt_value{topic="a",k="a",field="value"} 1` + "\n" + `mqtt_value{topic="a",k="b\"\n",field="value"} 2`},
		{"where: payload.id > 5, data: payload.id, publish: {topic: out}", `{"id":18446744073709551557}`, "out 18446744073709551557"},
		{"each: payload.one, prometheus: {}", `{"one":{"n":1}}`, `mqtt_value{topic="a",field="n"} 1`},
		{"each: payload, publish: {topic: out}", `[]`, "# sends nothing, and counts the message as no_value"},
		{"texts: {k: payload.k, n: payload.n}, " + influx, `{"n":1,"k":"b\"\\\n"}`, `mqtt,topic=a k="b\"\\%0A",n="1" 1767225600000000007`},
		{"each: payload, prometheus: {}", "[" + strings.Repeat("1,", maxRecords) + "1]", errTooMuch.Error()},
		{"each: payload, data: text, prometheus: {}", "[" + strings.Repeat("1,", maxRecords/2) + "1]", errTooMuch.Error()},
	} {
		got, err := one(t, "topics: [a], "+x[0]).describe(message("a", x[1]))
		if err != nil {
			got = err.Error()
		}
		if got != x[2] {
			t.Errorf("%s:\ngot  %.300s\nwant %s", x[0], got, x[2])
		}
	}
}

func TestShapesThatMakeNoSense(t *testing.T) {
	t.Parallel()
	for keys, want := range map[string]string{
		"topics: ['{item}'], each: payload, prometheus: {}":                                          "a level is called item",
		"topics: [a], data: item, prometheus: {}":                                                    "item",
		"topics: [a], tags: {a: }, prometheus: {}":                                                   "the expression is missing",
		"topics: [a], tags: {field: topic}, prometheus: {}":                                          "no name for a tag",
		"topics: [a], tags: {a: topic}, http: {url: 'http://h'}":                                     "only influxdb and prometheus",
		"topics: [a], texts: {a: topic}, prometheus: {}":                                             "only influxdb",
		"topics: ['{a}'], texts: {a: topic}, influxdb: {url: 'http://h', database: d}":               "that of a tag",
		"topics: [a], postgres: {url: 'postgres://h', table: t, columns: {a: size}, update_by: [b]}": "not in columns",
	} {
		if _, faults := read(t, "- {name: s, "+keys+"}"); len(faults) != 1 || !strings.Contains(faults[0].What, want) {
			t.Errorf("%s: got %v, want %s", keys, faults, want)
		}
	}
	got, err := one(t, "topics: ['{item}'], publish: {topic: 'out/{item}'}").describe(message("a", "1"))
	if got != "out/a 1" {
		t.Errorf("a level that is called item gives %q, %v", got, err)
	}
}

func TestAnElementIsPostedOnce(t *testing.T) {
	t.Parallel()
	failed := false
	web := serve(t, func(w http.ResponseWriter, _ *http.Request, body string) bool {
		if body != "2" || failed {
			return false
		}
		failed = true
		w.WriteHeader(http.StatusBadGateway)
		return true
	})
	s := start(t, "- {name: s, topics: [a], each: payload, http: {url: '"+web.URL+"'}}")
	s.publish("a", "[1,2,3]", "[]")
	if got := s.drained(); got.Forwarded != 1 || got.Drops[noValue] != 1 {
		t.Errorf("%+v", got)
	}
	web.expect(t, "/ application/json 1", "/ application/json 2", "/ application/json 3")
	if len(slices.Compact(web.keys)) != 3 {
		t.Errorf("each element needs one key of its own: %q", web.keys)
	}
}

func TestABadElementHoldsBackNoOther(t *testing.T) {
	t.Parallel()
	for settings, want := range map[string][]string{
		"/{item.id}'":    {`/1 application/json {"id":1}`, `/3 application/json {"id":3}`},
		"', batch: true": {`/ application/json [{"id":1}]`, `/ application/json [{}]`, `/ application/json [{"id":3}]`},
	} {
		web := serve(t, func(w http.ResponseWriter, _ *http.Request, body string) bool {
			if strings.Contains(body, "2") {
				w.WriteHeader(http.StatusNotFound)
			}
			return strings.Contains(body, "2")
		})
		s := start(t, "- {name: s, topics: [a], each: payload, http: {url: '"+web.URL+settings+"}}")
		s.publish("a", `[{"id":1},{"id":2},{},{"id":2},{"id":3}]`)
		s.until(func(x forward.Status) bool { return x.Retries >= 2 })
		s.set.Close()
		web.expect(t, want...)
	}
}

func TestAnElementWithoutAURLHoldsBackNoOther(t *testing.T) {
	t.Parallel()
	web := serve(t, nil)
	s := start(t, "- {name: s, topics: [a], each: payload, http: {url: '"+web.URL+"/{item.id}'}}")
	s.publish("a", `[{},{"id":1}]`)
	if got := s.drained(); got.Rejected != 1 {
		t.Errorf("%+v", got)
	}
	web.expect(t, `/1 application/json {"id":1}`)
}

// metric encodes a metric of Sparkplug with a double. An empty name, and an alias or a time of 0, are left out.
func metric(name string, alias, millis uint64, value float64) (b []byte) {
	if name != "" {
		b = append(append([]byte{0x0a, byte(len(name))}, name...), 0x20, 10)
	}
	if alias != 0 {
		b = binary.AppendUvarint(append(b, 0x10), alias)
	}
	if millis != 0 {
		b = binary.AppendUvarint(append(b, 0x18), millis)
	}
	return binary.LittleEndian.AppendUint64(append(b, 0x69), math.Float64bits(value))
}

// textMetric encodes a metric of Sparkplug with a string.
func textMetric(value string) []byte {
	return append(binary.AppendUvarint([]byte{0x0a, 1, 't', 0x7a}, uint64(len(value))), value...)
}

// metrics encodes a payload of Sparkplug.
func metrics(millis uint64, all ...[]byte) string {
	b := binary.AppendUvarint([]byte{0x08}, millis)
	for _, m := range all {
		b = append(binary.AppendUvarint(append(b, 0x12), uint64(len(m))), m...)
	}
	return string(b)
}

func TestSparkplugAliasesOutlastARestart(t *testing.T) {
	t.Parallel()
	const birth, data = "spBv1.0/g/NBIRTH/n", "spBv1.0/g/NDATA/n"
	web, options := serve(t, nil), broker.Options{Sparkplug: true, DataDir: t.TempDir()}
	var node *client.Client // the broker keeps only the births of clients
	send := func(topic, payload string) {
		_, err := node.Publish(t.Context(), &client.Message{Topic: topic, Payload: []byte(payload), QoS: 1})
		must(t, err)
	}
	open := func() (*site, func()) {
		s := &site{t: t}
		n, stop := inprocess.Piped(t, options)
		s.broker, s.set = n.Broker, forward.NewSet(t.Context(), forward.Options{Broker: n.Broker, Logger: slog.New(slog.DiscardHandler)})
		t.Cleanup(s.set.Close)
		s.apply("- {name: s, topics: ['spBv1.0/#'], http: {url: '" + web.URL + "', json: {at: time.UnixMilli(), v: payload}}}")
		c, err := client.Dial(t.Context(), "mqtt://127.0.0.1", client.Options{NoReconnect: true, Dial: n.Pipes.Dial})
		must(t, err)
		t.Cleanup(func() { c.Close() })
		node = c
		return s, func() { s.set.Close(); stop() }
	}
	s, stop := open()
	must(t, s.set.Pause(t.Context(), "s", true))
	send(birth, metrics(1000, metric("Old", 1, 0, 1)))
	send(data, metrics(2000, metric("", 1, 1600, 3), metric("", 1, 1500, 2)))
	send(birth, metrics(3000, metric("New", 1, 0, 4)))
	must(t, s.set.Pause(t.Context(), "s", false))
	s.drained()
	stop()

	s, _ = open()
	send(data, metrics(2500, metric("", 1, 0, 0))) // from before the birth that the broker has
	send(data, metrics(4000, metric("", 1, 0, 5)))
	if got := s.drained(); got.Rejected != 1 || !strings.Contains(got.Hint, "sparkplug: true") {
		t.Errorf("%+v", got)
	}
	q, err := s.set.Queue("s")
	must(t, err)
	_, err = q.Retry(t.Context())
	must(t, err)
	s.until(func(x forward.Status) bool { return x.Forwarded == 2 })
	var want []string
	for _, rest := range []string{
		`1000,"v":{"Old":1}`, `1500,"v":{"Old":2}`, `1600,"v":{"Old":3}`, `3000,"v":{"New":4}`, `4000,"v":{"New":5}`,
		`2500,"v":{"New":0}`,
	} {
		want = append(want, `/ application/json {"at":`+rest+"}")
	}
	web.expect(t, want...)
}

func TestABirthThatTheQueueHasDroppedStillCounts(t *testing.T) {
	t.Parallel()
	const birth, data = "spBv1.0/g/NBIRTH/n", "spBv1.0/g/NDATA/n"
	n, _ := inprocess.Piped(t, broker.Options{Sparkplug: true})
	node, err := client.Dial(t.Context(), "mqtt://127.0.0.1", client.Options{NoReconnect: true, Dial: n.Pipes.Dial})
	must(t, err)
	defer node.Close()
	_, err = node.Publish(t.Context(), &client.Message{Topic: birth, Payload: []byte(metrics(2000, metric("New", 1, 0, 2))), QoS: 1})
	must(t, err)

	s := one(t, "topics: ['spBv1.0/#'], prometheus: {}")
	s.births.begin(n.Broker)
	before, after := message(birth, metrics(1000, metric("Old", 1, 0, 1))), message(data, metrics(3000, metric("", 1, 0, 3)))
	before.Time, after.Time = time.Now().Add(-time.Minute), time.Now().Add(time.Minute)
	s.resolveAliases(before)
	s.resolveAliases(after)
	if got := string(after.Payload); !strings.Contains(got, `{"New":3}`) {
		t.Errorf("got %s, want the name of the later birth", got)
	}
}
