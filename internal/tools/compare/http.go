package compare

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptrace"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
)

// httpService is the HTTP server of the comparison. It receives readings as POST requests, and delivers commands by
// polling, long polling or server-sent events. Each request for commands names the last command that the device has
// received, so a lost command is sent again.
type httpService struct {
	transport Transport
	base      string // URL without a path
	server    *http.Server
	ended     chan struct{}
	queue     commandQueue
}

func startHTTP(ln net.Listener, t Transport, secure *security, reading func([]byte)) *httpService {
	s := &httpService{transport: t, base: "http://" + ln.Addr().String(), ended: make(chan struct{})}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /"+fmt.Sprintf(readingsOf, "{name}"), func(w http.ResponseWriter, r *http.Request) {
		b, err := io.ReadAll(http.MaxBytesReader(w, r.Body, 1<<20))
		if err != nil {
			http.Error(w, "the reading is incomplete", http.StatusBadRequest)
			return
		}
		reading(b)
		w.WriteHeader(http.StatusNoContent)
	})
	mux.HandleFunc("GET /"+commands, s.serveCommands)
	s.server = &http.Server{
		Handler: mux, ReadHeaderTimeout: patience, Protocols: t.protocols(), ErrorLog: slog.NewLogLogger(slog.DiscardHandler, 0),
	}
	if secure != nil {
		s.base = "https://" + ln.Addr().String()
		s.server.TLSConfig = secure.server.Clone()
	}
	go func() {
		defer close(s.ended)
		if secure != nil {
			_ = s.server.ServeTLS(ln, "", "") // devices notice if it fails
			return
		}
		_ = s.server.Serve(ln) // as above
	}()
	return s
}

// protocols returns the version of HTTP that both sides use.
func (t Transport) protocols() *http.Protocols {
	var p http.Protocols
	p.SetHTTP1(t.web != request2)
	p.SetHTTP2(t.web == request2)
	p.SetUnencryptedHTTP2(t.web == request2)
	return &p
}

func (s *httpService) close() {
	_ = s.server.Close() // nothing is left to save
	<-s.ended
}

func (s *httpService) ready(ctx context.Context, n int) error {
	return s.queue.waiting.wait(ctx, "devices ask for commands", func(waiting int) bool { return waiting >= n })
}

func (s *httpService) send(_ context.Context, payload []byte) error {
	s.queue.add(payload)
	return nil
}

// commandQueue contains the commands for the devices.
type commandQueue struct {
	mu      sync.Mutex
	all     [][]byte
	changes gauge // number of commands, and of ended periods of keepAlive
	waiting gauge // number of requests that wait for a command
}

func (q *commandQueue) add(payload []byte) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.all = append(q.all, payload)
	q.changes.add(1)
}

// beat simulates the end of a keep-alive period, which wakes all waiting requests.
func (q *commandQueue) beat() { q.changes.add(1) }

// after returns all queued commands except the first n. If there are none and the parameter wait is true, it blocks
// until a command is added or a keep-alive period ends.
func (q *commandQueue) after(ctx context.Context, n int, wait bool) [][]byte {
	q.mu.Lock()
	defer q.mu.Unlock()
	if seen := q.changes.value(); wait && len(q.all) <= n {
		q.mu.Unlock()
		q.waiting.add(1)
		_ = q.changes.wait(ctx, "a command comes", func(changes int) bool { return changes > seen }) // or the device has left
		q.waiting.add(-1)
		q.mu.Lock()
	}
	return q.all[min(n, len(q.all)):]
}

// serveCommands responds with the commands that the device has not yet received, one per line.
func (s *httpService) serveCommands(w http.ResponseWriter, r *http.Request) {
	have := r.URL.Query().Get("after")
	if s.transport.web == events {
		have = r.Header.Get("Last-Event-ID")
	}
	n, err := strconv.Atoi(have)
	if err != nil || n < 0 {
		http.Error(w, "after must be the number of the last command", http.StatusBadRequest)
		return
	}
	if s.transport.web == events {
		s.streamCommands(w, r, n)
		return
	}
	all := s.queue.after(r.Context(), n, s.transport.web == longPoll)
	abortIfGone(r)
	if len(all) == 0 {
		w.WriteHeader(http.StatusNoContent)
		return
	}
	w.Header().Set("Content-Type", "application/x-ndjson")
	_, _ = w.Write(append(bytes.Join(all, []byte("\n")), '\n')) // the device asks again if this fails
}

// streamCommands sends the commands after the first n as server-sent events. If a keep-alive period passes without a
// command, it sends an empty comment.
func (s *httpService) streamCommands(w http.ResponseWriter, r *http.Request, n int) {
	w.Header().Set("Content-Type", "text/event-stream")
	flusher := http.NewResponseController(w)
	if flusher.Flush() != nil {
		return
	}
	for {
		all := s.queue.after(r.Context(), n, true)
		abortIfGone(r)
		var b bytes.Buffer
		for _, c := range all {
			n++
			fmt.Fprintf(&b, "id:%d\ndata:%s\n\n", n, c)
		}
		if len(all) == 0 {
			b.WriteString(":\n\n")
		}
		if _, err := w.Write(b.Bytes()); err != nil || flusher.Flush() != nil {
			return
		}
	}
}

// abortIfGone aborts the HTTP handler if the device has closed its connection. If the handler returned normally,
// net/http would still send the end of the response, which would unfairly inflate the traffic measured for HTTP.
func abortIfGone(r *http.Request) {
	if r.Context().Err() != nil {
		panic(http.ErrAbortHandler)
	}
}

// httpDevice is a device with Go's HTTP client. It sends no headers that it does not need.
type httpDevice struct {
	service *httpService
	link    *link
	url     string // of its readings
	client  *http.Client
	stop    func() // ends listen; nil if it wants no commands
}

func (s *httpService) newDevice(name string, l *link) *httpDevice {
	return &httpDevice{
		service: s, link: l, url: s.base + "/" + fmt.Sprintf(readingsOf, name),
		client: &http.Client{Transport: &http.Transport{
			DialContext: l.dial, TLSClientConfig: l.tls, Protocols: s.transport.protocols(),
			DisableKeepAlives: s.transport.web == requestNew, DisableCompression: true,
		}},
	}
}

func (s *httpService) connect(ctx context.Context, name string, l *link, command func([]byte)) (device, error) {
	d := s.newDevice(name, l)
	if command == nil {
		return d, nil
	}
	before := s.queue.waiting.value()
	d.stop = background.Start(ctx, func(ctx context.Context) { d.listen(ctx, command) })
	if err := s.ready(ctx, before+1); err != nil {
		d.close(ctx)
		return nil, err
	}
	return d, nil
}

// listen calls the callback for each command received, until ctx is cancelled. A nil payload marks the end of a
// keep-alive period.
func (d *httpDevice) listen(ctx context.Context, command func([]byte)) {
	for have := 0; ctx.Err() == nil; {
		if err := d.receive(ctx, &have, command); err != nil {
			_ = clock.Sleep(ctx, retryAfter) // the next step notices the end of the context
		}
	}
}

// receive makes one request for new commands, and passes each command to the callback. The parameter have points to the
// count of commands received so far, and receive keeps that count up to date.
func (d *httpDevice) receive(ctx context.Context, have *int, command func([]byte)) error {
	streams := d.service.transport.web == events
	url := d.service.base + "/" + commands
	if !streams {
		url += "?after=" + strconv.Itoa(*have)
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return fmt.Errorf("ask for commands: %w", err)
	}
	if streams {
		r.Header.Set("Last-Event-ID", strconv.Itoa(*have))
	}
	a, err := d.do(r)
	if err != nil {
		return err
	}
	defer a.Body.Close()
	if a.StatusCode == http.StatusNoContent {
		command(nil)
		return nil
	}
	lines := bufio.NewScanner(a.Body)
	for lines.Scan() {
		line := lines.Text()
		if streams {
			if line == ":" {
				command(nil)
			}
			data, isData := strings.CutPrefix(line, "data:")
			if !isData {
				continue
			}
			line = data
		}
		*have++
		command([]byte(line))
	}
	if err := lines.Err(); err != nil {
		return fmt.Errorf("read commands: %w", err)
	}
	return nil
}

// do sends a request and returns the response. A status other than 2xx is an error.
func (d *httpDevice) do(r *http.Request) (*http.Response, error) {
	r.Header["User-Agent"] = nil // net/http sends its own otherwise
	a, err := d.client.Do(r)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", r.Method, err)
	}
	if a.StatusCode/100 != 2 {
		_ = a.Body.Close()
		return nil, fmt.Errorf("%s: HTTP %s", r.Method, a.Status)
	}
	return a, nil
}

// report posts a reading to the server, and retries until the server confirms it. As with MQTT's QoS 1, a retry may
// deliver the reading twice.
func (d *httpDevice) report(ctx context.Context, payload []byte) error {
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { d.link.sending() }})
	for {
		r, err := http.NewRequestWithContext(ctx, http.MethodPost, d.url, bytes.NewReader(payload))
		if err != nil {
			return fmt.Errorf("report a reading: %w", err)
		}
		a, err := d.do(r)
		if err == nil {
			defer d.answered(ctx)
			return a.Body.Close()
		}
		if clock.Sleep(ctx, retryAfter) != nil {
			return fmt.Errorf("report a reading: %w", errors.Join(ctx.Err(), err))
		}
	}
}

// reconnected returns at once. An HTTP device has no reconnection to wait for, because its next request opens a new
// connection.
func (d *httpDevice) reconnected(context.Context) error { return nil }

// answered is called after each HTTP response. If the transport uses a new connection for each request, answered closes
// the connection and waits until it is gone. The closing packets are then counted with this request, before the
// simulated radio goes to sleep.
func (d *httpDevice) answered(ctx context.Context) {
	if d.service.transport.web == requestNew {
		d.hangUp(ctx)
	}
}

func (d *httpDevice) close(ctx context.Context) {
	d.link.leave()
	if d.stop != nil {
		d.stop()
	}
	d.hangUp(ctx)
}

// hangUp closes the device's connections and waits until they have ended. It has to retry: net/http closes only idle
// connections, and a connection becomes idle a little after its last response.
func (d *httpDevice) hangUp(ctx context.Context) {
	for {
		d.client.CloseIdleConnections()
		if !d.link.connected() || clock.Sleep(ctx, rest) != nil {
			return
		}
	}
}

// idle simulates a device that only waits for commands for the duration d, by polling or with a long-lived request.
func (s *httpService) idle(ctx context.Context, l *link, d time.Duration) error {
	if s.transport.web == longPoll || s.transport.web == events {
		return s.idleWaiting(ctx, l, d)
	}
	device := s.newDevice("idle", l)
	defer device.close(ctx)
	for have := 0; d > 0; d -= pollEvery {
		l.pause(ctx, pollEvery)
		if err := device.receive(ctx, &have, func([]byte) {}); err != nil {
			return fmt.Errorf("idle device: %w", err)
		}
		device.answered(ctx)
	}
	return nil
}

func (s *httpService) idleWaiting(ctx context.Context, l *link, d time.Duration) error {
	beats := make(chan struct{}, 1)
	device, err := s.connect(ctx, "idle", l, func([]byte) { beats <- struct{}{} })
	if err != nil {
		return fmt.Errorf("idle device: %w", err)
	}
	defer device.close(ctx)
	for ; d > 0; d -= keepAlive {
		l.pause(ctx, keepAlive)
		s.queue.beat()
		select {
		case <-beats:
		case <-ctx.Done():
			return fmt.Errorf("idle device: %w", ctx.Err())
		}
		if err := s.ready(ctx, 1); err != nil {
			return fmt.Errorf("idle device: %w", err)
		}
	}
	return nil
}
