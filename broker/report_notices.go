package broker

import (
	"github.com/myelin-mqtt/myelin/internal/base/loglimit"
	"github.com/myelin-mqtt/myelin/internal/core/dialect"
	"github.com/myelin-mqtt/myelin/internal/core/event"
	"github.com/myelin-mqtt/myelin/internal/core/qos"
)

// The functions in this file report events that are not errors, but may help to debug a client. They do not affect what
// the broker does.

// logConnection logs the event Connected or Disconnected, if the options ask for that.
func (c *conn) logConnection(w *worker, e *event.Event) {
	switch {
	case !w.opts.LogConnections || c.isForward():
	case e.Kind == event.Connected:
		c.b.log.Info(loglimit.Connected, "client", e.ClientID, "user", e.Username, "address", e.Address,
			"version", e.Version.String(), "resumed", e.Connect.Resumed)
	case e.Failed:
		c.b.log.Info(loglimit.Disconnected, "client", e.ClientID, "user", e.Username, "address", e.Address,
			"code", e.Code.String(), "err", e.Text)
	default:
		c.b.log.Info(loglimit.Disconnected, "client", e.ClientID, "user", e.Username, "address", e.Address)
	}
}

// logPrefix warns if a topic or a filter begins with a prefix that has a special meaning in EMQX but not here. It logs
// each prefix once per connection.
func logPrefix[T string | []byte](c *conn, name T) {
	if p, ok := dialect.PrefixOf(name); ok && c.s.firstOnConnection(markFirstPrefix<<p) {
		c.b.log.Warn("prefix of EMQX is not supported", "client", c.s.ClientID(), "address", c.io.RemoteAddr(), "topic", string(name),
			"hint", p.Advice())
	}
}

// maxUnacknowledged is the maximum number of Unacknowledged events for one connection.
const maxUnacknowledged = 16

// reportUnacknowledged reports the oldest messages with QoS 1 that the client will get again if it resumes its session.
func (c *conn) reportUnacknowledged(w *worker) {
	s := c.s
	n := 0
	if s.expiry.Load() == 0 || c.isForward() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.out.Send.Unacked(func(id uint16, x *qos.Slot) bool {
		if id != 0 && x.QoS == 1 && x.Msg != nil && x.State != qos.Held {
			w.emit(messageEvent(event.Unacknowledged, s, x.Msg))
			n++
		}
		return id != 0 && n < maxUnacknowledged
	})
}
