package interop

import (
	"context"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	mqtt "github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// sequence is numbered messages from one client to another. All must arrive in order, and those with QoS 2 once.
type sequence struct {
	topic                 string
	qos                   packet.QoS
	acknowledged, arrived atomic.Int64
	hurried               atomic.Bool // its publisher does not pause
}

func (s *sequence) subscribe(t *testing.T, c *mqtt.Client) {
	_, err := c.Subscribe(t.Context(), func(m *mqtt.Received) {
		want := s.arrived.Load()
		if n, _ := strconv.ParseInt(string(m.Payload), 10, 64); n == want {
			s.arrived.Add(1)
		} else if (n > want || s.qos == 2) && !t.Failed() {
			t.Errorf("%s: got %d, want %d", s.topic, n, want)
		}
	}, mqtt.Filter(s.topic, s.qos))
	must(t, err)
}

// publish sends a few messages each second, until stop is called. stop returns when all are acknowledged.
func (s *sequence) publish(t *testing.T, c *mqtt.Client) (stop func()) {
	const window = 5
	var sent int64
	var publisher sync.WaitGroup
	done := func(_ mqtt.Receipt, err error) {
		if err == nil {
			s.acknowledged.Add(1)
		} else if t.Context().Err() == nil {
			t.Errorf("%s: %v", s.topic, err)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	publisher.Go(func() {
		for last := (time.Time{}); ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
			if !s.hurried.Load() && time.Since(last) < time.Second {
				continue
			}
			last = time.Now()
			for end := s.acknowledged.Load() + window; sent < end; sent++ {
				m := &mqtt.Message{Topic: s.topic, QoS: s.qos, Payload: strconv.AppendInt(nil, sent, 10)}
				if err := c.PublishAsync(t.Context(), m, done); err != nil {
					done(mqtt.Receipt{}, err)
				}
			}
		}
	})
	t.Cleanup(publisher.Wait)
	return func() {
		cancel()
		publisher.Wait()
		wait.Within(t, recovery, "the last acknowledgements of "+s.topic, func() bool { return s.acknowledged.Load() == sent })
	}
}

// underLoad calls f while messages are in flight. At other times the publishers spare the processor.
func underLoad(t *testing.T, sequences []*sequence, f func()) {
	for _, s := range sequences {
		s.hurried.Store(true)
		defer s.hurried.Store(false)
	}
	awaitArrival(t, sequences, 10)
	f()
}

// awaitArrival waits until all messages have arrived that are acknowledged by now, and some more.
func awaitArrival(t *testing.T, sequences []*sequence, more int64) (total int64) {
	t.Helper()
	var goals []int64
	for _, s := range sequences {
		goals = append(goals, s.acknowledged.Load()+more)
	}
	for i, s := range sequences {
		wait.Within(t, recovery, "messages to "+s.topic, func() bool { return s.arrived.Load() >= goals[i] })
		total += goals[i]
	}
	return total
}

// dialDurable returns a client with a durable session. It tries until it is connected.
func dialDurable(t *testing.T, url string, o mqtt.Options) *mqtt.Client {
	t.Helper()
	o.SessionExpiry = time.Hour
	o.RetryConnect = true
	o.MinBackoff = 100 * time.Millisecond
	o.MaxBackoff = 500 * time.Millisecond
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	c, err := mqtt.Dial(ctx, url, o)
	must(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return c
}
