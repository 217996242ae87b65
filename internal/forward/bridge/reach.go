package bridge

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/packet"
)

// The results of a connection test, from worst to best. Being connected is not enough, because a proxy or a firewall
// can accept a connection that leads nowhere.
const (
	unreached = iota
	connected
	answered
)

// reach implements forward.Spec.Reach. It tests all addresses of the far end, and returns the best result.
func (l *Link) reach(ctx context.Context) (int, error) {
	steps := make([]int, len(l.servers))
	faults := make([]error, len(l.servers))
	var knocking sync.WaitGroup
	for i, server := range l.servers {
		knocking.Go(func() { steps[i], faults[i] = l.knock(ctx, server) })
	}
	knocking.Wait()
	best := slices.Index(steps, slices.Max(steps))
	l.mu.Lock()
	defer l.mu.Unlock()
	if steps[best] == answered && time.Since(l.loginRefused) < refusalMemory {
		return connected, errors.New("the remote broker refuses this node's login")
	}
	return steps[best], faults[best]
}

// refusalMemory is how long Link.reach reports a worse result after the far end has refused this node's login. The
// worse result lets the bridge move to another node, which may have the right password. reach itself never logs in, so
// the bridge has to try the nodes in turn, and must get through them within this time.
const refusalMemory = 10 * time.Minute

// noteLogin records the result of an attempt to connect.
func (l *Link) noteLogin(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch g, _ := errors.AsType[goodbye](err); {
	case err == nil:
		l.loginRefused = time.Time{}
	case g.code == packet.NotAuthorized, g.code == packet.BadUserNameOrPassword:
		l.loginRefused = time.Now()
	}
}

// knock checks that an MQTT broker answers at the given address, without logging in. It sends a CONNECT with a
// nonexistent protocol level, which a broker must refuse [MQTT-3.1.2-2].
//
// A real login, as in Try, could take over the running bridge's session, because some brokers derive the client
// identifier from the user name or the certificate.
func (l *Link) knock(ctx context.Context, server dial.Target) (steps int, _ error) {
	const levelAt, unknownLevel = 8, 100
	_, config, err := l.Credentials()
	if err != nil {
		return unreached, err
	}
	conn, err := server.Dial(ctx, dial.Options{TLS: server.AcceptCommonName(config)})
	if err != nil {
		return unreached, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	b := (&packet.Connect{ClientID: "knock", CleanStart: true}).Append(nil, packet.V311)
	b[levelAt] = unknownLevel
	_, err = conn.Write(b)
	if err == nil {
		_, err = io.ReadFull(conn, b[:1])
	}
	switch {
	case err != nil:
		return connected, err
	case packet.Type(b[0]>>4) != packet.CONNACK:
		return connected, errors.New("the response is not a CONNACK")
	}
	return answered, nil
}
