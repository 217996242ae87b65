package forward

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/test/inprocess"
)

// slowToSubscribe delays the subscriptions of a forward by a second.
func slowToSubscribe(spec Spec) Spec {
	spec.Adapt = func(notes []string) (_, topics []string) {
		time.Sleep(time.Second)
		return notes, nil
	}
	return spec
}

func TestAllCollectBeforeAnyWorks(t *testing.T) {
	inprocess.Bubble(t, func(t *testing.T) {
		source := Spec{Name: "bridge", Work: func(ctx context.Context, q *Queue) error {
			err := q.Broker.Publish(ctx, broker.Message{Topic: "a/1", Payload: []byte("1"), QoS: 1})
			<-ctx.Done()
			return err
		}}
		d := new(destination)
		start(t, broker.Options{}, source, slowToSubscribe(d.spec("a/#"))).publish(1, "2")
		d.expect(t, "1 2")
	})
}

// TestApplyWaitsForAnotherNode adds a forward, and edits a stored one, while another node has the session.
func TestApplyWaitsForAnotherNode(t *testing.T) {
	inprocess.Bubble(t, func(t *testing.T) {
		nodes := inprocess.PipedCluster(t, broker.Options{})
		owner := attach(t, nodes[0])
		other := attach(t, nodes[1])
		d := new(destination)
		for i, payload := range []string{"new", "edited"} {
			spec := d.spec("a/" + payload)
			spec.Stored = i > 0
			applied := make(chan error, 1)
			go func() { applied <- owner.Apply([]Spec{slowToSubscribe(spec)}) }()
			time.Sleep(time.Second / 2)
			must(t, other.Apply([]Spec{spec}))
			other.publish(1, payload)
			must(t, <-applied)
			d.expect(t, payload)
			time.Sleep(time.Second) // for the acknowledgement
		}
	})
}

func TestRejectionIsNoRecovery(t *testing.T) {
	inprocess.Bubble(t, func(t *testing.T) {
		var log strings.Builder
		s := start(t, broker.Options{})
		s.o.Logger = slog.New(slog.NewTextHandler(&log, nil))
		d := new(destination)
		d.away.Store(true)
		d.rejects.Store("1")
		must(t, s.Apply([]Spec{d.spec("a/#")}))
		s.publish(1, "1")
		time.Sleep(2 * time.Second)
		d.away.Store(false)
		time.Sleep(10 * time.Second)
		s.Close()
		if got := log.String(); strings.Contains(got, "works again") || !strings.Contains(got, "no longer waits") {
			t.Errorf("got the log %s, want that the forward no longer waits, and no recovery", got)
		}
	})
}
