package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
)

const (
	beat     = 100 * time.Millisecond // interval of each member's messages, and of new clients
	patience = 30 * time.Second       // a message that takes longer counts as lost
)

// crowd holds the well-behaved clients. They form a ring in which each publishes at QoS 1 to the next. New clients
// regularly connect, publish and leave.
type crowd struct {
	p       *program
	members []*member
	stop    context.CancelFunc
	wg      sync.WaitGroup

	mu     sync.Mutex
	delays []time.Duration // from publish to delivery, since the last sample
	joins  []time.Duration // from dial to the acknowledgement of a message
	faults map[string]int
}

// member is one of the crowd.
type member struct {
	c     *client.Client
	acked atomic.Uint64 // its last message that the broker has acknowledged
	heard atomic.Uint64 // its last message that has arrived
}

// sample holds the crowd's measurements for one period.
type sample struct {
	messages          int
	median, slow      time.Duration // slow: 1 in 100 took longer
	newcomers         int
	newcomer, slowest time.Duration // median and longest time that a new client needed
}

// gather connects the crowd, which publishes until leave is called.
func gather(ctx context.Context, p *program, n int) (*crowd, error) {
	ctx, stop := context.WithCancel(ctx)
	w := &crowd{p: p, stop: stop, faults: map[string]int{}}
	for range n {
		c, err := w.join(ctx, "tcp://"+p.tcp, patience)
		if err != nil {
			w.leave()
			return nil, err
		}
		w.members = append(w.members, &member{c: c})
	}
	for i, m := range w.members {
		next := w.members[(i+1)%n]
		filter := fmt.Sprintf("crowd/%d", i)
		if _, err := next.c.Subscribe(ctx, func(r *client.Received) { w.checkSequence(m, r) }, client.Filter(filter, 1)); err != nil {
			w.leave()
			return nil, err
		}
	}
	for i, m := range w.members {
		w.wg.Go(func() { w.talk(ctx, m, fmt.Sprintf("crowd/%d", i)) })
	}
	w.wg.Go(func() { w.connectNewcomers(ctx) })
	return w, nil
}

// join connects a client, with a timeout for each attempt. Only the client of a small broker has more than one.
func (w *crowd) join(ctx context.Context, url string, timeout time.Duration) (*client.Client, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	o := client.Options{
		Username:       "crowd",
		Password:       []byte(password),
		NoReconnect:    true,
		ConnectTimeout: timeout,
	}
	if strings.HasPrefix(url, "tls:") {
		o.TLS = w.p.tlsConfig
	}
	for {
		c, err := client.Dial(ctx, url, o)
		if err == nil || !w.p.limits.small() || sleep(ctx, time.Second) != nil {
			return c, err
		}
	}
}

func (w *crowd) leave() {
	w.stop()
	w.wg.Wait()
	for _, m := range w.members {
		_ = m.c.Close()
	}
}

func (w *crowd) fault(format string, args ...any) {
	w.mu.Lock()
	w.faults[fmt.Sprintf(format, args...)]++
	w.mu.Unlock()
}

// talk publishes at each beat, if the previous message was acknowledged.
func (w *crowd) talk(ctx context.Context, m *member, topic string) {
	tick := time.NewTicker(beat)
	defer tick.Stop()
	for n := uint64(1); ; n++ {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		body := binary.BigEndian.AppendUint64(nil, n)
		body = binary.BigEndian.AppendUint64(body, uint64(time.Since(w.p.started)))
		_, err := m.c.Publish(ctx, &client.Message{Topic: topic, Payload: body, QoS: 1})
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			w.fault("publish: %v", err)
			return
		}
		m.acked.Store(n)
	}
}

// checkSequence checks that a member's message is the next in its sequence.
func (w *crowd) checkSequence(m *member, r *client.Received) {
	now := time.Since(w.p.started)
	n := binary.BigEndian.Uint64(r.Payload)
	if last := m.heard.Swap(n); n != last+1 {
		w.fault("message %d came after %d", n, last)
	}
	w.mu.Lock()
	w.delays = append(w.delays, now-time.Duration(binary.BigEndian.Uint64(r.Payload[8:])))
	w.mu.Unlock()
}

// connectNewcomers connects one new client at each beat.
func (w *crowd) connectNewcomers(ctx context.Context) {
	tick := time.NewTicker(beat)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		w.visit(ctx, "tcp://"+w.p.tcp, patience)
	}
}

// visit connects a new client, which publishes a message and leaves.
func (w *crowd) visit(ctx context.Context, url string, timeout time.Duration) {
	start := time.Now()
	c, err := w.join(ctx, url, timeout)
	if err == nil {
		_, err = c.Publish(ctx, &client.Message{Topic: "crowd/new", QoS: packet.QoS(1)})
		err = errors.Join(err, c.Disconnect(ctx))
	}
	if ctx.Err() != nil {
		return
	}
	if err != nil {
		w.fault("somebody new: %v", err)
		return
	}
	w.mu.Lock()
	w.joins = append(w.joins, time.Since(start))
	w.mu.Unlock()
}

// sample returns the measurements since the last call.
func (w *crowd) sample() sample {
	w.mu.Lock()
	delays := w.delays
	joins := w.joins
	w.delays = nil
	w.joins = nil
	w.mu.Unlock()
	return sample{
		messages: len(delays), median: quantile(delays, 50), slow: quantile(delays, 99),
		newcomers: len(joins), newcomer: quantile(joins, 50), slowest: quantile(joins, 100),
	}
}

func quantile(ds []time.Duration, percent int) time.Duration {
	if len(ds) == 0 {
		return 0
	}
	slices.Sort(ds)
	return ds[(len(ds)-1)*percent/100]
}

// problems returns the errors since the last call. It waits for acknowledged messages that have not arrived.
func (w *crowd) problems(ctx context.Context) (all []string) {
	missing := 0
	late := time.Now().Add(patience)
	for _, m := range w.members {
		for acked := m.acked.Load(); m.heard.Load() < acked; {
			if time.Now().After(late) || sleep(ctx, time.Millisecond) != nil {
				missing += int(acked - m.heard.Load())
				break
			}
		}
	}
	if missing > 0 {
		all = append(all, fmt.Sprintf("%d acknowledged messages are lost", missing))
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for what, n := range w.faults {
		all = append(all, fmt.Sprintf("%d times: %s", n, what))
	}
	clear(w.faults)
	slices.Sort(all)
	return all
}
