package mosquittodb

import (
	"cmp"
	"slices"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// held reports whether the broker has received a QoS 2 message from the client, and waits for its PUBREL.
func (d *delivery) held() bool {
	return d.qos == packet.ExactlyOnce && d.id != 0 && (d.state == waitPubrel || d.state == sendPubrec)
}

// unreleased is a message that Mosquitto has accepted, but not published yet.
type unreleased struct {
	id     uint64
	from   *session
	topic  string
	retain bool
}

// release delivers the incoming QoS 2 messages whose PUBREL has not arrived. Mosquitto holds such messages back,
// whereas Myelin publishes before the PUBREL, so they must be appended to the subscribers' queues now.
func (i *importer) release(sessions []*session) error {
	var messages []unreleased
	for _, s := range i.sessions {
		for _, d := range s.held {
			at := i.find(d.message)
			if at == nil || at.expired {
				i.countSkipped(1, "message from a client", "they have expired")
				continue
			}
			m, _, _, err := i.f.record(at.at, random).message(i.saved)
			if err != nil {
				return err
			}
			messages = append(messages, unreleased{at.id, s, m.Topic, m.Retain})
		}
	}
	if len(messages) == 0 {
		return nil
	}
	slices.SortStableFunc(messages, func(a, b unreleased) int { return cmp.Compare(a.id, b.id) })
	for _, m := range messages {
		if m.retain {
			i.newest[m.topic] = m.id
		}
	}
	shared := map[sharedMessage]bool{}
	for _, s := range sessions {
		if err := i.deliver(s, messages, shared); err != nil {
			return err
		}
	}
	return nil
}

// sharedMessage is a message for a member of a shared subscription.
type sharedMessage struct {
	filter topic.Filter
	id     uint64
}

// deliver appends to the queue of session s the messages that match its subscriptions. The map records which messages
// each shared subscription has already received, so that only one member gets each message.
func (i *importer) deliver(s *session, messages []unreleased, shared map[sharedMessage]bool) error {
	got := make([]delivery, len(messages))
	for _, at := range s.subs {
		sub, err := i.f.record(at, random).subscription()
		if err != nil {
			return err
		}
		f := sub.parsed
		for k, m := range messages {
			taken := sharedMessage{f, m.id}
			ownMessage := sub.NoLocal && m.from == s
			if got[k].qos >= sub.QoS || ownMessage || !topic.Match(f.Filter, m.topic) || shared[taken] {
				continue
			}
			shared[taken] = f.Shared()
			got[k] = delivery{message: m.id, sub: sub.ID, qos: sub.QoS, state: maxState, retain: m.retain && sub.RetainAsPublished}
		}
	}
	s.out = append(s.out, slices.DeleteFunc(got, func(d delivery) bool { return d.qos == 0 })...)
	return nil
}
