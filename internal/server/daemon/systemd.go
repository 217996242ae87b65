package daemon

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/internal/server/systemd"
)

// statusEvery is how often systemd is told how many clients there are.
const statusEvery = 10 * time.Second

// notify sends a state notification to systemd. It does nothing unless systemd started the program.
func (d *daemon) notify(state ...string) {
	if err := d.manager.Notify(state...); err != nil {
		d.Log.Warn("cannot notify systemd", "err", err)
	}
}

// notifySystemd reports the broker's status to systemd until the returned function is called. It feeds the watchdog
// only while the event loops and the store work, so that systemd restarts a broker that hangs.
func (d *daemon) notifySystemd(ctx context.Context) (stop func()) {
	if d.manager == nil {
		return func() {}
	}
	every := statusEvery
	if w := d.manager.Watchdog(); w > 0 {
		every = min(every, w/3)
	}
	return background.Start(context.Background(), func(stopped context.Context) {
		tick := time.NewTicker(max(every, time.Millisecond))
		defer tick.Stop()
		for leaving := ctx.Done(); ; {
			select {
			case <-tick.C:
				if isHealthy(d.Broker, every) {
					d.notify("WATCHDOG=1", d.status())
				}
			case <-leaving:
				leaving = nil
				d.notify("STOPPING=1", "STATUS=Shutting down",
					fmt.Sprint("EXTEND_TIMEOUT_USEC=", (time.Duration(d.stops.grace.Load())+stopTime+time.Second).Microseconds()))
			case <-stopped.Done():
				return
			}
		}
	})
}

// isHealthy reports whether the store works and every event loop lags less than the given time.
func isHealthy(b *broker.Broker, within time.Duration) bool {
	return b.Healthy() == nil && b.Stats().LoopLag < within
}

func (d *daemon) status() string {
	text := fmt.Sprintf("STATUS=%d clients connected, %d listeners", d.Broker.Stats().Connected, len(d.Broker.Addresses()))
	if last, _ := d.reloads.state(); len(last.faults) > 0 {
		text += "; configuration not reloaded: " + strings.Join(strings.Fields(last.faults[0].String()), " ") // one line
	}
	return text
}

// takeSockets assigns the sockets that systemd has opened to the broker's listeners. A listener with a `systemd`
// setting gets the socket of that name. Other listeners are matched by address.
func takeSockets(to []broker.Listener, c config.Config, env []string) error {
	sockets, err := systemd.Sockets(config.Getenv(env), os.Getpid())
	if err != nil {
		return err
	}
	for i, l := range c.Listeners {
		for k, s := range sockets {
			if s.Listener != nil && ownsSocket(l, s) {
				to[i].Open = s.Listener
				sockets[k].Listener = nil
				break
			}
		}
		if l.Systemd != "" && to[i].Open == nil {
			return fault.WithHint(fmt.Errorf("listener %s: systemd has opened no socket %q", l.URL, l.Systemd),
				"start the socket's unit, which has FileDescriptorName="+l.Systemd)
		}
	}
	for _, s := range sockets {
		if s.Listener != nil {
			err = errors.Join(err,
				fmt.Errorf("no listener matches the socket %q on %s that systemd has opened", s.Name, s.Addr()),
				s.Close())
		}
	}
	if err != nil {
		return fault.WithHint(err, "add a listener with the socket's address, or with `systemd: NAME`")
	}
	return nil
}

// checkSockets returns an error for each listener without authentication whose socket from systemd is open to other
// machines. The listener's URL does not show that, because a named socket can have any address.
func (d *daemon) checkSockets(c config.Config) error {
	var faults fault.Faults
	for _, l := range c.Listeners {
		at, isTCP := d.sockets[l.URL].(*net.TCPAddr)
		if isTCP && !at.IP.IsLoopback() && !mayBePublic(l, c) {
			faults = append(faults, publicListener(fault.Fault{Where: "systemd's socket on " + at.String()}, l))
		}
	}
	return faults.Err()
}

// socketAddresses returns the addresses of the sockets that takeSockets has assigned, by the URL of their listener.
func socketAddresses(listeners []broker.Listener) map[string]net.Addr {
	all := map[string]net.Addr{}
	for _, l := range listeners {
		if l.Open != nil {
			all[l.URL] = l.Open.Addr()
		}
	}
	return all
}

// ownsSocket reports whether the socket s is meant for the listener l.
func ownsSocket(l config.Listener, s systemd.Socket) bool {
	if l.Systemd != "" {
		return l.Systemd == s.Name
	}
	return sameAddress(l.URL, s.Addr())
}

// sameAddress reports whether a socket has the address of a listener.
func sameAddress(listener string, at net.Addr) bool {
	u, err := url.Parse(listener)
	if err != nil {
		return false
	}
	if u.Scheme == "unix" || at.Network() == "unix" {
		return u.Scheme == at.Network() && u.Host+u.Path == at.String()
	}
	want, err := net.ResolveTCPAddr("tcp", u.Host)
	have, ok := at.(*net.TCPAddr)
	if err != nil || !ok || want.Port != have.Port {
		return false
	}
	everywhere := want.IP == nil || want.IP.IsUnspecified()
	return (everywhere && have.IP.IsUnspecified()) || want.IP.Equal(have.IP)
}
