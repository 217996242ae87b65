package broker

import (
	"context"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/packet"
)

// Redirection specifies where a broker redirects its clients.
type Redirection struct {
	// Servers are given to MQTT 5 clients in turn, as the Server Reference. The list may be empty.
	Servers []string
	// Permanent selects reason code 0x9D (Server moved) instead of 0x9C (Use another server).
	Permanent bool
	// Rate is how many clients are disconnected per second. Default: 100.
	Rate int
}

// Redirect refuses new clients and gradually disconnects the connected clients, until stop is called. Then the broker
// accepts clients again, and Redirect may be called again. Connected clients get a DISCONNECT only with
// Options.ShutdownDisconnect.
func (b *Broker) Redirect(r Redirection) (stop func()) {
	if r.Rate <= 0 {
		r.Rate = 100
	}
	b.redirection.Store(&r)
	stopTask := background.Start(context.Background(), func(ctx context.Context) { b.redirectClients(ctx, r.Rate) })
	return func() {
		stopTask()
		b.redirection.CompareAndSwap(&r, nil)
	}
}

func (b *Broker) redirectClients(ctx context.Context, rate int) {
	const steps = 10 // per second
	var left []*conn
	for credit := 0; clock.Sleep(ctx, time.Second/steps) == nil && !b.isClosed(); credit %= steps {
		if len(left) == 0 { // some may have been connecting the last time
			b.registry.eachConnected(func(c *conn) { left = append(left, c) })
		}
		for credit += rate; credit >= steps && len(left) > 0; credit -= steps {
			left[0].signal(sigRedirect)
			left = left[1:]
		}
	}
}

func (r *Redirection) code() packet.Reason {
	if r != nil && r.Permanent {
		return packet.ServerMoved
	}
	return packet.UseAnotherServer
}

// serverReference returns the next server to redirect a client to, or "" if code is not the code of a current
// redirection.
func (b *Broker) serverReference(code packet.Reason) string {
	r := b.redirection.Load()
	if r == nil || code != r.code() || len(r.Servers) == 0 {
		return ""
	}
	return r.Servers[b.redirected.Add(1)%uint64(len(r.Servers))]
}

// sendAway ends the connection of a client that should reconnect. It sends a DISCONNECT only with
// Options.ShutdownDisconnect, because some clients never reconnect after that packet.
func (c *conn) sendAway(w *worker, code packet.Reason, text string) error {
	if !w.opts.ShutdownDisconnect {
		return c.close(code, text)
	}
	return c.disconnect(w, code, text)
}
