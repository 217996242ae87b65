package sink

import (
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/yamlfile"
	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/inprocess"
	"github.com/myelin-mqtt/myelin/test/wait"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// read reads the list of the section sinks.
func read(t testing.TB, list string) ([]Config, fault.Faults) {
	t.Helper()
	root, faults := yamlfile.Parse("myelin.yaml", []byte(list), 1)
	must(t, faults.Err())
	return Read("myelin.yaml", root)
}

// one compiles a sink with these keys.
func one(t testing.TB, keys string) *sink {
	t.Helper()
	all, faults := read(t, "- {name: s, "+keys+"}")
	must(t, faults.Err())
	return compile(all[0], new(Values))
}

// first returns the first result of sink.records, or nil.
func first(all []*record, err error) (*record, error) { return append(all, nil)[0], err }

// message is from the first moment of 2026.
func message(topic, payload string) *forward.Message {
	at := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	return &forward.Message{
		Message: packet.Message{Topic: topic, Payload: []byte(payload), User: []packet.UserProperty{{Key: "k", Value: "v"}}},
		Time:    at, Client: "sensor", Mark: forward.Mark{Position: 7, Millis: at.UnixMilli()},
	}
}

// site is a broker with sinks.
type site struct {
	t      *testing.T
	broker *broker.Broker
	set    *forward.Set
	values Values
}

func start(t *testing.T, list string) *site {
	t.Helper()
	s := &site{t: t}
	s.broker, _ = inprocess.Start(t, broker.Options{}, broker.Listener{URL: "tcp://127.0.0.1:0"})
	s.set = forward.NewSet(t.Context(), forward.Options{Broker: s.broker, Logger: slog.New(slog.DiscardHandler)})
	t.Cleanup(s.set.Close)
	s.apply(list)
	return s
}

func (s *site) apply(list string) {
	s.t.Helper()
	all, faults := read(s.t, list)
	must(s.t, faults.Err())
	must(s.t, s.set.Apply(Specs(all, nil, &s.values)))
}

func (s *site) publish(topic string, payloads ...string) {
	s.t.Helper()
	for _, p := range payloads {
		must(s.t, s.broker.Publish(s.t.Context(), packet.Message{Topic: topic, Payload: []byte(p), QoS: 1}))
	}
}

// until waits for a status of the first sink by name.
func (s *site) until(done func(forward.Status) bool) forward.Status {
	s.t.Helper()
	var now forward.Status
	wait.NoError(s.t, "a state of the sink", func() error {
		now = s.set.Statuses()[0]
		if !done(now) {
			return fmt.Errorf("it stays like this: %+v", now)
		}
		return nil
	})
	return now
}

func (s *site) drained() forward.Status {
	s.t.Helper()
	return s.until(func(x forward.Status) bool { return x.Backlog == 0 })
}
