package check

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/dial/raw"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/faulty"
	"github.com/myelin-mqtt/myelin/test/port"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// slow are the checks that wait for seconds to pass.
func slow() []string {
	return []string{"keep-alive", "message-expiry", "session-expiry", "will-delay"}
}

// TestOwnBroker: our broker keeps every promise, and nothing of the checks is left in it.
func TestOwnBroker(t *testing.T) {
	t.Parallel()
	b, address := startBroker(t, broker.Options{})
	for _, f := range runChecks(t, options(t, address)) {
		if f.Status == Broken || f.Status == Unknown {
			t.Errorf("%s: got %s (%s), want neither broken nor unknown", f.Name, f.Status, f.Detail)
		}
	}
	leftovers(t, b)
}

// leftovers describes the state that remains in a broker after its connections have ended.
func leftovers(t testing.TB, b *broker.Broker) {
	t.Helper()
	wait.Until(t, "the end of all connections", func() bool { return b.Stats().Connected == 0 })
	if s := b.Stats(); s.Sessions > 0 || s.Retained > 0 || s.Subscriptions > 0 {
		t.Errorf("%d sessions, %d subscriptions and %d retained messages are left", s.Sessions, s.Subscriptions, s.Retained)
	}
}

// TestOwnBrokerVariants does the same over WebSocket, and with the older versions.
func TestOwnBrokerVariants(t *testing.T) {
	t.Parallel()
	b, tcp := startBroker(t, broker.Options{})
	ws, err := b.Listen(broker.Listener{URL: "ws://127.0.0.1:0/mqtt"})
	if err != nil {
		t.Fatal(err)
	}
	for _, x := range []struct {
		address string
		version packet.Version
	}{{ws, 0}, {tcp, packet.V311}, {tcp, packet.V31}} {
		o := options(t, x.address)
		o.Version, o.Skip = x.version, slow()
		for _, f := range runChecks(t, o) {
			if f.Status == Broken || f.Status == Unknown {
				t.Errorf("%s, version %v: %s: got %s (%s), want neither broken nor unknown",
					x.address, x.version, f.Name, f.Status, f.Detail)
			}
		}
	}
	leftovers(t, b)
}

// TestAbsent checks that a feature that the server does not offer is reported as absent, and that the server is tested
// for refusing it.
func TestAbsent(t *testing.T) {
	_, address := startBroker(t, broker.Options{
		Retain: broker.RetainOptions{Disabled: true}, TopicAliasMaximum: -1, RefuseEmptyClientID: true,
	})
	found := runChecks(t, options(t, address, "retained", "retain-unavailable", "topic-alias",
		"alias-maximum", "client-id-empty", "connack", "will-retained"))
	for name, want := range map[string]Finding{
		"retained":           {Status: Absent, Detail: "CONNACK has Retain Available 0"},
		"will-retained":      {Status: Absent, Detail: "CONNACK has Retain Available 0"},
		"retain-handling":    {Status: Absent, Detail: "CONNACK has Retain Available 0"},
		"retain-unavailable": {Status: Kept, Detail: "DISCONNECT Retain not supported (0x9A)"},
		"topic-alias":        {Status: Absent, Detail: "CONNACK has Topic Alias Maximum 0"},
		"alias-maximum":      {Status: Kept, Detail: "0; alias 1: DISCONNECT Topic alias invalid (0x94)"},
		"client-id-empty":    {Status: Absent, Detail: "CONNACK Client identifier not valid (0x85)"},
		"connack":            {Status: Kept, Detail: "receive maximum 1024; packets up to 16 MiB; topic aliases 0; no retained messages"},
	} {
		if f := found[name]; f.Status != want.Status || f.Detail != want.Detail {
			t.Errorf("%s: got %s: %s; want %s: %s", name, f.Status, f.Detail, want.Status, want.Detail)
		}
	}
	if got := found["connack"].Values["retain_available"]; got != false {
		t.Errorf("retain_available: got %v, want false", got)
	}
}

// denyAll is an Authorizer that denies everything.
type denyAll struct{}

func (denyAll) Access(*broker.AccessRequest, func()) broker.Decision { return broker.Deny }
func (denyAll) Epoch() uint32                                        { return 0 }

// TestDenied checks that denied access does not count as a broken promise.
func TestDenied(t *testing.T) {
	_, address := startBroker(t, broker.Options{Authorizer: denyAll{}})
	o := options(t, address)
	o.Skip = slow()
	unknown := 0
	for _, f := range runChecks(t, o) {
		if f.Status == Broken {
			t.Errorf("%s: got broken (%s), want any other status", f.Name, f.Detail)
		}
		if f.Status == Unknown && strings.Contains(f.Detail, "Not authorized") {
			unknown++
		}
	}
	if unknown < 20 {
		t.Errorf("only %d checks tell that they are not authorised", unknown)
	}
}

type gate struct{}

func (gate) Auth(r *broker.AuthRequest, done func(broker.AuthAnswer)) {
	if r.Client.Username == "anna" && string(r.Password) == "secret" {
		done(broker.AuthAnswer{Code: packet.Success})
		return
	}
	done(broker.AuthAnswer{Code: packet.BadUserNameOrPassword, Reason: "no such user"})
}

// TestCredentials checks that a server that refuses all clients produces no findings.
func TestCredentials(t *testing.T) {
	_, address := startBroker(t, broker.Options{Authenticator: gate{}})
	o := options(t, address, "qos-0")
	_, err := Run(t.Context(), o, nil)
	refused, ok := errors.AsType[*raw.RefusedError](err)
	if want := "CONNACK: Bad user name or password (0x86): no such user"; !ok || err.Error() != want {
		t.Errorf("got %v (%v), want %s", err, refused, want)
	}
	o.Username = "anna"
	o.Password = []byte("secret")
	if f := runChecks(t, o)["qos-0"]; f.Status != Kept || f.Packets != nil {
		t.Errorf("got %s: %s, %v; want kept, without packets", f.Status, f.Detail, f.Packets)
	}
}

// TestPacketsOfABrokenPromise checks that they show its cause, but no password.
func TestPacketsOfABrokenPromise(t *testing.T) {
	wait.InTime(t, 100*time.Millisecond, func(t *wait.Attempt, limit time.Duration) {
		_, address := startBroker(t, broker.Options{Authenticator: gate{}})
		o := options(t, faulty.Server(t, address, faulty.Lose(true, packet.PUBACK)), "qos-1")
		o.Username = "anna"
		o.Password = []byte("secret")
		o.Patience = limit
		t.Begin() // until the first CONNACK
		f := runChecks(t, o)["qos-1"]
		t.End()
		text := ""
		for _, p := range f.Packets {
			text += p.String() + "\n"
		}
		if strings.Contains(text, "secret") {
			t.Errorf("the password is in the trace:\n%s", text)
		}
		t.BeginAt(time.Now().Add(-f.Took)) // until the subscriber has the message
		if !strings.Contains(text, "<- PUBLISH") {
			t.Fatalf("got %q and this trace, want the delivery of a message:\n%s", f.Detail, text)
		}
		t.End()
		for _, want := range []string{
			` ms  1 -> CONNECT 5.0 "mc`, ` user "anna" password`, ` ms  1 <- SUBACK m1 q1`,
			` ms  2 -> PUBLISH q1 r0 d0 m1 "myelin-check/`, ` ms  1 <- PUBLISH q1`,
		} {
			if !strings.Contains(text, want) {
				t.Errorf("the trace has no %q:\n%s", want, text)
			}
		}
	})
}

// TestSilentServer: a server that falls silent after its CONNACK has broken promises, each check comes to its end, and
// findings come in order.
func TestSilentServer(t *testing.T) {
	t.Parallel()
	wait.InTime(t, 100*time.Millisecond, func(t *wait.Attempt, limit time.Duration) {
		_, address := startBroker(t, broker.Options{})
		o := options(t, faulty.Server(t, address, func(_ *faulty.Wire, fromServer bool, b []byte) [][]byte {
			if fromServer && packet.FrameType(b) != packet.CONNACK {
				return nil
			}
			return [][]byte{b}
		}))
		o.Patience = limit
		o.Parallel = 64
		var told []string
		t.Begin() // until the first CONNACK; a later one that is late only breaks a further promise
		r, err := Run(t.Context(), o, func(f Finding) { told = append(told, f.Name) })
		if err != nil {
			t.Fatal(err)
		}
		t.End()
		var want []string
		for _, e := range List() {
			want = append(want, e.Name)
		}
		if !slices.Equal(told, want) {
			t.Errorf("told of %q", told)
		}
		if n := r.Count(Broken); n < 40 || n != len(r.Broken()) {
			t.Errorf("got %d broken checks named %q, want at least 40, all named", n, r.Broken())
		}
		for _, f := range r.Findings {
			if slices.Contains([]string{"qos-1", "retained", "shared", "session-resume", "will", "payload"}, f.Name) && f.Status != Broken {
				t.Errorf("%s: got %s (%s), want broken", f.Name, f.Status, f.Detail)
			}
		}
	})
}

// TestFar checks that a distant server gets the same findings as a near one.
func TestFar(t *testing.T) {
	t.Parallel()
	_, address := startBroker(t, broker.Options{})
	o := options(t, delayingProxy(t, address, 60*time.Millisecond))
	o.Skip = append(slow(), "qos-0", "qos-1", "qos-2", "ping")
	o.Quiet = 0
	o.Patience = 5 * time.Second
	o.Parallel = 64
	for _, f := range runChecks(t, o) {
		if f.Status == Broken || f.Status == Unknown {
			t.Errorf("%s: got %s (%s), want neither broken nor unknown", f.Name, f.Status, f.Detail)
		}
	}
}

// TestTimeLimit checks that a check that takes too long has an unknown result, and leaves no state behind.
func TestTimeLimit(t *testing.T) {
	wait.InTime(t, 300*time.Millisecond, func(t *wait.Attempt, limit time.Duration) {
		b, address := startBroker(t, broker.Options{})
		o := options(t, address, "session-expiry", "will-delay", "ping")
		o.Timeout = limit
		found := runChecks(t, o)
		for _, name := range []string{"session-expiry", "will-delay"} {
			f := found[name]
			if f.Status == Kept && f.Took < limit {
				continue // a repetition has a limit that is long enough for this check
			}
			if want := "timed out after " + limit.String(); f.Status != Unknown || f.Detail != want {
				t.Fatalf("%s: got %s: %s; want unknown: %s", name, f.Status, f.Detail, want)
			}
		}
		ping := found["ping"]
		t.BeginAt(time.Now().Add(-ping.Took))
		if ping.Status != Kept {
			t.Fatalf("ping: got %s: %s; want kept", ping.Status, ping.Detail)
		}
		t.End()
		leftovers(t, b)
	})
}

// TestInterrupted checks that a cancelled run ends early, returns its findings so far, and cleans up.
func TestInterrupted(t *testing.T) {
	b, address := startBroker(t, broker.Options{})
	ctx, cancel := context.WithCancel(t.Context())
	o := options(t, address)
	r, err := Run(ctx, o, func(f Finding) {
		if f.Name == "version-5.0" {
			cancel()
		}
	})
	if !errors.Is(err, context.Canceled) || r == nil || len(r.Findings) < 4 || len(r.Findings) == len(List()) {
		t.Errorf("got %+v, %v", r, err)
	}
	leftovers(t, b)
}

// TestNoServer tries a closed port, a server with another protocol, and a server that closes the connection.
func TestNoServer(t *testing.T) {
	for name, x := range map[string]struct {
		serve func(net.Conn)
		want  string
	}{
		"closes":        {func(net.Conn) {}, "closed the connection before sending CONNACK"},
		"speaks HTTP":   {func(c net.Conn) { fmt.Fprint(c, "HTTP/1.1 400 Bad Request\r\n\r\n") }, "the answer is not MQTT"},
		"sends PINGREQ": {func(c net.Conn) { _, _ = c.Write([]byte{0xC0, 0}) }, "PINGREQ instead of CONNACK"},
	} {
		t.Run(name, func(t *testing.T) {
			ln := port.Listen(t)
			var wg sync.WaitGroup
			wg.Go(func() {
				for {
					c, err := ln.Accept()
					if err != nil {
						return
					}
					_, _ = c.Read(make([]byte, 1000))
					x.serve(c)
					_ = c.Close()
				}
			})
			r, err := Run(t.Context(), options(t, "tcp://"+ln.Addr().String(), "ping"), nil)
			if r != nil || err == nil || !strings.Contains(err.Error(), x.want) {
				t.Errorf("got %v, %v; want %q", r, err, x.want)
			}
			_ = ln.Close()
			wg.Wait()
			if r, err := Run(t.Context(), options(t, "tcp://"+ln.Addr().String(), "ping"), nil); r != nil || err == nil {
				t.Errorf("where nobody listens: got %v, %v", r, err)
			}
		})
	}
}

// TestEndedCheck checks that no step uses the network, waits, or changes the finding after the first error.
func TestEndedCheck(t *testing.T) {
	first := errors.New("the first error")
	for _, v := range []packet.Version{packet.V31, packet.V311, packet.V5} {
		for _, r := range table() {
			tr := &trial{env: &env{version: v, o: Options{MaxPayload: 1000}}, err: first} // a step would need a client and a context
			r.f(tr)
			if tr.err != first || tr.values != nil {
				t.Errorf("%s, version %v: got %v and the values %v", r.name, v, tr.err, tr.values)
			}
		}
	}
}

func TestSearch(t *testing.T) {
	for low := range 5 {
		for high := low; high < 40; high++ {
			for limit := low; limit <= high; limit++ {
				tries := 0
				got := search(low, high, func(n int) bool {
					tries++
					return n <= limit
				})
				if got != limit || tries > 8 {
					t.Fatalf("%d to %d: got %d after %d tries; want %d", low, high, got, tries, limit)
				}
			}
		}
	}
}

// TestRoom: a payload of that length makes the longest packet that is allowed.
func TestRoom(t *testing.T) {
	for _, v := range []packet.Version{packet.V311, packet.V5} {
		for q := range packet.ExactlyOnce + 1 {
			for _, most := range []int{
				50, 127, 128, 129, 130, 131, 200, 16384, 16385, 16386, 16387, 16388, 16389, 20000, 2097155, 2097156, 2097157, 2097158,
			} {
				tr := &trial{env: &env{version: v, connack: packet.Connack{MaxPacket: new(uint32(most))}}}
				m := &packet.Message{Topic: "some/topic", QoS: q}
				n, told := tr.room(m)
				length := func(n int) int {
					m.Payload = make([]byte, n)
					p, err := packet.NewPublish(m, 0)
					if err != nil {
						t.Fatal(err)
					}
					return packet.SizePublish(p, v, packet.PublishOpts{QoS: q})
				}
				if !told || length(n) > most || length(n+1) <= most {
					t.Errorf("version %v, QoS %d, %d bytes: %d, which makes %d, and one more makes %d",
						v, q, most, n, length(n), length(n+1))
				}
			}
		}
	}
}

func TestChoose(t *testing.T) {
	names := func(only, skip []string) string {
		rows, err := choose(only, skip)
		if err != nil {
			return err.Error()
		}
		var all []string
		for _, r := range rows {
			all = append(all, r.name)
		}
		return strings.Join(all, " ")
	}
	for _, x := range []struct {
		only, skip []string
		want       string
	}{
		{[]string{"retained"}, nil, "retained retain-handling retain-as-published"},
		{[]string{"retained", "ping"}, []string{"retain-handling"}, "ping retained retain-as-published"},
		{[]string{"ping"}, []string{"connection"}, "nothing is left to check"},
		{[]string{"pong"}, nil, `there is no check "pong"`},
		{nil, []string{"pong"}, `there is no check "pong"`},
	} {
		if got := names(x.only, x.skip); got != x.want {
			t.Errorf("only %q, skip %q: got %q, want %q", x.only, x.skip, got, x.want)
		}
	}
	seen := map[string]bool{}
	for _, e := range List() {
		// A check with the name of a group could only be selected with that group.
		if seen[e.Name] || e.About == "" {
			t.Errorf("%q appears twice, or says nothing", e.Name)
		}
		seen[e.Name] = true
	}
}
