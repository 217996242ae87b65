package transport

import (
	"crypto/tls"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/cause"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// distantConn is a client's connection on which each answer of the server takes a round trip.
type distantConn struct {
	net.Conn
	roundTrip time.Duration
	answered  bool // the client has read since its last write
}

func (c *distantConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.answered = true
	return n, err
}

func (c *distantConn) Write(p []byte) (int, error) {
	if c.answered {
		time.Sleep(c.roundTrip)
	}
	c.answered = false
	return c.Conn.Write(p)
}

// Each round trip takes longer than a silent connection may take on a crowded server.
func TestADistantClientGetsIntoACrowdedServer(t *testing.T) {
	t.Parallel()
	for _, scheme := range []string{"tls", "wss"} {
		eachVersion(t, scheme, func(t *testing.T, o Options, client *tls.Config) {
			t.Parallel()
			wait.InTime(t, 2500*time.Millisecond, func(t *wait.Attempt, limit time.Duration) {
				o.ConnectTimeout = limit
				s, ln := serve(t, admittingEcho(), scheme, o)
				s.waiting.n.Add(int64(s.o.MaxConnecting/2 + 1))
				t.BeginAt(time.Now().Add(-limit)) // each step has a limit, so any failure may be the machine's
				raw, err := net.Dial("tcp", ln.Addr().String())
				if err != nil {
					t.Fatal(err)
				}
				defer raw.Close()
				nc := tls.Client(&distantConn{Conn: raw, roundTrip: limit * 2 / 5}, client)
				message := frame(1, 20)
				if scheme == "tls" {
					send(t, nc, message)
				} else {
					send(t, nc, []byte(upgradeRequest))
					expect(t, nc, []byte("HTTP/1.1 101"))
					send(t, nc, clientFrame(0x82, message))
				}
				wait.Until(t, "the end of connecting", func() bool { return s.waiting.n.Load() == int64(s.o.MaxConnecting/2+1) })
				if st := s.Stats(); st.Open != 1 {
					t.Errorf("got %+v, want an open connection", st)
				}
			})
		})
	}
}

func TestAQueuedClientThatLeavesGetsNoSignature(t *testing.T) {
	eachDriver(t, func(t *testing.T, driver string) {
		hellos := make(chan struct{}, 10)
		config := serverTLS()
		config.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
			hellos <- struct{}{}
			return nil, nil
		}
		r := newRefuser(t, Options{Driver: driver, MaxHandshakes: 1, ConnectTimeout: time.Hour}, "tls", config)
		s := r.ln.s
		send(t, r.dial(t), hello(t))
		wait.Receive(t, "the first handshake", hellos)
		queued := r.dial(t)
		send(t, queued, hello(t))
		wait.Until(t, "a queued handshake", func() bool { return s.ConnectLoad().Handshakes == 2 })
		_ = queued.Close()
		r.expect(t, cause.Crowded)
		if n, st := s.ConnectLoad().Handshakes, s.Stats(); n != 1 || len(hellos) != 0 || st.Crowded != 1 || st.RefusedTLS != 0 {
			t.Errorf("%d handshakes are left and %d more have started; counters: %+v", n, len(hellos), st)
		}
	})
}

func TestAnAddressThatHasStalledWaitsBehindOthers(t *testing.T) {
	r := newRefuser(t, Options{ConnectTimeout: tickLen}, "tls", serverTLS())
	stalled := r.dial(t)
	send(t, stalled, hello(t))
	r.expect(t, cause.SlowHandshake)
	if !r.ln.s.stalled.has(stalled.LocalAddr().(*net.TCPAddr).AddrPort().Addr().Unmap()) {
		t.Error("the address of a stalled handshake was not recorded")
	}
	q := queueOfOne(false)
	q.enter(&ticket{})
	suspect := &ticket{arrived: time.Now(), isSuspect: true, notify: func() {}}
	other := &ticket{arrived: time.Now(), notify: func() {}}
	q.enter(suspect)
	q.enter(other)
	for _, want := range []*ticket{other, suspect} {
		q.compute()()
		if !q.enter(want) {
			t.Errorf("the turn has not gone to %+v", want)
		}
	}
}

func TestRunningHandshakesLeaveRoomForOtherConnections(t *testing.T) {
	eachDriver(t, func(t *testing.T, driver string) {
		s, ln := serve(t, admittingEcho(), "tls", Options{Driver: driver, MaxConnecting: 8, ConnectTimeout: time.Hour})
		crowd(t, ln, 8, hello(t))
		wait.Until(t, "eight handshakes", func() bool { return s.ConnectLoad().Handshakes == 8 })
		if got := s.handshaking(); got > 7 {
			t.Errorf("%d handshakes are running, want fewer than MaxConnecting", got)
		}
	})
}

func TestATimeoutNamesItsSetting(t *testing.T) {
	r := newRefuser(t, Options{ConnectTimeout: tickLen}, "tls", serverTLS())
	for _, input := range [][]byte{hello(t), nil} {
		send(t, r.dial(t), input)
		if err := wait.Receive(t, "refusal", r.refused); !strings.Contains(err.Error(), "limits.connect_timeout") {
			t.Errorf("got %q, want it to name limits.connect_timeout", err)
		}
	}
}

func TestStalledHandshakesDoNotUseUpTheLimitOfTheirAddress(t *testing.T) {
	t.Parallel()
	eachDriver(t, func(t *testing.T, driver string) {
		t.Parallel()
		r := newRefuser(t, Options{Driver: driver, ConnectTimeout: 2 * time.Hour}, "tls", serverTLS())
		limits := r.ln.s.handshakeLimits
		limits.mu.Lock()
		limits.grace = time.Millisecond
		limits.mu.Unlock()
		r.ln.SetAccess(Access{MaxConnectingPerAddr: 4})
		crowd(t, r.ln, 3, hello(t))
		r.expect(t, cause.Crowded)
	})
}
