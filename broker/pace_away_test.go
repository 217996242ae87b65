package broker

import (
	"io"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// awayWorker is a durable subscriber with a queue of a hundred messages, and a burst of three times as many.
type awayWorker struct {
	*site
	filter string
}

const awayBurst = 300

func eachAwayWorker(t *testing.T, disks []int, f func(t *testing.T, x awayWorker, sub *peer)) {
	for _, filter := range []string{"a", "$share/g/a"} {
		t.Run(filter, func(t *testing.T) {
			eachSite(t, disks, func(t *testing.T, s *site) {
				x := awayWorker{s, filter}
				x.o.Queue.MaxMessages = 100
				x.start()
				sub := x.comeBack()
				sub.subscribe(filter, 1)
				f(t, x, sub)
			})
		})
	}
}

func (x awayWorker) comeBack() *peer {
	return x.connect(1, packet.Connect{ClientID: "worker", SessionExpiry: 3600, ReceiveMax: 1})
}

// burst returns a channel that is closed when the broker has acknowledged all messages.
func (x awayWorker) burst() <-chan struct{} {
	script, done := x.connect(0, packet.Connect{ClientID: "script", CleanStart: true}), make(chan struct{})
	script.flood("a", 1, 0, awayBurst, 0)
	go func() {
		defer close(done)
		_ = script.c.SetReadDeadline(time.Time{})
		const puback = 4
		if _, err := io.CopyN(io.Discard, script.c, awayBurst*puback); err != nil {
			x.t.Error(err)
		}
	}()
	return done
}

func (x awayWorker) lost() (n uint64) {
	for _, r := range x.nodes {
		n += r.lost()
	}
	return n
}

func TestBurstWaitsForSubscriberThatReconnects(t *testing.T) {
	eachAwayWorker(t, []int{0, 1, 3}, func(t *testing.T, x awayWorker, sub *peer) {
		done := x.burst()
		x.settle()
		x.drop(sub)
		time.Sleep(store.AwayLimit / 2)
		x.comeBack().takeNumbered(0, awayBurst)
		<-done
	})
}

func TestBurstWaitsForSubscriberAfterRestart(t *testing.T) {
	eachAwayWorker(t, []int{1, 3}, func(t *testing.T, x awayWorker, _ *peer) {
		x.stop()
		time.Sleep(time.Minute)
		x.start()
		done := x.burst()
		time.Sleep(store.AwayLimit / 2)
		x.comeBack().takeNumbered(0, awayBurst)
		<-done
	})
}

func TestBurstGivesUpOnSubscriberThatStaysAway(t *testing.T) {
	eachAwayWorker(t, []int{0, 1, 3}, func(t *testing.T, x awayWorker, sub *peer) {
		done := x.burst()
		x.settle()
		left := time.Now()
		x.drop(sub)
		<-done
		if waited := time.Since(left); waited > store.AwayLimit+time.Second || x.lost() == 0 {
			t.Errorf("the publisher has waited for %v, and %d messages are lost", waited, x.lost())
		}
	})
}

func TestBurstDoesNotWaitForSubscriberThatHasLeftWithoutBacklog(t *testing.T) {
	eachAwayWorker(t, []int{0, 1, 3}, func(t *testing.T, x awayWorker, sub *peer) {
		x.drop(sub)
		began := time.Now()
		<-x.burst()
		if waited := time.Since(began); waited > time.Second {
			t.Errorf("the publisher has waited for %v", waited)
		}
	})
}
