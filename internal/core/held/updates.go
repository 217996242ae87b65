package held

import (
	"slices"

	"github.com/myelin-mqtt/myelin/packet"
)

// updatesByTopic indexes the messages that were held for a SUBSCRIBE. A message stays in the index until it is sent, so
// the index remains valid when one SUBSCRIBE is finished and the next begins.
type updatesByTopic map[string]*topicUpdates

// topicUpdates are the held messages of one topic. Each list is in the order of sending. At least one list has a
// message.
type topicUpdates struct {
	direct, stored []update
	retained       int // how many of the messages have changed the retained message
}

// update is one held message.
type update struct {
	message *packet.Publish
	stored  bool
	place   uint64 // the LSN of a stored message, or else its index among all direct messages that were ever held
	tail    uint64 // stored messages with lower LSNs are older
	subIDs  *[]uint32
	subID   uint32
}

// isFor reports whether the client passes the message to the subscription with this identifier. A subscription without
// an identifier gets all messages that match its filter.
func (u update) isFor(subID uint32) bool {
	return subID == 0 || subID == u.subID || (u.subIDs != nil && slices.Contains(*u.subIDs, subID))
}

func (all *updatesByTopic) add(u update) {
	if *all == nil {
		*all = updatesByTopic{}
	}
	t := (*all)[string(u.message.Topic())]
	if t == nil {
		t = new(topicUpdates)
		(*all)[string(u.message.Topic())] = t
	}
	list := t.listOf(u)
	*list = append(*list, u)
	if u.message.Retain() {
		t.retained++
	}
}

// remove forgets a message that is sent. It ignores a message that was held for another reason.
func (all updatesByTopic) remove(u update) {
	t := all[string(u.message.Topic())]
	if t == nil {
		return
	}
	list := t.listOf(u)
	if len(*list) == 0 || (*list)[0].place != u.place {
		return
	}
	(*list)[0] = update{}
	*list = (*list)[1:]
	if u.message.Retain() {
		t.retained--
	}
	if len(t.direct)+len(t.stored) == 0 {
		delete(all, string(u.message.Topic()))
	}
}

func (t *topicUpdates) listOf(u update) *[]update {
	if u.stored {
		return &t.stored
	}
	return &t.direct
}

// oldest returns the message that will be sent first.
func (t *topicUpdates) oldest() update {
	if len(t.stored) == 0 || (len(t.direct) > 0 && t.direct[0].tail <= t.stored[0].place) {
		return t.direct[0]
	}
	return t.stored[0]
}
