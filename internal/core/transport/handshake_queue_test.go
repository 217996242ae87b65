package transport

import (
	"runtime/metrics"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// queueOfOne returns a queue in which one handshake may compute at a time.
func queueOfOne(processorsBusy bool) *handshakeQueue {
	return &handshakeQueue{
		slots: func() int { return 100 }, maxComputing: 1, maxOrderlyWait: 4 * time.Second,
		processorsBusy: func() bool { return processorsBusy },
	}
}

func TestFewHandshakesComputeAtOnce(t *testing.T) {
	for busy, want := range map[bool]time.Duration{false: minComputeTime, true: maxComputeTime} {
		synctest.Test(t, func(t *testing.T) {
			q := queueOfOne(busy)
			began := time.Now()
			q.enter(&ticket{})
			done := q.compute()
			done()
			q.enter(&ticket{})
			q.compute() // this one hangs
			done()      // must not end the turn of another handshake
			started := make(chan struct{})
			q.enter(&ticket{arrived: began, notify: func() { close(started) }})
			<-started
			if waited := time.Since(began); waited != want {
				t.Errorf("processors busy: %v: the third handshake has waited %v, want %v", busy, waited, want)
			}
		})
	}
}

func TestTheNewestHandshakeGoesFirstOnlyInAnOverload(t *testing.T) {
	for _, x := range []struct {
		name   string
		waited time.Duration
		leaves bool // the second one
		want   []int
	}{
		{"short wait", 3 * time.Second, false, []int{0, 1, 2, 3}},
		{"long wait", 5 * time.Second, false, []int{3, 2, 1, 0}},
		{"a client gives up", time.Second, true, []int{3, 2, 0}},
	} {
		synctest.Test(t, func(t *testing.T) {
			q := queueOfOne(false)
			q.enter(&ticket{})
			var order []int
			var tickets []*ticket
			for i := range 4 {
				tickets = append(tickets, &ticket{arrived: time.Now(), notify: func() { order = append(order, i) }})
				q.enter(tickets[i])
			}
			time.Sleep(x.waited)
			if x.leaves {
				q.cancel(tickets[1])
			}
			for range x.want {
				q.compute()()
			}
			if !slices.Equal(order, x.want) {
				t.Errorf("%s: the order is %v, want %v", x.name, order, x.want)
			}
		})
	}
}

func TestGoCountsWaitingGoroutines(t *testing.T) {
	isIt := func(d metrics.Description) bool { return d.Name == runnableMetric && d.Kind == metrics.KindUint64 }
	if !slices.ContainsFunc(metrics.All(), isIt) {
		t.Errorf("this version of Go has no metric %s", runnableMetric)
	}
}
