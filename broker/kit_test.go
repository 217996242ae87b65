package broker

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"io"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/wait"
)

func TestMain(m *testing.M) {
	defer runtime.KeepAlive(make([]byte, 32<<20)) // with a larger heap, the garbage is collected less often
	if os.Getenv(childEnv) != "" {
		os.Exit(m.Run())
	}
	// Most tests wait more than they compute. The flag -parallel replaces this number.
	if err := flag.Set("test.parallel", strconv.Itoa(4*runtime.GOMAXPROCS(0))); err != nil {
		panic(err)
	}
	// Each case of a model starts a broker. The flag -rapid.checks replaces this number.
	if err := flag.Set("rapid.checks", strconv.Itoa(max(20, need.Sample(100)))); err != nil {
		panic(err)
	}
	goleak.VerifyTestMain(m)
}

// childEnv is set in a process that inOwnProcess has started.
const childEnv = "MYELIN_TEST_APART"

// inOwnProcess runs a test in its own process. It returns false in the process that has started it. It is
// for tests with a failing disk, whose goroutines cannot be ended.
func inOwnProcess(t *testing.T) bool {
	if os.Getenv(childEnv) != "" {
		return true
	}
	var pattern []string
	for _, name := range strings.Split(t.Name(), "/") {
		pattern = append(pattern, "^"+regexp.QuoteMeta(name)+"$")
	}
	c := exec.Command(os.Args[0], "-test.run="+strings.Join(pattern, "/"), "-test.v", "-test.timeout=5m")
	c.Env = append(os.Environ(), childEnv+"=1")
	out, err := c.CombinedOutput()
	if err != nil || !bytes.Contains(out, []byte("--- PASS")) {
		t.Errorf("%v\n%s", err, out)
	}
	return false
}

// each runs a test with every connection layer, side by side. It returns before they have ended.
func each(t *testing.T, f func(t *testing.T, io string)) {
	for _, io := range []string{"reactor", "goroutine"} {
		t.Run(io, func(t *testing.T) {
			t.Parallel()
			f(t, io)
		})
	}
}

// logs collects the broker's log.
type logs struct {
	mu sync.Mutex
	b  strings.Builder
}

func (l *logs) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *logs) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

// await waits for a text. The broker may change a counter or a state before it logs that.
func (l *logs) await(t testing.TB, text string) {
	t.Helper()
	wait.Until(t, "a log line with "+text, func() bool { return strings.Contains(l.String(), text) })
}

// running is a broker under test.
type running struct {
	*Broker
	t    testing.TB
	addr string
	logs *logs
	stop func() // ends Serve and waits for it
}

// start serves a broker on a free port until the test ends.
func start(t testing.TB, o Options) *running {
	t.Helper()
	r, err := tryStart(t, o)
	if err != nil {
		t.Fatalf("new: %v", err)
	}
	return r
}

// tryStart is start for a broker whose start may fail.
func tryStart(t testing.TB, o Options) (*running, error) {
	t.Helper()
	return tryStartOn(t, o, Listener{URL: "tcp://127.0.0.1:0"})
}

func tryStartOn(t testing.TB, o Options, l Listener) (*running, error) {
	t.Helper()
	r := &running{t: t, logs: new(logs)}
	o.NoListeners = true
	if o.Logger == nil {
		o.Logger = slog.New(slog.NewTextHandler(r.logs, nil))
	}
	b, err := New(o)
	if err != nil {
		return nil, err
	}
	r.Broker = b
	b.load.IgnoreLag = true
	url, err := b.Listen(l)
	if err != nil {
		t.Fatalf("listen: %v", err)
	}
	r.addr = strings.TrimPrefix(url, "tcp://")
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- b.Serve(ctx) }()
	r.stop = sync.OnceFunc(func() {
		cancel()
		select {
		case err := <-done:
			if err != nil && err != ErrClosed { // a test may call Close before Serve has begun
				t.Errorf("serve: %v", err)
			}
		case <-time.After(2 * wait.Patience):
			t.Error("serve did not return")
		}
	})
	t.Cleanup(r.stop)
	return r, nil
}

// peer is a client that sends and receives packets.
type peer struct {
	t   testing.TB
	c   net.Conn
	v   packet.Version
	buf []byte
}

func (r *running) dial(v packet.Version) *peer {
	r.t.Helper()
	c, err := net.Dial("tcp", r.addr)
	if err != nil {
		r.t.Fatalf("dial: %v", err)
	}
	r.t.Cleanup(func() { c.Close() })
	return &peer{t: r.t, c: c, v: v}
}

// connect connects and expects success.
func (r *running) connect(c packet.Connect) (*peer, *packet.Connack) {
	r.t.Helper()
	if c.Version == 0 {
		c.Version = packet.V5
	}
	p := r.dial(c.Version)
	p.send(&c)
	a := expect[*packet.Connack](p)
	if a.Code != packet.Success {
		r.t.Fatalf("CONNACK: %v", a.Code)
	}
	return p, a
}

// client connects with version 5 and a clean session.
func (r *running) client(id string) *peer {
	r.t.Helper()
	p, _ := r.connect(packet.Connect{ClientID: id, CleanStart: true, RequestProblemInfo: true})
	return p
}

func (p *peer) raw(b []byte) {
	p.t.Helper()
	if _, err := p.c.Write(b); err != nil {
		p.t.Fatalf("write: %v", err)
	}
}

func (p *peer) send(all ...packet.Packet) {
	p.t.Helper()
	var b []byte
	for _, x := range all {
		b = x.Append(b, p.v)
	}
	p.raw(b)
}

// errClosed is returned by read when the broker has closed the connection.
var errClosed = errors.New("closed")

// chunks holds the buffers for reading. A new one for each packet would take a tenth of the time of all tests.
var chunks = sync.Pool{New: func() any { return new([64 << 10]byte) }}

// read returns the next packet.
func (p *peer) read() (packet.Packet, error) {
	for {
		x, n, err := packet.Parse(p.buf, 0, p.v)
		if err != nil {
			return nil, err
		}
		if n > 0 {
			p.buf = p.buf[n:]
			return x, nil
		}
		chunk := chunks.Get().(*[64 << 10]byte)
		p.c.SetReadDeadline(time.Now().Add(wait.Patience))
		k, err := p.c.Read(chunk[:])
		if len(p.buf)+k > cap(p.buf) {
			p.buf = slices.Grow(p.buf, len(p.buf)+k) // append would copy a large packet many times
		}
		p.buf = append(p.buf, chunk[:k]...)
		chunks.Put(chunk)
		if k == 0 && err != nil {
			if errors.Is(err, io.EOF) || strings.Contains(err.Error(), "reset") {
				return nil, errClosed
			}
			return nil, err
		}
	}
}

func (p *peer) next() packet.Packet {
	p.t.Helper()
	x, err := p.read()
	if err != nil {
		p.t.Fatalf("read: %v", err)
	}
	return x
}

// expect reads a packet of type T.
func expect[T packet.Packet](p *peer) T {
	p.t.Helper()
	x := p.next()
	y, ok := x.(T)
	if !ok {
		p.t.Fatalf("got %v, want %T", x, *new(T))
	}
	return y
}

// closed expects the end of the connection.
func (p *peer) closed() {
	p.t.Helper()
	if x, err := p.read(); err != errClosed {
		p.t.Fatalf("got %v, %v; want the connection closed", x, err)
	}
}

// quiet expects no packet except the answer to a ping.
func (p *peer) quiet() {
	p.t.Helper()
	p.send(&packet.Pingreq{})
	expect[*packet.Pingresp](p)
}

// subscribe subscribes to one filter and expects success.
func (p *peer) subscribe(filter string, o packet.SubOptions) {
	p.t.Helper()
	p.send(&packet.Subscribe{ID: 1, Filters: []packet.Subscription{{Filter: filter, Options: o}}})
	if a := expect[*packet.Suback](p); a.Codes[0].Failed() {
		p.t.Fatalf("SUBACK for %q: %v", filter, a.Codes[0])
	}
}

// message returns a PUBLISH. id is 0 for QoS 0.
func message(topic, payload string, q packet.QoS, id uint16) *packet.Publish {
	m := packet.Message{Topic: topic, Payload: []byte(payload), QoS: q}
	return pub(m, id)
}

func pub(m packet.Message, id uint16) *packet.Publish {
	p, err := packet.NewPublish(&m, 0)
	if err != nil {
		panic(err)
	}
	b := packet.AppendPublish(nil, p, packet.V5, packet.PublishOpts{QoS: m.QoS, Retain: m.Retain, ID: id, Expiry: m.Expiry})
	x, _, err := packet.Parse(b, 0, packet.V5)
	if err != nil {
		panic(err)
	}
	return x.(*packet.Publish)
}

// waitUntilLoopIdle waits until the loop of a client has nothing more to do for it, so that a test can play the loop.
func (r *running) waitUntilLoopIdle(p *peer) {
	p.t.Helper()
	wait.Until(p.t, "quiet", r.quiet)
	pings := func() uint64 { return r.Stats().TypesIn[packet.PINGREQ] } // counted at the end of a turn
	before := pings()
	p.quiet() // behind everything else on the loop
	wait.Until(p.t, "its own goroutine is through", func() bool { return pings() > before })
	var own *conn
	r.registry.eachConnected(func(c *conn) {
		if c.io.RemoteAddr() == p.c.LocalAddr().String() {
			own = c
		}
	})
	// The client can have the answer before the writer has returned from its system call.
	wait.Until(p.t, "the end of the last write", func() bool { return own.io.Queued() == 0 })
}

// quiet reports whether no connection has a pending signal. Loops wake each other, so an answered ping does not prove
// that they are idle.
func (r *running) quiet() bool {
	var all []*session
	for i := range r.registry.shards {
		sh := &r.registry.shards[i]
		sh.mu.Lock()
		for x := range sh.sessions.All() {
			if x.owner == nil {
				continue
			}
			if x.owner.signals.Load() != 0 || len(sh.waiting) > 0 {
				sh.mu.Unlock()
				return false
			}
			all = append(all, x)
		}
		sh.mu.Unlock()
	}
	for _, x := range all {
		x.mu.Lock()
		word := x.liveState != nil && (x.storeReady.Load() || x.hasResults.Load())
		x.mu.Unlock()
		if word {
			return false
		}
	}
	return true
}
