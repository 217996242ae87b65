package sink

import (
	"cmp"
	"fmt"

	"github.com/myelin-mqtt/myelin/internal/forward"
)

// InfluxDB keeps one value for each series, field and timestamp, and a later write replaces it.
//
//   - A time that the device states is written exactly, so a later message revises the value. Only an element that
//     would replace a value of its own message moves to the next free nanosecond.
//   - A time of arrival is a whole millisecond, which the messages of a burst share. The digits below it come from the
//     message's first position in the queue, so they are the same in each attempt.

const (
	nanosInMilli = 1_000_000
	// placeStep is the distance in nanoseconds between the points of consecutive messages that have several records. It
	// exceeds maxRecords, and is prime so that its multiples spread over the whole millisecond.
	placeStep = 10_007
)

// slot is a series and a timestamp within one message.
type slot struct {
	tags  string
	nanos int64
}

// placePoints assigns an InfluxDB timestamp to each record of one message.
func (s *sink) placePoints(all []*record) {
	var shared []slot
	taken := map[slot][]*record{}
	for _, r := range all {
		r.nanos = r.at.UnixNano()
		if !r.ownTime && r.nanos%nanosInMilli == 0 {
			place := forward.FirstPosition(r.Message)
			if s.each != nil || r.unsetClock || len(all) > 1 {
				place = place*placeStep + uint64(r.index)
			}
			r.nanos += int64(place % nanosInMilli)
			continue
		}
		at := slot{fmt.Sprintf("%q", r.tags), r.nanos}
		taken[at] = append(taken[at], r)
		if len(taken[at]) == 2 {
			shared = append(shared, at)
		}
	}
	for _, at := range shared {
		for _, r := range s.colliding(taken[at]) {
			for taken[at] != nil {
				at.nanos++
			}
			taken[at] = []*record{r}
			r.nanos = at.nanos
		}
	}
}

// colliding returns the records that have a field in common with an earlier record.
func (s *sink) colliding(all []*record) (some []*record) {
	seen := map[string]*record{}
	for _, r := range all {
		collides := false
		see := func(name string) {
			collides = collides || cmp.Or(seen[name], r) != r
			seen[name] = r
		}
		numbers, _, _ := r.fields() // the write reports the error
		for _, f := range numbers {
			see(f.Name)
		}
		for i, text := range r.texts {
			if text != "" {
				see(s.texts.names[i])
			}
		}
		if collides {
			some = append(some, r)
		}
	}
	return some
}
