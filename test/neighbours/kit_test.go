package neighbours

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/base/uplink"
	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/internal/forward/bridge"
	"github.com/myelin-mqtt/myelin/test/inprocess"
	"github.com/myelin-mqtt/myelin/test/simulated"
)

var (
	quiet      = slog.New(slog.DiscardHandler)
	webServers sync.Map // a *Front for each address
	lastHost   atomic.Int32
)

// TestMain leads all HTTP requests to the servers of serveHTTP.
func TestMain(m *testing.M) {
	http.DefaultTransport = &http.Transport{DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
		f, _ := webServers.Load(address)
		return f.(*Front).Dial(ctx, network, address)
	}}
	m.Run()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// world is one cell of the table: a server behind a Front, and what has reached that server.
type world struct {
	*Front
	t *testing.T

	mu      sync.Mutex
	arrived map[string]int
}

func inWorld(t *testing.T, n Neighbour, test func(*world)) {
	inprocess.Bubble(t, func(t *testing.T) {
		w := &world{Front: &Front{Neighbour: n}, t: t, arrived: map[string]int{}}
		t.Cleanup(func() {
			w.Cut(time.Hour)
			time.Sleep(time.Hour) // for the line to empty
		})
		test(w)
	})
}

const (
	marker     = "reading"
	readings   = 60
	largeBytes = 400_000 // 160 seconds on the narrow line
)

var readingName = regexp.MustCompile(marker + `\d+`)

// record notes the readings that the server has taken.
func (w *world) record(text []byte) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, name := range readingName.FindAll(text, -1) {
		w.arrived[string(name)]++
	}
}

// deliver calls send for three bursts of readings, of which one is large. All of them must arrive, without a flood of
// attempts.
func (w *world) deliver(send func(name, padding string)) {
	for i := range readings {
		if i%20 == 0 {
			time.Sleep(20 * time.Second)
			w.Disturb()
		}
		padding := ""
		if i == 25 {
			padding = strings.Repeat("x", largeBytes)
		}
		send(fmt.Sprint(marker, i), padding)
		time.Sleep(20 * time.Millisecond) // so that a burst is not one batch
	}
	time.Sleep(20 * time.Minute)
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.arrived) != readings {
		w.t.Errorf("%d of %d readings have arrived", len(w.arrived), readings)
	}
	w.expectRefusals(12 * readings)
}

func (w *world) expectRefusals(most int) {
	w.t.Logf("%d attempts were refused", w.Refused())
	if w.Refused() > most {
		w.t.Errorf("want at most %d", most)
	}
}

// serveHTTP starts a web server that records the requests, and returns its URL.
func (w *world) serveHTTP(answer func() string) string {
	return w.serveHandler(w.Limited(func(out http.ResponseWriter, r *http.Request) {
		if body, err := io.ReadAll(r.Body); err == nil {
			w.record(body)
			io.WriteString(out, answer())
		}
	}))
}

// serveHandler starts a web server behind the front, and returns its URL.
func (w *world) serveHandler(handler http.HandlerFunc) string {
	pipes := simulated.Listen()
	w.Server = pipes.Dial
	server := &http.Server{Handler: handler}
	go server.Serve(pipes)
	w.t.Cleanup(func() { server.Close() })
	address := fmt.Sprintf("server%d.test:80", lastHost.Add(1))
	webServers.Store(address, w.Front)
	return "http://" + address
}

func noText() string { return "" }

// serveMQTT starts a broker behind the front, which records the messages to t/#.
func (w *world) serveMQTT() inprocess.Node {
	n := w.newBroker(broker.Options{})
	w.Server = n.Pipes.Dial
	w.Marker = marker
	w.recordMessages(n)
	return n
}

func (w *world) newBroker(o broker.Options) inprocess.Node {
	o.MaxReconnects = -1
	o.SysInterval = -1
	n, _ := inprocess.Piped(w.t, o)
	return n
}

func (w *world) recordMessages(n inprocess.Node) {
	_, err := n.Subscribe("t/#", broker.SubscribeOptions{}, func(m *broker.Message) { w.record(m.Payload) })
	must(w.t, err)
}

func connect(t *testing.T, dial uplink.DialFunc, o client.Options) *client.Client {
	t.Helper()
	o.Dial = dial
	o.Log = quiet
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	c, err := client.Dial(ctx, "tcp://server.test", o)
	must(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}

func startForwards(t *testing.T, b *broker.Broker, specs ...forward.Spec) *forward.Set {
	set := forward.NewSet(t.Context(), forward.Options{Broker: b, Logger: quiet})
	t.Cleanup(set.Close)
	must(t, set.Apply(specs))
	return set
}

// newBridge returns a two-way bridge for t/#, with the default settings.
func newBridge(b *broker.Broker, version string, to *Front) *bridge.Link {
	s := bridge.Settings{
		Name: "up", URLs: []string{"tcp://server.test"}, Version: version, KeepAlive: 30 * time.Second, Retain: true, LoopMarks: true,
		Both: []bridge.Rule{{Local: "t/#", Remote: "t/#"}},
	}
	none := func() ([]byte, *tls.Config, error) { return nil, nil, nil }
	return bridge.New(s, bridge.Environment{Broker: b, MaxPacket: 1 << 20, Host: "here", Credentials: none, Dial: to.Dial})
}
