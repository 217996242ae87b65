package remote

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/base/probeid"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/packet"
)

// Agent sends results to the hub.
type Agent struct {
	o   client.Options // for connecting to the broker
	dir string
	log *slog.Logger

	using  sync.RWMutex // guards c and file
	c      *client.Client
	file   *client.File
	closed bool // closed for good

	answers    chan *client.Received     // the hub's responses to requests for its time
	subscribed map[string]*client.Client // by topic, the client that has subscribed to it
	again      time.Duration             // delay between attempts to connect

	monitor Monitor        // nil if the agent neither reports its probes nor runs them on request
	slots   chan struct{}  // limits requested runs
	runs    sync.WaitGroup // requested runs in progress
	runCtx  context.Context

	mu   sync.Mutex // guards the fields below
	beat Beat
	full bool // results were dropped, which was logged
	// unheard contains messages for which the broker had no subscriber.
	unheard []resultBatch
	// extraResults is the number of waiting results minus the number of messages that carry them. Adding it to the
	// client's count of messages gives the number of results.
	extraResults int
}

// resultBatch is a message with results.
type resultBatch struct {
	m       *client.Message
	results int
}

const (
	beatEvery = 30 * time.Second
	// Waiting results are kept in memory and on disk.
	maxWaiting      = 1_000_000 // messages
	maxWaitingBytes = 1 << 30
	maxMessage      = 128 << 10 // in bytes, unless a single result is larger
)

// NewAgent creates an agent. It stores results in dir until the hub's broker has them.
func NewAgent(o client.Options, dir string, b Beat, log *slog.Logger) (*Agent, error) {
	o.Log = log
	a := &Agent{
		o:          o,
		dir:        dir,
		log:        log,
		beat:       b,
		answers:    make(chan *client.Received, 1),
		subscribed: map[string]*client.Client{},
		again:      beatEvery,
		slots:      make(chan struct{}, maxAsked),
	}
	return a, a.open()
}

// Serve attaches a monitor to the agent. The agent reports the monitor's probes to the hub, and runs them when the hub
// asks. Call Serve before Run.
func (a *Agent) Serve(m Monitor) { a.monitor = m }

// open creates the client and loads undelivered results; a.using is held, or a is not shared yet.
func (a *Agent) open() error {
	f, err := client.OpenFile(a.dir, client.FileOptions{})
	if err != nil {
		return fmt.Errorf("open the stored results for the hub: %w", err)
	}
	o := a.o
	o.ClientID = probeid.AgentPrefix + a.beat.Location
	o.SessionExpiry = -1
	o.Store = f
	o.QueueMessages = maxWaiting
	o.QueueBytes = maxWaitingBytes
	o.QueueFull = client.DropOldest
	o.OnState = func(e client.StateEvent) {
		if e.State == client.Connected {
			a.mu.Lock()
			a.beat.Connected = e.At.UTC().Round(0)
			a.mu.Unlock()
		}
	}
	c, err := client.New(o)
	if err != nil {
		return errors.Join(fmt.Errorf("create the client for the hub: %w", err), f.Close())
	}
	a.c = c
	a.file = f
	return nil
}

// topic returns a topic below the agent's location.
func (a *Agent) topic(about string) string { return root + a.beat.Location + about }

// subscribe subscribes c to one of the agent's topics, unless c has subscribed already. A refusal by the broker is not
// an error, and is only logged. The parameter consequence is the text of that warning.
func (a *Agent) subscribe(ctx context.Context, c *client.Client, about string, handle client.Handler, consequence string) error {
	if a.subscribed[about] == c {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, beatEvery/2)
	defer cancel()
	_, err := c.Subscribe(ctx, handle, client.Filter(a.topic(about), packet.AtMostOnce))
	if refused(err) {
		a.log.Warn(consequence, "err", err, "hint", "allow the agent's user to publish and subscribe below "+a.topic(""))
	} else if err != nil {
		return err
	}
	a.subscribed[about] = c
	return nil
}

// current returns the current client.
func (a *Agent) current() *client.Client {
	a.using.RLock()
	defer a.using.RUnlock()
	return a.c
}

// renew replaces a client that has ended. Undelivered results are kept.
func (a *Agent) renew(ended *client.Client) error {
	a.using.Lock()
	defer a.using.Unlock()
	if a.c != ended || a.closed {
		return nil
	}
	if err := errors.Join(a.c.Close(), a.file.Close()); err != nil {
		a.log.Debug("closing the agent's previous client failed", "err", err)
	}
	return a.open()
}

// close closes the client for good.
func (a *Agent) close() error {
	a.using.Lock()
	defer a.using.Unlock()
	a.closed = true
	return errors.Join(a.c.Close(), a.file.Close())
}

// maxDetailed is a threshold for the backlog of undelivered results. Above it, the agent omits the packets of
// successful runs.
const maxDetailed = 100

// Ship sends results to the hub. It returns when they are stored on disk.
func (a *Agent) Ship(rs []probe.Result) {
	if a.waiting() > maxDetailed {
		rs = slices.Clone(rs) // other listeners have them, too
		for i := range rs {
			if rs[i].Class == probe.OK {
				rs[i].Packets = nil
			}
		}
	}
	for len(rs) > 0 {
		n, b, err := pack(rs)
		if err == nil {
			m := &client.Message{Topic: a.topic(aboutResults), Payload: b, QoS: packet.AtLeastOnce, ContentType: "application/json"}
			err = a.publish(resultBatch{m, n})
		}
		if err != nil {
			a.log.Error("results not sent to the hub", "results", n, "err", err)
		}
		a.mu.Lock()
		for i := range rs[:n] {
			if rs[i].Missed {
				a.beat.Missed++
			} else {
				a.beat.Runs++
			}
		}
		a.mu.Unlock()
		rs = rs[n:]
	}
}

// pack encodes as many results as fit into one message.
func pack(rs []probe.Result) (n int, b []byte, err error) {
	b = []byte("[")
	for n < len(rs) {
		x, err := json.Marshal(toShip(&rs[n]))
		if err != nil {
			return max(n, 1), nil, fmt.Errorf("encode a result of %s: %w", rs[n].Probe, err)
		}
		if n > 0 && len(b)+len(x) > maxMessage {
			break
		}
		if n > 0 {
			b = append(b, ',')
		}
		b = append(b, x...)
		n++
	}
	return n, append(b, ']'), nil
}

func (a *Agent) publish(x resultBatch) error {
	done := func(r client.Receipt, err error) { a.shipped(x, r, err) }
	a.count(x.results - 1)
	c := a.current()
	err := c.PublishAsync(context.Background(), x.m, done)
	if errors.Is(err, client.ErrClosed) {
		if err = a.renew(c); err == nil {
			err = a.current().PublishAsync(context.Background(), x.m, done)
		}
	}
	if err != nil {
		a.count(1 - x.results)
	}
	return err
}

func (a *Agent) count(extra int) {
	a.mu.Lock()
	a.extraResults += extra
	a.mu.Unlock()
}

// waiting counts the results that the hub's broker has not received.
func (a *Agent) waiting() int {
	s := a.current().Stats()
	a.mu.Lock()
	defer a.mu.Unlock()
	n := s.Queued + s.Inflight + a.extraResults
	for _, x := range a.unheard {
		n += x.results
	}
	return max(n, 0)
}

// shipped processes the acknowledgement of a message.
func (a *Agent) shipped(x resultBatch, r client.Receipt, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.extraResults -= x.results - 1
	if err == nil && r.Code == packet.NoMatchingSubscribers { // the hub's session on the broker was lost
		a.unheard = append(a.unheard, x)
	}
	if err == nil || errors.Is(err, client.ErrClosed) { // the results are stored in the file
		return
	}
	if !a.full {
		a.full = true
		a.log.Error("results do not reach the hub; further losses are not logged", "err", err)
	}
}

// Run connects to the hub and sends a report every 30 seconds until ctx ends.
func (a *Agent) Run(ctx context.Context) error {
	a.runCtx = ctx
	defer a.runs.Wait()
	// The cause can be a wrong password, for example, which can be fixed on the broker.
	retry(ctx, a.again, a.await, func(err error) {
		a.log.Error("cannot reach the hub, results are waiting", "err", err, "again_in", a.again)
	})
	retry(ctx, a.again, a.serve, func(err error) {
		hint := ifTakenOver(err, "another agent uses the location "+a.beat.Location+": each location needs a unique name")
		a.log.Error("the agent has lost its connection to the hub's broker, results are waiting", "err", err,
			"hint", hint, "again_in", a.again)
	})
	a.leave()
	a.repeat() // stored in the file
	return a.close()
}

// serve connects and sends reports until ctx or the connection ends.
func (a *Agent) serve(ctx context.Context) error {
	c := a.current()
	select {
	case <-c.Done():
		if err := a.renew(c); err != nil {
			return err
		}
		c = a.current()
	default:
	}
	if err := c.Connect(ctx); err != nil {
		return err
	}
	beat := time.Tick(beatEvery)
	for {
		a.repeat()
		if a.monitor != nil { // after an error, the next round tries again
			_ = a.subscribe(ctx, c, aboutRun, a.onRunRequest, "the hub cannot request runs of this agent's probes")
		}
		if err := a.compareClocks(ctx); err != nil {
			a.log.Debug("cannot get the time of the hub", "err", err)
		}
		a.report(ctx, false)
		select {
		case <-ctx.Done():
			return nil
		case <-c.Done():
			return cmp.Or(c.Err(), client.ErrClosed)
		case <-beat:
		}
	}
}

// repeat resends the results that were published while the hub was not subscribed.
func (a *Agent) repeat() {
	a.mu.Lock()
	all := a.unheard
	a.unheard = nil
	a.mu.Unlock()
	for _, x := range all {
		if err := a.publish(x); err != nil {
			a.log.Error("results do not reach the hub", "err", err)
		}
	}
}

// checkEvery is the interval for checking whether the hub has subscribed.
const checkEvery = 2 * time.Second

// await waits until the hub has subscribed to results for the first time. Results published earlier would be lost,
// because the broker would acknowledge and discard them. Once the subscription exists, the broker queues results for
// the hub.
func (a *Agent) await(ctx context.Context) error {
	o := a.o
	o.ClientID = probeid.AgentPrefix + a.beat.Location + "-look"
	o.CleanStart = true
	c, err := client.New(o)
	if err != nil {
		return err
	}
	defer c.Close() // nothing to save
	if err := c.Connect(ctx); err != nil {
		return err
	}
	for logged := false; ; logged = true {
		r, err := c.Publish(ctx, &client.Message{Topic: a.topic(aboutResults), Payload: []byte("[]"), QoS: packet.AtLeastOnce})
		if err != nil || r.Code != packet.NoMatchingSubscribers {
			return err
		}
		if !logged {
			a.log.Warn("no hub receives results yet, they are waiting",
				"hint", "the hub needs an agents section in its configuration, and permission to subscribe below "+root)
		}
		if err := clock.Sleep(ctx, checkEvery); err != nil {
			return err
		}
	}
}

// hubTime is the hub's response to a request for its time.
type hubTime struct {
	Received time.Time `json:"received"`
	Sent     time.Time `json:"sent"`
}

// report publishes a Beat and the list of probes.
func (a *Agent) report(ctx context.Context, ended bool) {
	c := a.current()
	a.mu.Lock()
	beat := a.beat
	a.mu.Unlock()
	beat.At = time.Now().UTC().Round(0)
	beat.Waiting = a.waiting()
	beat.Ended = ended
	if a.monitor != nil {
		work := a.monitor.Work()
		a.publishWork(ctx, c, work)
		beat.Probes = len(work)
	}
	b, err := json.Marshal(beat)
	if err == nil {
		_, err = c.Publish(ctx, &client.Message{Topic: a.topic(aboutAgent), Payload: b, Retain: true})
	}
	if err != nil {
		a.log.Debug("cannot report to the hub", "err", err)
	}
}

// leaveTimeout is the timeout for telling the hub that the agent is stopping.
const leaveTimeout = time.Second

// leave reports to the hub that the agent was stopped, if it is connected.
func (a *Agent) leave() {
	if a.current().State() != client.Connected {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), leaveTimeout)
	defer cancel()
	a.report(ctx, true)
}

// compareClocks asks the hub for its time, and records the offset between the two clocks. The response topic is the
// same in every session, so that access rules can name the topic.
func (a *Agent) compareClocks(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, beatEvery/2)
	defer cancel()
	c := a.current()
	answered := func(m *client.Received) { offer(a.answers, m) }
	if err := a.subscribe(ctx, c, aboutAnswer, answered, "the time of the hub is unknown"); err != nil {
		return err
	}
	begin := time.Now()
	ask := &client.Message{Topic: a.topic(aboutTime)}
	ask.ResponseTopic = a.topic(aboutAnswer)
	ask.Correlation = strconv.AppendInt(nil, begin.UnixNano(), 10)
	if _, err := c.Publish(ctx, ask); err != nil {
		return err
	}
	for {
		select {
		case m := <-a.answers:
			var hub hubTime
			if !bytes.Equal(m.Correlation, ask.Correlation) || json.Unmarshal(m.Payload, &hub) != nil {
				continue // a late response
			}
			a.mu.Lock()
			a.beat.Offset, a.beat.Uncertainty = offset(begin, hub.Received, hub.Sent, begin.Add(m.At.Sub(begin)))
			a.mu.Unlock()
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// offset estimates how far the remote clock is ahead of the local clock, from one request and its response. The
// parameters begin and end are the local times at which the request left and the response arrived. The other two are
// the remote times at which the request arrived and the response left. The uncertainty is half the round-trip delay,
// because the delay in each direction is unknown.
func offset(begin, received, sent, end time.Time) (ahead, uncertainty time.Duration) {
	// Drop the monotonic readings, to compare wall clocks.
	begin = begin.Round(0)
	end = end.Round(0)
	return (received.Sub(begin) + sent.Sub(end)) / 2, max(0, (end.Sub(begin)-sent.Sub(received))/2)
}
