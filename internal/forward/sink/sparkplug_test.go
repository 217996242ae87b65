package sink

import (
	"encoding/binary"
	"fmt"
	"log/slog"
	"math"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/test/inprocess"
)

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

const (
	birthTopic, dataTopic = "spBv1.0/g/NBIRTH/n", "spBv1.0/g/NDATA/n"
	// epoch is a time from a clock that is set, in milliseconds.
	epoch = 1_700_000_000_000
)

// plant is a broker with a sink that posts the metrics of Sparkplug, and an edge node.
type plant struct {
	*site
	queue *forward.Queue
	node  *client.Client // the broker keeps only the births of clients
	stop  func()
}

func startPlant(t *testing.T, o broker.Options, url string) *plant {
	n, stop := inprocess.Piped(t, o)
	set := forward.NewSet(t.Context(), forward.Options{Broker: n.Broker, Logger: slog.New(slog.DiscardHandler)})
	t.Cleanup(set.Close)
	p := &plant{site: &site{t: t, broker: n.Broker, set: set}, stop: func() { set.Close(); stop() }}
	p.apply(fmt.Sprintf("- {name: s, topics: ['spBv1.0/#'], http: {url: '%s', json: {at: time.UnixMilli() - %d, v: payload}}}", url, epoch))
	var err error
	p.queue, err = set.Queue("s")
	must(t, err)
	p.node, err = client.Dial(t.Context(), "mqtt://127.0.0.1", client.Options{NoReconnect: true, Dial: n.Pipes.Dial})
	must(t, err)
	t.Cleanup(func() { p.node.Close() })
	return p
}

func (p *plant) send(topic string, millis uint64, all ...[]byte) {
	_, err := p.node.Publish(p.t.Context(), &client.Message{Topic: topic, Payload: []byte(metrics(epoch+millis, all...)), QoS: 1})
	must(p.t, err)
}

func (p *plant) pause(paused bool) { must(p.t, p.set.Pause(p.t.Context(), "s", paused)) }

// posts returns the requests for pairs of a time and metrics.
func posts(pairs ...any) (all []string) {
	for i := 0; i < len(pairs); i += 2 {
		all = append(all, fmt.Sprintf(`/ application/json {"at":%d,"v":%s}`, pairs[i], pairs[i+1]))
	}
	return all
}

func TestSparkplugAliasesOutlastARestart(t *testing.T) {
	t.Parallel()
	var away atomic.Bool
	web := serve(t, func(w http.ResponseWriter, _ *http.Request, _ string) bool {
		if !away.Load() {
			return false
		}
		w.Header().Set("Retry-After", "1") // the sink then looks at later messages at once
		w.WriteHeader(http.StatusServiceUnavailable)
		return true
	})
	o := broker.Options{Sparkplug: true, DataDir: t.TempDir()}
	p := startPlant(t, o, web.URL)
	p.send(birthTopic, 1000, metric("Old", 1, 0, 1))
	p.drained()
	away.Store(true)
	p.send(dataTopic, 2000, metric("", 1, epoch+1600, 3), metric("", 1, epoch+1500, 2))
	p.send(birthTopic, 3000, metric("New", 1, 0, 4))
	p.send(dataTopic, 4000, metric("", 1, 0, 5))
	p.until(func(forward.Status) bool { return len(p.queue.Memos("#")) == 2 })
	p.pause(true)
	p.stop()

	web = serve(t, nil) // the first server may still get a request that the pause has cancelled
	p = startPlant(t, o, web.URL)
	p.send(birthTopic, 5000, metric("New", 1, 0, 6))
	p.pause(false)
	if got := p.drained(); got.Rejected != 0 || len(p.queue.Memos("#")) != 2 {
		t.Errorf("the sink has %d memos: %+v", len(p.queue.Memos("#")), got)
	}
	web.expect(t, posts(1500, `{"Old":2}`, 1600, `{"Old":3}`,
		3000, `{"New":4}`, 4000, `{"New":5}`, 5000, `{"New":6}`)...)
	p.apply("[]")
	must(t, p.set.Delete("s"))
	if left := p.queue.Memos("#"); len(left) > 0 {
		t.Errorf("a deleted sink leaves %v", left)
	}
}

func TestAMessageWithoutABirthIsSetAside(t *testing.T) {
	t.Parallel()
	web := serve(t, nil)
	p := startPlant(t, broker.Options{}, web.URL)
	p.send(dataTopic, 1000, metric("", 1, 0, 1))
	p.send(birthTopic, 2000, metric("New", 1, 0, 2))
	if got := p.drained(); got.Rejected != 1 || !strings.Contains(got.Hint, "sparkplug: true") || len(p.queue.Memos("#")) > 0 {
		t.Errorf("got %+v, want 1 rejected, a hint to set sparkplug: true, and no memos", got)
	}
	_, err := p.queue.Retry(t.Context())
	must(t, err)
	p.drained()
	web.expect(t, posts(2000, `{"New":2}`, 1000, `{"New":1}`)...)
}

func TestMemosOfBirthsAreBounded(t *testing.T) {
	t.Parallel()
	p := startPlant(t, broker.Options{Sparkplug: true}, serve(t, nil).URL)
	for i := range maxMemos + 2 {
		p.send(birthTopic, 1000, metric(fmt.Sprint("m", i), 1, 0, 1))
	}
	p.drained()
	if n := len(p.queue.Memos("#")); n == 0 || n > maxMemos {
		t.Errorf("the sink has %d memos", n)
	}
	p.pause(true)
	must(t, p.broker.ClearRetained(t.Context(), []string{"$sparkplug/certificates/" + birthTopic}))
	p.pause(false)
	p.until(func(forward.Status) bool { return len(p.queue.Memos("#")) == 0 })
}

func TestABirthWithoutRoomForItsMemoEndsTheEarlierOnes(t *testing.T) {
	t.Parallel()
	o := broker.Options{Sparkplug: true}
	o.Retain.MaxMessages = 2
	p := startPlant(t, o, serve(t, nil).URL)
	for i, want := range []int{1, 0} {
		p.send(birthTopic, 1000, metric(fmt.Sprint("m", i), 1, 0, 1))
		p.drained()
		if n := len(p.queue.Memos("#")); n != want {
			t.Errorf("after birth %d the sink has %d memos, want %d", i, n, want)
		}
	}
}

func TestABirthThatTheQueueHasDroppedStillCounts(t *testing.T) {
	t.Parallel()
	p := startPlant(t, broker.Options{Sparkplug: true}, serve(t, nil).URL)
	p.pause(true)
	p.send(birthTopic, 2000, metric("New", 1, 0, 2))

	s := one(t, "topics: ['spBv1.0/#'], prometheus: {}")
	s.births.begin(t.Context(), p.queue)
	before := message(birthTopic, metrics(epoch+1000, metric("Old", 1, 0, 1)))
	after := message(dataTopic, metrics(epoch+3000, metric("", 1, 0, 3)))
	before.Time, after.Time = time.Now().Add(-time.Minute), time.Now().Add(time.Minute)
	s.resolveAliases(before)
	s.resolveAliases(after)
	if got := string(after.Payload); !strings.Contains(got, `{"New":3}`) {
		t.Errorf("got %s, want the name of the later birth", got)
	}
}

func TestDataBetweenADroppedBirthAndALaterOneIsNotMisread(t *testing.T) {
	t.Parallel()
	for later, wantNamed := range map[string]bool{"New": false, "Old": true} {
		web := serve(t, nil)
		o := broker.Options{Sparkplug: true}
		o.Queue.TotalMessages = 2
		p := startPlant(t, o, web.URL)
		p.send(birthTopic, 1000, metric("Old", 1, 0, 1))
		p.drained()
		p.pause(true)
		p.send(birthTopic, 2000, metric(later, 1, 0, 2))
		p.send(dataTopic, 3000, metric("", 1, 0, 3))
		p.send(birthTopic, 4000, metric(later, 1, 0, 4))
		p.until(func(s forward.Status) bool { return !s.DroppedAt.IsZero() })
		p.pause(false)
		got := p.drained()
		if named := got.Rejected == 0; named != wantNamed {
			t.Errorf("with the later name %s: %+v", later, got)
		}
	}
}

func TestSamplesFromAnUnsetClockAllStay(t *testing.T) {
	t.Parallel()
	payload := metrics(2000, metric("t", 0, 1000, 1), metric("t", 0, 2000, 2))
	got, err := one(t, "topics: ['spBv1.0/#'], "+influxKeys).describe(message(dataTopic, payload))
	must(t, err)
	if !strings.Contains(got, " t=1 1767225600000070049\n") || !strings.Contains(got, " t=2 1767225600000070050\n# uses") {
		t.Errorf("got %s, want two consecutive points at the time of arrival, and a remark about that", got)
	}
	p := startPlant(t, broker.Options{}, serve(t, nil).URL)
	p.publish(dataTopic, payload)
	if n := p.drained().UnsetClocks; n != 2 {
		t.Errorf("%d are counted", n)
	}
}
