package devices

import (
	"cmp"
	"math"
	"math/rand/v2"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/core/judge"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// place is the position of a device in a sorted list. Its JSON form serves as the paging cursor.
type place struct {
	Key    int64  `json:"k"` // descending
	Name   string `json:"n"`
	Source source `json:"s"`
	index  int32
}

func (p place) compare(o place) int {
	if p.Key != o.Key {
		return cmp.Compare(o.Key, p.Key)
	}
	return cmp.Or(compareNames(p.Name, o.Name), cmp.Compare(p.Source, o.Source))
}

// compareNames compares names case-insensitively, and uses case only to break a tie.
func compareNames(a, b string) int {
	restA := a
	restB := b
	for restA != "" && restB != "" {
		x, sizeA := utf8.DecodeRuneInString(restA)
		y, sizeB := utf8.DecodeRuneInString(restB)
		if x != y && unicode.ToLower(x) != unicode.ToLower(y) {
			return cmp.Compare(unicode.ToLower(x), unicode.ToLower(y))
		}
		restA = restA[sizeA:]
		restB = restB[sizeB:]
	}
	return cmp.Or(cmp.Compare(len(restA), len(restB)), strings.Compare(a, b))
}

// sortKey returns the function that computes place.Key for a sort order.
func (r *roster) sortKey(order string) func(*entry) int64 {
	switch order {
	case "name":
		return func(*entry) int64 { return 0 }
	case "waiting":
		return func(e *entry) int64 { return int64(e.Waiting) }
	case "messages":
		return func(e *entry) int64 { return int64(e.Messages) }
	case "last_seen":
		return r.lastSeenKey
	}
	return func(e *entry) int64 {
		if e.tier != ordinary {
			return -int64(e.tier)
		}
		if e.isOnline() {
			return 2 * int64(e.gravity(r.at))
		}
		return 2*int64(e.gravity(r.at)) + 1
	}
}

// lastSeenKey ranks the devices that are online by their last message, and the others below them.
func (r *roster) lastSeenKey(e *entry) int64 {
	const online = math.MaxInt32 << 8 // above all times
	if e.state != judge.Online {
		return e.reported.lastSeen
	}
	last := max(e.reported.lastSeen, e.connectedAt())
	if r.recent == nil {
		return online + last
	}
	last = max(last, r.recent().byClient[e.ID])
	if e.source == fromZigbee {
		last = max(last, r.recent().byTopic[e.details.topic])
	}
	return online + last
}

// lastMessages holds the times of the latest messages that the broker remembers, in Unix seconds.
type lastMessages struct{ byClient, byTopic map[string]int64 }

func lastMessagesOf(b *broker.Broker) lastMessages {
	last := lastMessages{map[string]int64{}, map[string]int64{}}
	for _, x := range b.RecentActivity().Activities { // the oldest first
		if x.Kind == broker.MessagePublished && x.ClientID != "" {
			last.byClient[x.ClientID] = x.At.Unix()
			last.byTopic[x.Topic] = x.At.Unix()
		}
	}
	return last
}

// first returns the n devices with the highest keys among the given indexes, in sorted order.
func (r *roster) first(some []int32, n int, key func(*entry) int64) []*entry {
	top := api.TopN[place]{N: n, Compare: place.compare}
	for _, i := range some {
		top.Add(place{key(&r.all[i]), r.all[i].name, r.all[i].source, i})
	}
	return each(top.Sorted(), func(p place) *entry { return &r.all[p.index] })
}

// withoutFirst drops the n places that sort first, and returns the rest in no particular order. It rearranges the given
// slice. It uses quickselect, which takes linear time, because fully sorting a large fleet would dominate the cost of a
// page.
func withoutFirst(all []place, n int) []place {
	for from, to := 0, len(all); from < n && n < to; {
		pivot := all[from+rand.IntN(to-from)]
		// all[from:less] sorts before the pivot, and all[less:equal] equals it.
		less := from
		equal := from
		for i := from; i < to; i++ {
			p := all[i]
			switch order := p.compare(pivot); {
			case order < 0:
				all[i] = all[equal]
				all[equal] = all[less]
				all[less] = p
				less++
				equal++
			case order == 0:
				all[i] = all[equal]
				all[equal] = p
				equal++
			}
		}
		if n < less {
			to = less
		} else {
			from = equal
		}
	}
	return all[min(n, len(all)):]
}
