package api

import (
	"context"
	"fmt"
	"maps"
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
	Seconds []float64 `json:"seconds" doc:"End of each measurement, in seconds since the first one started. The measurements are consecutive."`
	In      []float64 `json:"in" doc:"Messages per second from the client."`
	Out     []float64 `json:"out" doc:"Messages per second to the client."`
	Queued  []int     `json:"queued" doc:"Queued messages at the end of the measurement."`
}

// watchedClients holds traffic measurements for the clients that were asked about. Measurements are taken only during
// requests, so they cost nothing otherwise.
type watchedClients struct {
	mu sync.Mutex
	of map[string][]measurement // oldest first, and never empty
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
		return Traffic{}, NotFound(fmt.Sprintf("there is no client %q", in.ID), "")
	}
	return s.watched.measure(&i, time.Now()), nil
}

// measure takes a new measurement of a client if one is due, and returns the client's recent traffic.
func (l *watchedClients) measure(i *broker.SessionInfo, now time.Time) Traffic {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.of == nil {
		l.of = map[string][]measurement{}
	}
	all := l.of[i.ClientID]
	if all == nil && len(l.of) >= maxTraffic { // it replaces the client whose last request is the oldest
		last := func(id string) time.Time { return l.of[id][len(l.of[id])-1].at }
		delete(l.of, slices.MinFunc(slices.Collect(maps.Keys(l.of)), func(a, b string) int { return last(a).Compare(last(b)) }))
	}
	if all == nil || now.Sub(all[len(all)-1].at) >= trafficStep {
		all = append(all, measurement{now, i.Since, i.PublishIn, i.PublishOut, i.Queued})
	}
	for len(all) > 1 && (now.Sub(all[1].at) > trafficSpan || len(all) > maxMeasured+1) {
		all = all[1:]
	}
	l.of[i.ClientID] = all
	return trafficOf(all)
}

// trafficOf returns the rates between measurements.
func trafficOf(all []measurement) Traffic {
	first := &all[0]
	t := Traffic{From: first.at.UTC().Truncate(time.Millisecond), Seconds: []float64{}, In: []float64{}, Out: []float64{}, Queued: []int{}}
	for n := range all[1:] {
		before := all[n]
		m := &all[n+1]
		if !m.since.Equal(before.since) || m.in < before.in || m.out < before.out { // another connection counts from 0
			before.in = 0
			before.out = 0
		}
		seconds := m.at.Sub(before.at).Seconds()
		t.Seconds = append(t.Seconds, float64(m.at.Sub(first.at).Milliseconds())/1000)
		t.In = append(t.In, Rounded(float64(m.in-before.in)/seconds))
		t.Out = append(t.Out, Rounded(float64(m.out-before.out)/seconds))
		t.Queued = append(t.Queued, m.queued)
	}
	return t
}
