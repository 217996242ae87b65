package sink

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/forward"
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
		"topics: [a], tags: {field: topic}, prometheus: {}":                                          "not a valid tag name",
		"topics: [a], tags: {a: topic}, http: {url: 'http://h'}":                                     "only influxdb and prometheus",
		"topics: [a], texts: {a: topic}, prometheus: {}":                                             "only influxdb",
		"topics: ['{a}'], texts: {a: topic}, influxdb: {url: 'http://h', database: d}":               "used by a tag",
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
	if got := s.drained(); got.Forwarded != 1 || got.Drops[forward.NoValue] != 1 {
		t.Errorf("got %+v, want 1 forwarded and 1 drop for no_value", got)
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
		t.Errorf("got %+v, want 1 rejected", got)
	}
	web.expect(t, `/1 application/json {"id":1}`)
}
