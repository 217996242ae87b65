package sink

import (
	"net/http"
	"testing"

	"github.com/myelin-mqtt/myelin/test/port"
)

func TestReachPostsNothing(t *testing.T) {
	server := port.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodOptions {
			t.Errorf("the server gets %s %s", r.Method, r.URL)
		}
		w.WriteHeader(http.StatusNotImplemented)
	}))
	all, faults := read(t, "[{name: hook, topics: [a], http: {url: {env: URL}}}, {name: values, topics: [a], prometheus: {}}]")
	must(t, faults.Err())
	specs := Specs(all, func(string) string { return server.URL + "/hook" }, new(Values))
	if steps, err := specs[0].Reach(t.Context()); steps != 1 || err != nil {
		t.Errorf("got %d steps and %v from a server that runs", steps, err)
	}
	server.Close()
	if steps, err := specs[0].Reach(t.Context()); steps != 0 || err == nil {
		t.Errorf("got %d steps and %v from a server that has stopped", steps, err)
	}
	if specs[1].Reach != nil {
		t.Error("a sink for Prometheus has a test, which would remove its series")
	}
}
