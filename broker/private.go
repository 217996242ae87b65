package broker

import (
	"net"

	"github.com/myelin-mqtt/myelin/internal/core/ownclient"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/core/transport"
)

// isPrivate reports whether only this process can connect to a listener. Authentication and access rules do not apply
// to its clients.
func isPrivate(listener string) bool {
	return listener == store.ForwardListener || listener == ownclient.CtlListener
}

// DialCtl returns an in-process connection for a client that the API has admitted. The client has no user name and no
// presence message, may use all topics, and does not count towards MaxConnections. Otherwise it is an ordinary client.
func (p forProgram) DialCtl() (net.Conn, error) { return p.b.dialPrivate(p.b.ctlListener) }

// dialPrivate returns a connection to a private listener, unless the broker is closed.
func (b *Broker) dialPrivate(listener func() *transport.Listener) (net.Conn, error) {
	b.apiCalls.RLock()
	defer b.apiCalls.RUnlock()
	if b.isClosed() {
		return nil, ErrClosed
	}
	return listener().Connect()
}
