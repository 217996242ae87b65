package bridge

import (
	"fmt"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/forward"
)

// recovery decides when a bridge that has failed works again. A CONNACK does not show that, because the far end may
// hang up on each first message.
type recovery struct {
	pending bool // the forward is still waiting
	ping    int  // the number of the PINGREQ that follows the state message; 0 if the bridge has not failed
}

// beginRecovery is called for a new connection, after its state message.
func (l *Link) beginRecovery(remote *peer) {
	l.recovery = recovery{}
	if l.q.Status().State != forward.Waiting {
		l.q.Up()
		return
	}
	remote.ping()
	l.recovery = recovery{pending: true, ping: remote.pings}
}

// checkRecovery reports that the forward works once the far end has answered the ping, and has taken a message if any
// is waiting.
func (l *Link) checkRecovery(out, in *flow) {
	if !l.recovery.pending || out.to.pongs < l.recovery.ping || out.refusing || in.refusing {
		return
	}
	if out.moved || (len(out.queue) == 0 && l.Status().Queued == 0) {
		l.recovery.pending = false
		l.q.Up()
	}
}

// explainHangUp adds a hint to err if the far end has ended a connection whose only message was the state.
func (l *Link) explainHangUp(out *flow, err error) error {
	onlyState := l.StateTopic != "" && l.Will && !out.moved && len(out.unanswered) == 0
	if !onlyState || out.to.pongs >= l.recovery.ping || !blamesMessage(err, out.to) {
		return err
	}
	remedy := "change `state_topic`, or set `will: false`"
	if l.leaf != nil {
		remedy = "or change `leaf.state_topic`"
	}
	return fault.WithHint(fmt.Errorf("the connection closed right after the state message to %q: %w", l.stateTopic, err),
		"the access rules of "+l.farEnd+" may forbid that topic: allow it there, "+remedy)
}
