package serve

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/internal/dial/raw"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/port"
)

// benchBroker is a broker whose clients log in at a service.
type benchBroker struct {
	b            *testing.B
	dir, address string
	stop         func()
}

func newBenchBroker(b *testing.B, settings string) *benchBroker {
	address, err := port.Free()
	must(err)
	x := &benchBroker{b: b, dir: b.TempDir(), address: address}
	settings += "\nauthentication: {methods: [http]}\nidentity: {enabled: true}"
	must(os.WriteFile(filepath.Join(x.dir, "myelin.yaml"), []byte(settings), 0o600))
	must(os.WriteFile(filepath.Join(x.dir, "secret"), []byte("s3cret"), 0o600))
	x.start()
	b.Cleanup(func() { x.stop() })
	return x
}

func (x *benchBroker) start() {
	x.stop = background.Start(context.Background(), func(ctx context.Context) {
		must(run(ctx, io.Discard, nil, "--config", filepath.Join(x.dir, "myelin.yaml"), "--data", filepath.Join(x.dir, "data"),
			"--listen", "tcp://"+x.address, "--http-listen", "off"))
	})
	for ; ; time.Sleep(10 * time.Millisecond) {
		if c, err := net.Dial("tcp", x.address); err == nil {
			must(c.Close())
			return
		}
	}
}

func (x *benchBroker) connect(user, clientID string) *raw.Conn {
	server, err := dial.Parse("tcp://" + x.address)
	must(err)
	v := &raw.Client{Server: server, ConnectTimeout: time.Minute, Timeout: time.Minute, MaxQoS: 2, MaxPacket: 1 << 20}
	c, err := v.Open(x.b.Context(), packet.V5)
	must(err)
	must(c.Handshake(x.b.Context(), emqxLogin(user, clientID)))
	return c
}

// BenchmarkAllowedDelivery measures bursts of QoS 0 messages on one topic, which a role or a cached answer allows.
func BenchmarkAllowedDelivery(b *testing.B) {
	roles := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"allow": true, "roles": ["own"]}`)
	}))
	defer roles.Close()
	for _, burst := range []int{1, 500} {
		b.Run(fmt.Sprint("burst=", burst), func(b *testing.B) {
			byRole := newBenchBroker(b, "auth_http: {url: '"+roles.URL+"'}").deliveries(burst)
			byService := newBenchBroker(b, new(emqxService).start(b)).deliveries(burst)
			var role, service []float64
			for b.Loop() { // by turns, so that other work on the machine disturbs both alike
				role = append(role, byRole())
				service = append(service, byService())
			}
			slices.Sort(role)
			slices.Sort(service)
			b.ReportMetric(role[b.N/2], "role-ns/msg")
			b.ReportMetric(service[b.N/2], "service-ns/msg")
		})
	}
}

// deliveries returns a function that delivers a burst of messages, and returns the nanoseconds for each.
func (x *benchBroker) deliveries(burst int) func() float64 {
	ctx := x.b.Context()
	from := x.connect("ada", "from")
	to := x.connect("ada", "to")
	x.b.Cleanup(from.Abort)
	x.b.Cleanup(to.Abort)
	role := values{"file": `{"role": "own", "rules": [{"allow": "both", "topics": ["%u/#"]}]}`}
	must(api.Local(filepath.Join(x.dir, "data")).Call(ctx, operation("access-import"), role, new(values)))
	_, err := to.Subscribe(ctx, 0, "ada/temperature")
	must(err)
	message, err := from.Encode(&packet.Message{Topic: "ada/temperature", Payload: make([]byte, 100)}, packet.PublishOpts{})
	must(err)
	messages := bytes.Repeat(message, burst)
	return func() float64 {
		start := time.Now()
		must(from.Write(ctx, messages))
		for range burst {
			_, err := to.NextPacket(ctx)
			must(err)
		}
		return float64(time.Since(start)) / float64(burst)
	}
}
