package replicated

import (
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// A forward moves a message between its queue and its rejected messages by publishing a new message in place of the
// original. One record does both, so that the failure of a node cannot leave two copies. See store.Original.

// replace proposes that m takes the place of the original. Only forwards can subscribe to the topic of m, so the access
// rules do not apply.
func (e *Engine) replace(o *store.Original, m *packet.Publish, c store.Completer, tok uint64) (done bool, err error) {
	r := record{kind: kindReplace, epoch: o.Session.(*handle).epoch, serial: o.LSN, msg: m}
	err = e.writer.add(r, c, tok)
	return err != nil, err
}

// replace publishes the message of r in place of a message of s. The original stays if a full queue refuses the new
// message.
func (st *state) replace(s *session, r *record) error {
	original, inFlight := s.entryOf(r.serial)
	if original.message == nil {
		return store.ErrGone
	}
	if err := st.publish(&record{msg: r.msg}, nil, store.Inbound{}.Kind(r.msg)); err != nil && err != store.ErrNotRetained {
		return err
	}
	answer := kindAck
	if inFlight && original.qos == packet.ExactlyOnce {
		answer = kindPubrec
	}
	st.applyToSession(s, &record{kind: answer, serial: r.serial, fate: store.SetAsideFate})
	return nil
}

// entryOf returns the entry with the given serial. The entry is empty if the session no longer has its message.
func (s *session) entryOf(serial uint64) (_ entry, inFlight bool) {
	if f, ok := s.inflight[serial]; ok {
		return f.entry, true
	}
	if q := &s.queue; q.first <= serial && serial < q.end() {
		return q.entries[serial-q.first], false
	}
	return entry{}, false
}
