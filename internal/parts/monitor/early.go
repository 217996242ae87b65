package monitor

import (
	"context"
	"log/slog"
	"sync"
	"time"
	"unsafe"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/base/budget"
	"github.com/myelin-mqtt/myelin/packet"
)

// The rules connect to a listener, so bridges and clients can publish before they have subscribed. The broker keeps the
// messages of those first moments for them.

const (
	// earlyPeriod is how long after the start the rules can ask for these messages.
	earlyPeriod = 30 * time.Second
	// maxEarlyBytes limits the messages, before the memory budget is applied.
	maxEarlyBytes = 32 << 20
	// earlyLag is the time that a message may take from the broker to the list.
	earlyLag = 50 * time.Millisecond
)

// earlyMessages holds the messages that were published since the start.
type earlyMessages struct {
	log *slog.Logger

	mu      sync.Mutex // guards the fields below
	all     []*broker.Message
	isFull  bool
	hasRead map[string]bool // by probe; nil unless messages are kept
}

// keep collects the broker's messages until the period or ctx ends.
func (e *earlyMessages) keep(ctx context.Context, b *broker.Broker) (stop func(), _ error) {
	e.hasRead = map[string]bool{}
	room := budget.OfProgram().Share(maxEarlyBytes)
	full := make(chan struct{}, 1)
	s, err := b.Subscribe("#", broker.SubscribeOptions{NoRetained: true}, func(m *broker.Message) {
		e.mu.Lock()
		defer e.mu.Unlock()
		room -= int64(unsafe.Sizeof(*m)) + int64(len(m.Topic)+len(m.Payload))
		if e.isFull = room < 0; e.isFull {
			background.Wake(full)
		} else if e.hasRead != nil {
			e.all = append(e.all, m)
		}
	})
	if err != nil {
		return nil, err
	}
	return background.Start(ctx, func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, earlyPeriod)
		defer cancel()
		select {
		case <-full:
		case <-ctx.Done():
		}
		s.Close()
		<-ctx.Done()
		e.mu.Lock()
		defer e.mu.Unlock()
		e.all = nil
		e.hasRead = nil
	}), nil
}

// take implements rule.Early.
func (e *earlyMessages) take(name string) []*packet.Message {
	e.mu.Lock()
	isDue := e.hasRead != nil && !e.hasRead[name]
	if isDue {
		e.hasRead[name] = true
	}
	e.mu.Unlock()
	if !isDue {
		return nil
	}
	time.Sleep(earlyLag)
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.isFull {
		e.log.Warn("a rule may have missed messages, because too many came before it had subscribed", "probe", name)
	}
	return e.all
}
