package traffic

import (
	"maps"
	"time"
)

// flows counts the messages between clients and topics in one direction. When there is no room for a client-topic pair,
// the pair is counted in a group that is named by a pattern.
type flows struct {
	pairs  map[pair]*flow
	list   []*flow // the values of pairs in any order, for random eviction
	groups map[pair]*flowGroup
}

type pair struct{ client, topic string }

type flow struct {
	pair
	window
}

type flowGroup struct {
	window
	clients, topics recentNames
}

func newFlows() flows { return flows{pairs: map[pair]*flow{}, groups: map[pair]*flowGroup{}} }

// maxPair is the maximum combined length in bytes of a client identifier and a topic that are tracked as a pair.
const maxPair = 2 << 10

func (f *flows) add(now time.Time, random uint64, e *Event, n counts) {
	key := pair{e.Client, e.Topic}
	if x := f.pairs[key]; x != nil {
		x.add(now, n)
		return
	}
	x := &flow{pair: key}
	x.add(now, n)
	if len(e.Client)+len(e.Topic) > maxPair {
		f.group(now, key, x.window)
		return
	}
	f.pairs[key] = x
	if len(f.list) < maxFlows {
		f.list = append(f.list, x)
		return
	}
	at := f.smallest(now, random)
	old := f.list[at]
	f.list[at] = x
	delete(f.pairs, old.pair)
	if !old.idle(now) {
		f.group(now, old.pair, old.window)
	}
}

// smallest samples eight flows and returns the index of the least busy one. Losses weigh heavily, so that a flow with
// losses is rarely evicted.
func (f *flows) smallest(now time.Time, random uint64) (found int) {
	least := -1.0
	for i := range uint64(8) {
		at := int((random + i*0x9e3779b97f4a7c15) % uint64(len(f.list)))
		n := f.list[at].recent(now)
		if size := n.messages + 1000*n.lost; least < 0 || size < least {
			found = at
			least = size
		}
	}
	return found
}

// group adds the counts w to the group that the client-topic pair p belongs to. It is used for pairs that are not
// tracked individually.
func (f *flows) group(now time.Time, p pair, w window) {
	key := pair{Pattern(p.client), general(p.topic)}
	if len(key.topic) > maxPair {
		key.topic = ""
	}
	g := f.groups[key]
	if g == nil && len(f.groups) >= maxGroups {
		maps.DeleteFunc(f.groups, func(_ pair, old *flowGroup) bool { return old.idle(now) })
		if len(f.groups) >= maxGroups {
			key = pair{}
			g = f.groups[key]
		}
	}
	if g == nil {
		g = new(flowGroup)
		f.groups[key] = g
	}
	g.merge(now, w)
	g.clients.add(now, p.client)
	g.topics.add(now, p.topic)
}
