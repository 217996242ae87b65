package api

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
)

const (
	trafficStep = 3 * time.Second  // at least, between two measurements
	trafficSpan = 15 * time.Minute // older ones are forgotten
	maxTraffic  = 100              // clients
	maxMeasured = int(trafficSpan / trafficStep)
)

// Traffic is what a client has sent and received in the last 15 minutes. Each list has one value for each measurement.
type Traffic struct {
	From    time.Time `json:"from" doc:"Start of the first measurement."`
	Seconds []float64 `json:"seconds" doc:"Seconds from there to the end of each measurement, where the next one starts."`
	In      []float64 `json:"in" doc:"Messages per second from the client."`
	Out     []float64 `json:"out" doc:"Messages per second to the client."`
	Queued  []int     `json:"queued" doc:"Messages in its queue at the end."`
}

// watchedClients has the traffic of the clients for which there were requests. Each request measures, so there is no
// cost without requests.
type watchedClients struct {
	mu sync.Mutex
	of map[string]*watchedClient
}

// watchedClient is the traffic of one client.
type watchedClient struct {
	measured []measurement // the first has only counters
}

type measurement struct {
	at      time.Time
	since   time.Time // when the client connected
	in, out uint64    // messages of this connection
	queued  int
}

func clientTraffic(_ context.Context, s *Server, in *clientIn) (Traffic, error) {
	i, ok := s.o.Broker.Session(in.ID)
	if !ok {
		return Traffic{}, Problem{Status: http.StatusNotFound, Detail: fmt.Sprintf("there is no client %q", in.ID)}
	}
	return s.watched.measure(&i, time.Now()), nil
}

// measure adds what has happened since the last call, and returns all.
func (l *watchedClients) measure(i *broker.SessionInfo, now time.Time) Traffic {
	l.mu.Lock()
	defer l.mu.Unlock()
	x := l.of[i.ClientID]
	if x == nil {
		x = l.add(i.ClientID)
	}
	if n := len(x.measured); n == 0 || now.Sub(x.measured[n-1].at) >= trafficStep {
		x.measured = append(x.measured, measurement{now, i.Since, i.PublishIn, i.PublishOut, i.Queued})
	}
	old := 0
	for old < len(x.measured)-1 && (now.Sub(x.measured[old+1].at) > trafficSpan || len(x.measured)-old > maxMeasured+1) {
		old++
	}
	x.measured = slices.Delete(x.measured, 0, old)
	return x.answer()
}

// add begins to measure a client. If there are too many, it replaces the one whose last request is the oldest.
func (l *watchedClients) add(id string) *watchedClient {
	if len(l.of) >= maxTraffic {
		oldest, at := "", time.Time{}
		for id, x := range l.of {
			if last := x.measured[len(x.measured)-1].at; at.IsZero() || last.Before(at) {
				oldest, at = id, last
			}
		}
		delete(l.of, oldest)
	}
	if l.of == nil {
		l.of = map[string]*watchedClient{}
	}
	l.of[id] = &watchedClient{}
	return l.of[id]
}

func (x *watchedClient) answer() Traffic {
	first := &x.measured[0]
	t := Traffic{From: first.at.UTC().Truncate(time.Millisecond), Seconds: []float64{}, In: []float64{}, Out: []float64{}, Queued: []int{}}
	for n := range x.measured[1:] {
		before, m := x.measured[n], &x.measured[n+1]
		if !m.since.Equal(before.since) || m.in < before.in || m.out < before.out { // another connection counts from 0
			before.in, before.out = 0, 0
		}
		seconds := m.at.Sub(before.at).Seconds()
		t.Seconds = append(t.Seconds, float64(m.at.Sub(first.at).Milliseconds())/1000)
		t.In = append(t.In, rounded(float64(m.in-before.in)/seconds))
		t.Out = append(t.Out, rounded(float64(m.out-before.out)/seconds))
		t.Queued = append(t.Queued, m.queued)
	}
	return t
}
