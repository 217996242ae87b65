package probe

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/internal/dial/raw"
	"github.com/myelin-mqtt/myelin/packet"
)

// line counts the bytes of all connections of a run.
type line struct {
	sent, received atomic.Int64
}

// counted is a connection that counts the bytes on the wire, including TLS overhead.
type counted struct {
	net.Conn
	l   *line
	tcp syscall.RawConn // nil if it is not a TCP connection
}

func (l *line) counted(c net.Conn) net.Conn {
	k := counted{Conn: c, l: l}
	if t, ok := c.(*net.TCPConn); ok {
		k.tcp, _ = t.SyscallConn() // nil after an error, which the next read reports too
	}
	return k
}

func (c counted) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.l.received.Add(int64(n))
	if c.tcp != nil && n > 0 {
		acknowledge(c.tcp)
	}
	return n, err
}

func (c counted) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	c.l.sent.Add(int64(n))
	return n, err
}

// establish opens a connection by calling the callback, which must use raw.Client.Dial or raw.Client.Open. It measures
// each phase of connecting, and enforces each phase's timeout.
func establish[C any](ctx context.Context, r *Run, open func(context.Context) (C, error)) (c C, err error) {
	if err := r.resolve(ctx); err != nil {
		return c, err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	r.Enter(TCP)
	timer := time.AfterFunc(r.Limit(TCP), func() { cancel(context.DeadlineExceeded) })
	defer timer.Stop()
	r.client.Net.Phase = func(e dial.Event) {
		r.event(e)
		if e.Err != nil {
			return
		}
		timer.Stop()
		if next, more := r.after(e.Phase); more {
			r.Enter(next)
			timer.Reset(r.Limit(next))
		}
	}
	c, err = open(ctx)
	r.client.Net.Phase = nil
	if e, ok := errors.AsType[*dial.Error](err); ok && ctx.Err() != nil {
		e.Err = context.Cause(ctx)
		if all := r.client.Net.Addresses; e.Phase == dial.TCP && len(all) > 1 {
			e.Address = strings.Join(all, " or ")
		}
	}
	return c, err
}

// dial makes a connection without MQTT.
func (r *Run) dial(ctx context.Context) (net.Conn, error) { return r.client.Dial(ctx, r.client.Net) }

// after returns the phase of connecting that follows p.
func (r *Run) after(p dial.Phase) (next Phase, more bool) {
	switch s := r.client.Server.Scheme; {
	case p == dial.TCP && (s == "tls" || s == "wss"):
		return TLS, true
	case (p == dial.TCP || p == dial.TLS) && (s == "ws" || s == "wss"):
		return WebSocket, true
	}
	return 0, false
}

// resolve looks up the server's addresses, once per run. The run's first connection tries all the addresses, as an
// ordinary client would.
func (r *Run) resolve(ctx context.Context) error {
	t := r.client.Server
	o := r.net
	if r.Result.Address != "" {
		return nil
	}
	address := t.Path
	if t.Scheme != "unix" {
		r.Enter(DNS)
		limited, cancel := context.WithTimeout(ctx, r.Limit(DNS))
		defer cancel()
		o.Phase = r.event
		all, err := t.Resolve(limited, o)
		if err != nil {
			return err
		}
		address = all[0]
		r.client.Net.Addresses = all
	}
	r.Result.Address = address
	below := o.Dial
	if below == nil {
		below = new(net.Dialer).DialContext
	}
	r.client.Net.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := below(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return r.line.counted(c), nil
	}
	return nil
}

// event records a phase of connecting, the address that has answered, and the server's certificate.
func (r *Run) event(e dial.Event) {
	if e.Err == nil {
		r.span(Phase(e.Phase-dial.DNS), e.Begin, e.End)
	}
	if e.Err == nil && e.Phase == dial.TCP {
		r.Result.Address = e.Address
		r.client.Net.Addresses = []string{e.Address} // further connections of the run must reach the same server
	}
	if e.State != nil && len(e.State.PeerCertificates) > 0 && r.Result.CertificateEnd.IsZero() {
		first, authority := dial.FirstToExpire(e.State)
		r.Result.CertificateEnd = first.NotAfter
		r.tls = e.State
		if !r.discreet {
			r.Result.CertificateAuthority = authority
		}
	}
}

// connect establishes an MQTT connection. It sets the fields of the CONNECT packet that the probe's configuration
// defines.
func (r *Run) connect(ctx context.Context, k packet.Connect) (*raw.Conn, error) {
	c, err := establish(ctx, r, func(ctx context.Context) (*raw.Conn, error) { return r.client.Open(ctx, r.version) })
	if err != nil {
		return nil, err
	}
	if k.ClientID == "" {
		k.ClientID = r.client.NewID()
	}
	if r.ClientID != "" && r.claim != nil {
		r.claim(r.Name, k.ClientID, r.shown, r.Result.Address)
	}
	k.KeepAlive = uint16(r.KeepAlive / time.Second)
	k.User = r.marks()
	r.begin(c, Connect)
	if err := c.Handshake(ctx, k); err != nil {
		return nil, r.client.Server.AddHint(err)
	}
	if err := c.Accepted(); err != nil {
		return nil, err
	}
	r.span(Connect, c.Wrote, c.At)
	if limit := c.Connack.MaxQoS; limit != nil {
		r.client.MaxQoS = *limit
		if *limit < r.qos {
			return nil, r.fail(FailResponse, "the server supports at most QoS %d, but the probe uses %d", *limit, r.qos)
		}
	}
	if a := c.Connack.RetainAvailable; a != nil {
		r.client.NoRetain = !*a
	}
	return c, r.updateKeys(ctx, c)
}
