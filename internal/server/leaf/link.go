// Package leaf joins a single broker to a cluster, or to any other broker that speaks MQTT 5.
//
// A Link is a client of both, with a durable session on each side. It stores no message itself. It passes each PUBLISH
// on with its packet identifier, and passes the acknowledgements back. The handshakes of QoS 1 and 2 thus run between
// the two brokers' stores, and survive whatever those survive. Package client cannot do this, because it chooses
// packet identifiers itself.
//
// Start with Link.Run. session.go prepares the two sessions, and flow.go forwards the messages of one direction.
package leaf

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/dial"
)

const (
	// firstPause is the pause before a refused message is sent again, and before the second connection attempt. The
	// pause between attempts doubles after each round of addresses, up to longestPause times as much.
	firstPause   = 250 * time.Millisecond
	longestPause = 120
	// stableAfter is how long a line has to be up before the pause is short again.
	stableAfter = time.Minute
)

// Link connects a broker to its cluster.
type Link struct {
	o       Options
	broker  *broker.Broker
	session *broker.LeafSession
	servers []dial.Target

	mu     sync.Mutex
	status Status
}

// Open prepares the local session, which keeps messages from then on. Call it before the broker accepts clients.
// o.Join must not be empty.
func Open(ctx context.Context, b *broker.Broker, o Options) (*Link, error) {
	if err := o.Check(); err != nil {
		return nil, err
	}
	o.pause = cmp.Or(o.pause, firstPause)
	l := &Link{o: o, broker: b, session: broker.NewLeafSession(b), status: Status{Name: o.Name, Since: time.Now()}}
	for _, url := range o.Join {
		server, _ := dial.Parse(url) // Check has parsed it
		l.servers = append(l.servers, server)
	}
	if err := l.session.Reserve(); err != nil {
		return nil, err
	}
	return l, l.save(ctx, readNotes(b))
}

// Run keeps the line up until ctx ends. It never gives up.
func (l *Link) Run(ctx context.Context) {
	logged := map[dial.Target]time.Time{}
	for attempt, failures := 0, 0; ; attempt++ {
		server := l.servers[attempt%len(l.servers)]
		err := l.serve(ctx, server)
		was := l.setDown(server, err)
		switch {
		case ctx.Err() != nil:
			return
		case was.Up:
			l.o.Logger.Warn("leaf: the line is down", "server", server.String(), "queued", queued(l.broker), "err", err)
			if clear(logged); time.Since(was.Since) > stableAfter {
				failures = 0
			}
		case time.Since(logged[server]) > 10*time.Minute:
			logged[server] = time.Now()
			l.o.Logger.Warn("leaf: cannot connect, still trying", "server", server.String(), "queued", queued(l.broker), "err", err)
		}
		pause := l.o.pause // before the next address of this round
		if failures++; failures%len(l.servers) == 0 {
			pause *= min(time.Duration(1)<<min(failures/len(l.servers)-1, 10), longestPause)
		}
		if clock.Sleep(ctx, pause-rand.N(pause/2)) != nil {
			return
		}
	}
}

// serve connects to both brokers, and forwards messages until that fails. The local session has a connection only
// while the line is up, so that its messages otherwise wait and expire like those of any absent client.
func (l *Link) serve(ctx context.Context, server dial.Target) error {
	if err := l.save(ctx, readNotes(l.broker)); err != nil { // an operator may have ended the session
		return err
	}
	remote, err := l.connectRemote(ctx, server)
	if err != nil {
		return err
	}
	defer remote.close()
	denied, err := l.pair(ctx, remote)
	if err != nil {
		return err
	}
	local, err := l.connectLocal(ctx)
	if err != nil {
		return fmt.Errorf("connect to the leaf's own broker: %w", err)
	}
	defer local.close()
	l.announce(remote)
	l.update(func(s *Status) {
		s.Up, s.Since, s.Server, s.Problem, s.DeniedFilters = true, time.Now(), server.String(), "", denied
		s.Connects++
	})
	l.o.Logger.Info("leaf: the line is up", "server", server.String(), "name", l.o.Name, "queued", queued(l.broker))
	return l.relay(ctx, local, remote)
}

// relay forwards packets in both directions. It never waits for one broker, which might itself wait to be read.
func (l *Link) relay(ctx context.Context, local, remote *peer) error {
	out, in := l.newFlow(Out, local, remote, l.o.remoteTopic), l.newFlow(In, remote, local, l.o.localTopic)
	tick := time.NewTicker(l.o.pause)
	defer tick.Stop()
	err := cmp.Or(dispatch(local.takeEarly(), out, in), dispatch(remote.takeEarly(), in, out))
	for err == nil {
		out.advance()
		in.advance()
		select {
		case <-ctx.Done():
			err = ctx.Err()
		case b := <-local.received:
			err = dispatch(b, out, in)
		case b := <-remote.received:
			err = dispatch(b, in, out)
		case local.writer() <- local.unsent:
			local.unsent = nil
		case remote.writer() <- remote.unsent:
			remote.unsent = nil
		case <-tick.C:
			err = cmp.Or(remote.keepAlive(), local.keepAlive(), out.retry(), in.retry())
		}
	}
	out.advance() // the last answers count, or a message that ends the connection would be sent forever
	local.disconnect(ctx)
	return err
}
