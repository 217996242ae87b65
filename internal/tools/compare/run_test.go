package compare

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
)

// run runs the short form of a job over every transport that can do it, and returns the results by transport.
func run(t *testing.T, name string, o Options, transports ...string) map[string]*Result {
	t.Helper()
	o.Short = true
	jobs, err := FindJobs([]string{name})
	if err != nil {
		t.Fatal(err)
	}
	found, err := FindTransports(transports)
	if err != nil {
		t.Fatal(err)
	}
	results := map[string]*Result{}
	var all []*Result
	for _, x := range found {
		if !jobs[0].Can(x) {
			continue
		}
		r, err := Run(t.Context(), jobs[0], x, o)
		if err != nil {
			t.Fatal(err)
		}
		if b := r.Broken(); b != "" {
			t.Errorf("%s, want the guarantee kept", b)
		}
		results[x.Name] = r
		all = append(all, r)
	}
	for _, radio := range []bool{false, true} {
		t.Log("\n" + Table(jobs[0], all, radio))
	}
	return results
}

// expect compares a count of several transports.
func expect(t *testing.T, results map[string]*Result, what string, count func(*Result) int, want map[string]int) {
	t.Helper()
	for name, n := range want {
		if got := count(results[name]); got != n {
			t.Errorf("%s: %s %d, want %d", name, what, got, n)
		}
	}
}

func connections(r *Result) int { return int(r.Connections) }
func roundTrips(r *Result) int  { return int(r.RoundTrips) }
func wakeUps(r *Result) int     { return int(r.WakeUps) }
func lost(r *Result) int        { return r.Lost }
func repeated(r *Result) int    { return r.Repeated }

func TestReport(t *testing.T) {
	r := run(t, "report", Options{})
	if len(r) != 12 {
		t.Errorf("%d transports, want 12", len(r))
	}
	// One round trip is TCP's handshake, and one is that of CONNECT and CONNACK.
	expect(t, r, "round trips", roundTrips, map[string]int{"mqtt3-qos0": 2, "mqtt5-qos1": 22, "mqtt5-qos2": 42, "http1-new": 40})
	expect(t, r, "connections", connections, map[string]int{"mqtt3-qos0": 1, "mqtt5-qos1": 1, "mqtt5-qos2": 1, "http1-new": 20})
	for name, x := range r {
		expect(t, r, "lost and repeated", func(r *Result) int { return r.Lost + r.Repeated }, map[string]int{name: 0})
		if x.Median <= 0 || x.P99 < x.Median || x.Packets < x.Connections {
			t.Errorf("%s: median %f, 99th percentile %f, %d packets", name, x.Median, x.P99, x.Packets)
		}
	}
	if a, b, c := r["alias-qos1"].Sent, r["mqtt5-qos1"].Sent, r["http1"].Sent; a >= b || b >= c {
		t.Errorf("bytes sent with an alias %d, without %d, over HTTP/1.1 %d: want them to rise", a, b, c)
	}
}

func TestCommand(t *testing.T) {
	r := run(t, "command", Options{})
	expect(t, r, "round trips", roundTrips, map[string]int{"mqtt5-qos0": 3, "mqtt5-qos1": 22, "mqtt5-qos2": 42, "events": 2})
	expect(t, r, "lost", lost, map[string]int{"mqtt5-qos0": 0})
	if a, b := r["events"].Received, r["long-poll"].Received; a >= b {
		t.Errorf("bytes received as events %d, by long polling %d", a, b)
	}
}

func TestUpdate(t *testing.T) {
	r := run(t, "update", Options{})
	expect(t, r, "connections", connections, map[string]int{"mqtt3-qos0": 5, "mqtt5-qos2": 5, "events": 5})
	expect(t, r, "devices", func(r *Result) int { return r.Devices }, map[string]int{"mqtt3-qos0": 5, "long-poll": 5})
}

// TestIdle: a device that the server can reach exchanges something every five minutes. One that polls does so every
// minute.
func TestIdle(t *testing.T) {
	r := run(t, "idle", Options{})
	expect(t, r, "wake-ups", wakeUps, map[string]int{"mqtt5-qos1": 13, "long-poll": 13, "events": 13, "http1": 60, "http2": 60})
	expect(t, r, "wake-ups", wakeUps, map[string]int{"http1-new": 60}) // the close belongs to the request before it
	for _, x := range Radios() {
		if a, b := r["mqtt5-qos1"].Battery[x.Name], r["http1"].Battery[x.Name]; a <= b || b <= 0 {
			t.Errorf("%s: a battery lasts %f days with MQTT, %f with polling", x.Name, a, b)
		}
	}
}

// TestBreaks loses five requests and five responses. After a lost response the device repeats a message that has
// arrived.
func TestBreaks(t *testing.T) {
	r := run(t, "breaks", Options{})
	for name, x := range r {
		want := map[Guarantee][2]int{AtMostOnce: {5, 0}, AtLeastOnce: {0, 5}, ExactlyOnce: {0, 0}}[x.Guarantee]
		expect(t, r, "lost", lost, map[string]int{name: want[0]})
		expect(t, r, "repeated", repeated, map[string]int{name: want[1]})
	}
	expect(t, r, "connections", connections, map[string]int{"mqtt3-qos0": 11, "mqtt5-qos1": 11, "mqtt5-qos2": 11})
}

func TestRare(t *testing.T) {
	r := run(t, "rare", Options{})
	expect(t, r, "round trips", roundTrips, map[string]int{"mqtt5-qos1": 15, "http1": 10})
	expect(t, r, "connections", connections, map[string]int{"mqtt5-qos1": 5, "http1": 5})
}

func TestTLS(t *testing.T) {
	for _, job := range []string{"report", "command", "idle"} {
		names := []string{"mqtt5-qos1", "http2", "long-poll"}
		plain := run(t, job, Options{}, names...)
		secure := run(t, job, Options{TLS: true}, names...)
		for name, r := range secure {
			if p := plain[name]; !r.TLS || r.Sent <= p.Sent || r.Received <= p.Received {
				t.Errorf("%s over %s: %d and %d bytes with TLS, %d and %d without", job, name, r.Sent, r.Received, p.Sent, p.Received)
			}
		}
	}
}

// TestKeyExchange: the result names what the connections negotiated. The post-quantum one adds 2.3 kB to each.
func TestKeyExchange(t *testing.T) {
	names := []string{"mqtt5-qos1", "http1", "http2"}
	classical := run(t, "rare", Options{TLS: true}, names...)
	quantum := run(t, "rare", Options{TLS: true, PostQuantum: true}, names...)
	for _, name := range names {
		c := classical[name]
		q := quantum[name]
		if c.KeyExchange != "X25519" || q.KeyExchange != "X25519MLKEM768" {
			t.Errorf("%s: key exchanges %q and %q, want X25519 and X25519MLKEM768", name, c.KeyExchange, q.KeyExchange)
		}
		if more := (q.Sent + q.Received - c.Sent - c.Received) / c.Connections; more < 2000 {
			t.Errorf("%s: the post-quantum key exchange adds %d bytes to a connection, want more than 2000", name, more)
		}
	}
	expect(t, classical, "resumed", func(r *Result) int { return int(r.Resumed) }, map[string]int{"mqtt5-qos1": 4, "http1": 4, "http2": 4})
	// Closing is no round trip, although each side sends close_notify.
	expect(t, classical, "round trips", roundTrips, map[string]int{"mqtt5-qos1": 20, "http1": 15})

	t.Setenv("GODEBUG", "tlsmlkem=0")
	if r := run(t, "idle", Options{TLS: true, PostQuantum: true}, "events")["events"]; r.KeyExchange != "X25519" {
		t.Errorf("key exchange %q where Go has no post-quantum one, want X25519", r.KeyExchange)
	}
}

func TestBroken(t *testing.T) {
	for _, c := range []struct {
		r    Result
		want string
	}{
		{Result{Job: "report", Transport: "x", Guarantee: AtMostOnce, Lost: 1}, ""},
		{Result{Job: "report", Transport: "x", Guarantee: AtMostOnce, Repeated: 1}, "report over x repeated 1 messages"},
		{Result{Job: "report", Transport: "x", Guarantee: AtLeastOnce, Repeated: 1}, ""},
		{Result{Job: "report", Transport: "x", Guarantee: AtLeastOnce, Lost: 2}, "report over x lost 2 messages"},
		{Result{Job: "report", Transport: "x", Guarantee: ExactlyOnce, Repeated: 3}, "report over x repeated 3 messages"},
	} {
		if got := c.r.Broken(); got != c.want {
			t.Errorf("%+v: %q, want %q", c.r, got, c.want)
		}
	}
}

// TestCurrent: a radio that wakes up 360 times an hour for 10 s is always awake.
func TestCurrent(t *testing.T) {
	x := Radio{
		Asleep: Parameter{Value: 1}, Awake: Parameter{Value: 101}, Tail: Parameter{Value: 10}, RoundTrip: Parameter{Value: 1},
		Throughput: Parameter{Value: 8},
	}
	for _, c := range []struct {
		traffic Traffic
		want    float64
	}{
		{Traffic{}, 1},
		{Traffic{WakeUps: 36}, 11},
		{Traffic{WakeUps: 18, RoundTrips: 90, Total: 90_000}, 11},
		{Traffic{WakeUps: 360}, 101},
		{Traffic{WakeUps: 1000}, 101},
	} {
		if got := x.current(c.traffic, 1); got < c.want-0.001 || got > c.want+0.001 {
			t.Errorf("%+v: %f mA, want %f", c.traffic, got, c.want)
		}
	}
}

func TestParametersHaveSources(t *testing.T) {
	for _, x := range Radios() {
		for _, p := range []Parameter{x.Asleep, x.Awake, x.Tail, x.RoundTrip, x.Throughput} {
			if p.Value <= 0 || p.Unit == "" || p.Source == "" || strings.HasPrefix(p.Source, "estimate") {
				t.Errorf("%s: incomplete parameter %+v", x.Name, p)
			}
		}
	}
}

func TestFind(t *testing.T) {
	all, err := FindTransports([]string{"mqtt5", "http2"})
	if err != nil || len(all) != 4 {
		t.Errorf("%d transports, %v, want 4", len(all), err)
	}
	for _, c := range []struct {
		find func() error
		want string
	}{
		{func() error { _, err := FindTransports([]string{"coap"}); return err }, `unknown transport "coap"`},
		{func() error { _, err := FindTransports([]string{""}); return err }, `unknown transport ""`},
		{func() error { _, err := FindJobs([]string{"report", "reprot"}); return err }, `unknown job "reprot"`},
	} {
		if err := c.find(); err == nil || err.Error() != c.want {
			t.Errorf("error %v, want %s", err, c.want)
		}
	}
}

func TestJSON(t *testing.T) {
	var b bytes.Buffer
	if err := WriteJSON(&b, []*Result{{Job: "report", Guarantee: ExactlyOnce, Traffic: Traffic{Sent: 7}}}); err != nil {
		t.Fatal(err)
	}
	var got struct {
		Results []struct {
			Job       string
			Guarantee string
			Sent      int `json:"sent_bytes"`
		}
		Radios []Radio
	}
	if err := json.Unmarshal(b.Bytes(), &got); err != nil {
		t.Fatal(err)
	}
	if len(got.Results) != 1 || got.Results[0].Guarantee != "exactly once" || got.Results[0].Sent != 7 || len(got.Radios) != 3 {
		t.Errorf("got %+v, want 3 radios and one exactly-once result with 7 bytes sent", got)
	}
}
