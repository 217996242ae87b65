package session

import (
	"math"

	"github.com/myelin-mqtt/myelin/packet"
)

// NeverExpires is the Session Expiry Interval of a session that exists for ever.
const NeverExpires = math.MaxUint32

// Timers holds the times at which the will of an absent client is published and its session ends. 0 means never. The
// caller chooses the unit.
type Timers struct{ Will, End int64 }

// WillAt returns when the will of a disconnected client is published: after the will's delay or at the end of the
// session, whichever comes first (3.1.3.2.2). The parameter since is when the client left, in any unit of time. The
// parameter second is the number of such units per second. [MQTT-3.1.2-8]
func WillAt(since, second int64, delay, expiry uint32) int64 {
	return since + second*int64(min(delay, expiry))
}

// EndAt returns when the session of a disconnected client expires, or 0 if it never does. The parameter since is when
// the client left, in any unit of time. The parameter second is the number of such units per second. [MQTT-4.1.0-2]
func EndAt(since, second int64, expiry uint32) int64 {
	if expiry == NeverExpires {
		return 0
	}
	return since + second*int64(expiry)
}

// LimitExpiry caps a Session Expiry Interval at limit. A limit of 0 means no limit.
func LimitExpiry(expiry, limit uint32) uint32 {
	if limit == 0 {
		return expiry
	}
	return min(expiry, limit)
}

// Due reports whether the will is due and whether the session has expired at the time now.
func (t Timers) Due(now int64) (will, end bool) {
	return t.Will != 0 && now >= t.Will, t.End != 0 && now >= t.End
}

// Next returns the time of the timer that is due first, or 0 if neither is set.
func (t Timers) Next() int64 {
	if t.Will == 0 || (t.End != 0 && t.End < t.Will) {
		return t.End
	}
	return t.Will
}

// Deadline returns the Unix second from which a message has expired, or 0 if it does not expire. [MQTT-3.3.2-5]
func Deadline(m *packet.Publish) uint32 {
	expiry, expires := m.Expiry()
	if !expires {
		return 0
	}
	deadline := uint64(m.At) + uint64(expiry)
	if expiry > 0 {
		deadline++ // see packet.Publish.Left
	}
	return uint32(min(max(1, deadline), math.MaxUint32))
}

// Earliest is a lower bound on the expiry times of the messages in a queue, or 0 if no message expires. It avoids
// searching a full queue for expired messages when there can be none.
type Earliest uint32

// Add notes the deadline of a message in the queue.
func (e *Earliest) Add(deadline uint32) {
	if deadline != 0 && (*e == 0 || deadline < uint32(*e)) {
		*e = Earliest(deadline)
	}
}

// Reset reports whether a message may have expired by now. If so, it clears e, and the caller must rebuild e by calling
// Sift for each queued message.
func (e *Earliest) Reset(now uint32) (search bool) {
	if search = *e != 0 && now >= uint32(*e); search {
		*e = 0
	}
	return search
}

// Sift reports whether a message has expired. If not, it notes the deadline.
func (e *Earliest) Sift(deadline, now uint32) (expired bool) {
	if expired = deadline != 0 && now >= deadline; !expired {
		e.Add(deadline)
	}
	return expired
}
