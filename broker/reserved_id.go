package broker

import (
	"strconv"

	"github.com/myelin-mqtt/myelin/packet"
)

// idReserver is an Authenticator that binds users to client identifiers.
type idReserver interface {
	// ReservedFor returns the user for whom a client identifier is reserved, or "" if username may use it.
	ReservedFor(clientID, username string) string
}

// refuseReservedID refuses a client whose identifier is bound to another user. A user who already has the session keeps
// it. Otherwise whoever may add users could lock out any client.
func (c *conn) refuseReservedID(w *worker) error {
	u := c.connect
	r, ok := w.opts.Authenticator.(idReserver)
	if !ok {
		return nil
	}
	bound := r.ReservedFor(u.id, u.Username)
	if bound == "" || isPrivate(c.io.Listener().URL()) || c.ownsSession(w) {
		return nil
	}
	const text = "the client identifier is reserved for another user"
	return c.refuseConnectFor(w, packet.NotAuthorized, text,
		text+": log in as "+strconv.Quote(bound)+", or release it with `myelin ctl user set "+bound+" --client-id ''`")
}

// ownsSession reports whether the session of the client's identifier exists and belongs to the client's user.
func (c *conn) ownsSession(w *worker) bool {
	u := c.connect
	if u.Username == "" {
		return false
	}
	if c.b.cluster != nil {
		s, _ := c.b.cluster.Session(u.id)
		return s.Owner == u.Username
	}
	return c.b.registry.belongsTo(u.id, c.userTag(w))
}

// belongsTo reports whether the session of a client identifier exists and has this user tag.
func (r *registry) belongsTo(id string, user uint32) bool {
	sh := r.shard(id)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	s := sh.sessions.Get(id)
	return s != nil && s.userTag == user
}
