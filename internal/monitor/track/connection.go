package track

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/dial/raw"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/packet"
)

// The first run of a probe connects, and later runs reuse the connection. A goroutine receives the messages meanwhile.

// RetainedQuiet is how long no message must arrive before a probe assumes that it has all retained messages.
const RetainedQuiet = 500 * time.Millisecond

// connection is the lasting connection of a probe.
type connection struct {
	mu      sync.Mutex // guards the fields below
	running bool       // connected; otherwise ended is the reason
	ended   error
	filter  string
	refused error // why the last undecryptable message was ignored
	stop    context.CancelFunc
	wg      sync.WaitGroup
	came    chan struct{} // signals a received message
}

// Subscription tells KeepListening what to subscribe to, and what to do with the messages.
type Subscription struct {
	Filter      string // see CheckFilter
	OneDevice   string // if set, the name of the device on every topic
	RetainFlags bool   // see probe.Run.OpenListener
	Asks        bool   // see probe.Run.AskForStates

	// Begin is called before the first message of a connection. It must call Table.Begin.
	Begin func(*raw.Conn)
	// Hear processes a message from a device. The table is locked.
	Hear func(name string, at time.Time, m *packet.Publish)
}

// KeepListening connects if the probe has no connection, and reports whether it made a new connection. It returns an
// error if the connection has broken since the last run.
func (t *Table[E, P]) KeepListening(ctx context.Context, r *probe.Run, s Subscription) (fresh bool, err error) {
	if err := t.TakeConnectionError(); err != nil {
		r.Enter(probe.Response)
		return false, err
	}
	t.conn.mu.Lock()
	running := t.conn.running
	t.conn.mu.Unlock()
	if !running {
		if err := t.listen(ctx, r, s); err != nil {
			return false, err
		}
	}
	r.Enter(probe.Response)
	return !running, nil
}

// TakeConnectionError returns an error if the connection has broken since the last run.
func (t *Table[E, P]) TakeConnectionError() error {
	e := &t.conn
	e.mu.Lock()
	defer e.mu.Unlock()
	ended := e.ended
	e.ended = nil
	if ended == nil {
		return nil
	}
	return fmt.Errorf("since the last run: %w", ended)
}

// TakeDecryptError returns a failure if a message that arrived since the last run could not be decrypted.
func (t *Table[E, P]) TakeDecryptError() error {
	e := &t.conn
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.refused == nil {
		return nil
	}
	defer func() { e.refused = nil }()
	return probe.Undecryptable(e.refused)
}

// listen connects and starts to record messages.
func (t *Table[E, P]) listen(ctx context.Context, r *probe.Run, s Subscription) error {
	mqtt, suffix := cutSuffix(s.Filter)
	c, err := r.OpenListener(ctx, mqtt, s.RetainFlags)
	if err == nil && s.Asks {
		err = r.AskForStates(ctx, c)
	}
	if err != nil {
		return err
	}
	e := &t.conn
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.running { // a concurrent run was faster
		return nil
	}
	e.filter = s.Filter
	s.Begin(c)
	client := r.KeepConnection()
	listening, stop := context.WithCancel(context.Background())
	e.stop = stop
	e.running = true
	came := make(chan struct{}, 1)
	e.came = came
	c.Since = time.Time{}
	c.Timeout = math.MaxInt64 // a topic may be quiet for years; pings find a dead connection
	c.KeepAlive = r.KeepAlive / 2
	e.wg.Go(func() {
		err := c.Each(listening, func(m *packet.Publish) bool {
			if suffix != "" && !IsDevice(s.Filter, string(m.Topic())) {
				return true
			}
			m, err := t.probe.Decrypt(m)
			name := cmp.Or(s.OneDevice, DeviceName(s.Filter, string(m.Topic())))
			if err == nil {
				t.Lock()
				s.Hear(name, c.At, m)
				t.Unlock()
			} else {
				e.mu.Lock()
				e.refused = fmt.Errorf("a message of %s does not count: %w", name, err)
				e.mu.Unlock()
			}
			background.Wake(came)
			return true
		})
		t.End(time.Now())
		_ = client.Cleanup(listening)
		e.mu.Lock()
		defer e.mu.Unlock()
		e.running = false
		if listening.Err() == nil {
			e.ended = err
		}
	})
	return nil
}

// Arrivals signals the messages of the current connection.
func (t *Table[E, P]) Arrivals() <-chan struct{} {
	t.conn.mu.Lock()
	defer t.conn.mu.Unlock()
	return t.conn.came
}

// CloseUnlessOn closes the connection if it has another filter than the given one.
func (t *Table[E, P]) CloseUnlessOn(filter string) {
	t.conn.mu.Lock()
	hasMoved := t.conn.running && t.conn.filter != filter
	t.conn.mu.Unlock()
	if hasMoved {
		t.Close()
	}
}

// Close implements probe.Stateful.
func (t *Table[E, P]) Close() {
	t.conn.mu.Lock()
	stop := t.conn.stop
	t.conn.mu.Unlock()
	if stop != nil {
		stop()
	}
	t.conn.wg.Wait()
}
