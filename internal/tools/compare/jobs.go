package compare

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"time"
)

// Job is a workload that is run over each transport, such as a device reporting 1000 readings.
type Job struct {
	Name  string
	About string // such as "a device reports readings, one a minute"
	// count is the number of messages or devices, and short the number for a short run.
	count, short int
	// Can reports whether a transport is made for the job. A device cannot report over server-sent events, for example.
	Can func(Transport) bool
	run func(*trial) error
}

// Jobs returns all jobs.
func Jobs() []Job {
	return []Job{
		{Name: "report", About: "a device reports 1000 readings, one a minute", count: 1000, short: 20,
			Can: Transport.reports, run: (*trial).report},
		{Name: "command", About: "a device behind a firewall gets 1000 commands, one a minute", count: 1000, short: 20,
			Can: Transport.pushes, run: (*trial).command},
		{Name: "update", About: "100 devices connect and get one update", count: 100, short: 5,
			Can: Transport.pushes, run: (*trial).update},
		{Name: "idle", About: "a device is idle for an hour but stays reachable", count: 1, short: 1,
			Can: func(Transport) bool { return true }, run: (*trial).idle},
		{Name: "breaks", About: "the network fails ten times while a device reports 100 readings", count: 100, short: 100,
			Can: Transport.reports, run: (*trial).breaks},
		{Name: "rare", About: "a device connects for each of 100 readings, one an hour", count: 100, short: 5,
			Can: func(t Transport) bool { return t.reports() && t.web != requestNew }, run: (*trial).rare},
	}
}

// FindJobs returns the jobs with the given names, or all jobs if names is empty.
func FindJobs(names []string) ([]Job, error) {
	return find("job", Jobs(), func(j Job) string { return j.Name }, names, func(name, word string) bool { return name == word })
}

// reports returns true if a device can send readings over this transport.
func (t Transport) reports() bool {
	return t.web == 0 || t.web == request || t.web == requestNew || t.web == request2
}

// pushes reports whether a server can send commands at any time.
func (t Transport) pushes() bool { return t.web == 0 || t.web == longPoll || t.web == events }

// trial is one run of a job over a transport.
type trial struct {
	ctx       context.Context
	transport Transport
	secure    *security     // nil without TLS
	pause     time.Duration // the most real time that a simulated pause takes
	service   service
	links     []*link
	messages  []message
}

// message records when one message was sent, how many copies arrived, and its latency.
type message struct {
	mu       sync.Mutex
	sent     time.Time
	copies   int
	latency  time.Duration // of the first copy
	received chan struct{} // closed when the first copy arrives
}

func newMessages(n int) []message {
	all := make([]message, n)
	for i := range all {
		all[i].received = make(chan struct{})
	}
	return all
}

// encode returns the payload of a message.
func encode(id int) []byte { return fmt.Appendf(nil, `{"id":%d,"value":21.5}`, id) }

// arrived notes that a message has arrived.
func (t *trial) arrived(payload []byte) {
	var b struct{ ID int }
	if json.Unmarshal(payload, &b) == nil && b.ID >= 0 && b.ID < len(t.messages) {
		t.messages[b.ID].arrive()
	}
}

func (m *message) arrive() {
	now := time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.copies++
	if m.copies == 1 {
		m.latency = now.Sub(m.sent)
		close(m.received)
	}
}

// send notes that a message is about to be sent.
func (m *message) send(at time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.sent = at
}

// wait waits until message i has arrived.
func (t *trial) wait(i int) error {
	select {
	case <-t.messages[i].received:
		return nil
	case <-t.ctx.Done():
		return fmt.Errorf("message %d has not arrived: %w", i+1, t.ctx.Err())
	}
}

// link returns the link of a new device.
func (t *trial) link() *link {
	l := newLink(t.secure, t.pause)
	t.links = append(t.links, l)
	return l
}

// connect connects a device with a link of its own.
func (t *trial) connect(command func([]byte)) (device, *link, error) {
	l := t.link()
	d, err := t.service.connect(t.ctx, fmt.Sprintf("device-%03d", len(t.links)), l, command)
	return d, l, err
}

// deliver makes d send reading i, and waits until the server application has received it.
func (t *trial) deliver(d device, i int) error {
	t.messages[i].send(time.Now())
	return t.finish(d, i)
}

func (t *trial) finish(d device, i int) error {
	if err := d.report(t.ctx, encode(i)); err != nil {
		return err
	}
	return t.wait(i)
}

func (t *trial) report() error {
	d, l, err := t.connect(nil)
	if err != nil {
		return err
	}
	defer d.close(t.ctx)
	for i := range t.messages {
		l.pause(t.ctx, time.Minute)
		if err := t.deliver(d, i); err != nil {
			return err
		}
	}
	return nil
}

func (t *trial) command() error {
	d, l, err := t.connect(t.arrived)
	if err != nil {
		return err
	}
	defer d.close(t.ctx)
	for i := range t.messages {
		if err := t.service.ready(t.ctx, 1); err != nil {
			return err
		}
		l.pause(t.ctx, time.Minute)
		t.messages[i].send(time.Now())
		if err := t.service.send(t.ctx, encode(i)); err != nil {
			return err
		}
		if err := t.wait(i); err != nil {
			return err
		}
	}
	return t.service.ready(t.ctx, 1)
}

// update runs the job that sends one command to many devices. Each device's copy counts as a separate message.
func (t *trial) update() error {
	for i := range t.messages {
		d, _, err := t.connect(func(payload []byte) {
			if len(payload) > 0 {
				t.messages[i].arrive()
			}
		})
		if err != nil {
			return err
		}
		defer d.close(t.ctx)
	}
	if err := t.service.ready(t.ctx, len(t.messages)); err != nil {
		return err
	}
	now := time.Now()
	for i := range t.messages {
		t.messages[i].send(now)
	}
	if err := t.service.send(t.ctx, encode(0)); err != nil {
		return err
	}
	for i := range t.messages {
		if err := t.wait(i); err != nil {
			return err
		}
	}
	return t.service.ready(t.ctx, len(t.messages))
}

func (t *trial) idle() error {
	t.messages = nil
	return t.service.idle(t.ctx, t.link(), time.Hour)
}

// breaks runs the job in which the network fails on every tenth reading. The failures alternate between losing the
// server's answer and losing the reading itself.
func (t *trial) breaks() error {
	d, l, err := t.connect(nil)
	if err != nil {
		return err
	}
	defer d.close(t.ctx)
	for i := range t.messages {
		switch i % 20 {
		case 5:
			err = t.loseAnswer(d, l, i)
		case 15:
			err = t.loseRequest(d, l, i)
		default:
			err = t.deliver(d, i)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (t *trial) loseAnswer(d device, l *link, i int) error {
	l.breakNext(answerLost)
	t.messages[i].send(time.Now())
	reported := make(chan error, 1)
	go func() { reported <- d.report(t.ctx, encode(i)) }()
	err := t.wait(i)
	l.cut()
	if err := cmp.Or(<-reported, err); err != nil {
		return err
	}
	return d.reconnected(t.ctx)
}

func (t *trial) loseRequest(d device, l *link, i int) error {
	l.breakNext(requestLost)
	t.messages[i].send(time.Now())
	if err := d.report(t.ctx, encode(i)); err != nil {
		return err
	}
	if err := d.reconnected(t.ctx); err != nil || t.transport.Guarantee == AtMostOnce {
		return err
	}
	return t.wait(i)
}

func (t *trial) rare() error {
	l := t.link()
	for i := range t.messages {
		l.pause(t.ctx, time.Hour)
		t.messages[i].send(time.Now())
		d, err := t.service.connect(t.ctx, "device", l, nil)
		if err != nil {
			return err
		}
		err = t.finish(d, i)
		d.close(t.ctx)
		if err != nil {
			return err
		}
	}
	return nil
}
