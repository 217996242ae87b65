package diagnosis

import (
	"log/slog"
	"net"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/access/acl"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/packet"
)

// question is a question about a subscriber that gets nothing, or misses messages.
type question struct {
	name    string
	thread  string // where it was asked; empty for a case of our own
	options broker.Options
	rules   string // in Mosquitto's format; empty: everything is allowed
	play    func(s *stage)
	ask     whyIn
	gets    string // if it matters
	reason  string // of the first entry of the answer
	fact    string // a regular expression for the text or hint of that entry; case is ignored
}

// TestQuestions plays the story of each question, and checks that the answer begins with the true cause.
func TestQuestions(t *testing.T) {
	t.Parallel()
	for _, q := range slices.Concat(publicQuestions, ownQuestions, firstQuestions) {
		t.Run(q.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newStage(t, &q)
				q.play(s)
				s.wait(5 * time.Second) // the person types the question
				d, err := new(API).why(asAdmin(t.Context()), s.server, &q.ask)
				if err != nil || len(d.Reasons) == 0 {
					t.Fatalf("got %+v, %v", d, err)
				}
				if (q.gets != "" && d.Gets != q.gets) || strings.Contains(d.Text(), "%!") {
					t.Errorf("want %q:\n%s", q.gets, d.Text())
				}
				t.Log(d.Text())
				first := d.Reasons[0]
				if first.Reason != q.reason || !regexp.MustCompile("(?i)"+q.fact).MatchString(first.Text+"\n"+first.Hint) {
					t.Errorf("got %q, want %q first, with %#q\n%s", reasonsOf(d), q.reason, q.fact, q.thread)
				}
			})
		})
	}
}

// stage is a broker in a synctest bubble, with the clients of a story. It is the broker's listener, too.
type stage struct {
	t        *testing.T
	server   *api.Server
	actors   []*actor
	read     map[string]bool // the payloads that a client has read
	accepted chan net.Conn
	closed   chan struct{}
	closing  sync.Once
}

func newStage(t *testing.T, q *question) *stage {
	t.Helper()
	s := &stage{t: t, read: map[string]bool{}, accepted: make(chan net.Conn), closed: make(chan struct{})}
	o := q.options
	o.NoListeners, o.IO, o.Logger = true, "goroutine", slog.New(slog.DiscardHandler)
	var policy *acl.Policy
	if q.rules != "" {
		p, faults := acl.Parse("rules.acl", acl.Mosquitto, []byte(q.rules))
		if len(faults) > 0 {
			t.Fatal(faults)
		}
		policy = p
	}
	authorizer := acl.NewAuthorizer(policy)
	o.Authorizer = authorizer
	b, err := broker.New(o)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := b.Listen(broker.Listener{URL: "tcp://127.0.0.1:0", Open: s}); err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { done <- b.Serve(t.Context()) }()
	access := new(api.Access)
	access.Explain = func(q api.AccessQuestion) api.Explanation {
		d, _ := authorizer.Explain(&acl.Query{
			User: q.User, Client: q.ClientID, Publish: q.Publish, Receive: q.Receive, Topic: q.Topic, QoS: q.QoS, Retain: q.Retain,
		}, q.Grant)
		return api.Explanation{Allowed: d.Allow, QoS: int(d.QoS), Rule: d.Rule, User: q.User}
	}
	s.server = api.New(api.Options{Broker: b, Logger: o.Logger, Access: access})
	t.Cleanup(func() {
		s.server.Close()
		for _, a := range s.actors {
			a.conn.Close()
		}
		b.Close()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	s.wait(time.Minute)
	return s
}

func (s *stage) Accept() (net.Conn, error) {
	select {
	case c := <-s.accepted:
		return c, nil
	case <-s.closed:
		return nil, net.ErrClosed
	}
}

func (s *stage) Close() error {
	s.closing.Do(func() { close(s.closed) })
	return nil
}

func (s *stage) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)} }

// stagePipe is the broker's end of a pipe, which looks like a socket.
type stagePipe struct {
	net.Conn
	from net.Addr
}

func (p stagePipe) RemoteAddr() net.Addr { return p.from }

func (p stagePipe) CloseWrite() error { return p.Close() }

// wait lets time pass, and then lets the clients handle their packets until nothing happens.
func (s *stage) wait(d time.Duration) {
	time.Sleep(d)
	for busy := true; busy; {
		busy = false
		for _, a := range s.actors {
			synctest.Wait()
			for !a.blocked && len(a.socket) > 0 {
				a.handle(<-a.socket)
				busy = true
			}
		}
	}
}

// actor is one connection of a client. It sends what the story says, and acknowledges what it reads.
type actor struct {
	s       *stage
	hello   packet.Connect
	conn    net.Conn
	socket  chan packet.Packet // arrived, and not read yet
	ended   chan struct{}
	lastID  uint16
	blocked bool // the program does not read
	silent  bool // it reads messages, and does not acknowledge them
	got     int  // messages that it has read
}

// cleanHello is the CONNECT of an MQTT 3.1.1 client with a clean session.
func cleanHello(id string) packet.Connect {
	return packet.Connect{Version: packet.V311, ClientID: id, CleanStart: true}
}

// durableHello is the CONNECT of an MQTT 3.1.1 client whose session stays.
func durableHello(id string) packet.Connect {
	return packet.Connect{Version: packet.V311, ClientID: id}
}

// userHello is cleanHello with a user name.
func userHello(id, user string) packet.Connect {
	c := cleanHello(id)
	c.Username = user
	c.HasUsername = true
	return c
}

// connect connects a client on the broker's own computer.
func (s *stage) connect(hello packet.Connect) *actor {
	s.t.Helper()
	return s.connectFrom("127.0.0.1", hello)
}

// connectFrom connects a client that the broker sees at this address.
func (s *stage) connectFrom(host string, hello packet.Connect) *actor {
	s.t.Helper()
	return s.open(host, hello).send(&hello).wantsConnected(true)
}

// open opens a connection, and does not send the CONNECT yet.
func (s *stage) open(host string, hello packet.Connect) *actor {
	near, far := net.Pipe()
	a := &actor{s: s, hello: hello, conn: near, socket: make(chan packet.Packet, 256), ended: make(chan struct{})}
	s.actors = append(s.actors, a)
	s.accepted <- stagePipe{far, &net.TCPAddr{IP: net.ParseIP(host), Port: 50000 + len(s.actors)}}
	go a.receive()
	return a
}

// publishOnce is a command that connects, publishes one message, and disconnects.
func (s *stage) publishOnce(hello packet.Connect, m packet.Message) {
	s.t.Helper()
	s.connect(hello).publish(m).disconnect()
}

// receive fills the socket until the connection ends.
func (a *actor) receive() {
	defer close(a.ended)
	var data []byte
	for {
		p, n, err := packet.Parse(data, packet.MaxSize, a.hello.Version)
		if err != nil {
			a.s.t.Errorf("%s: %v", a.hello.ClientID, err)
			return
		}
		if n > 0 {
			a.socket <- p
			data = data[n:]
			continue
		}
		more := make([]byte, 1024)
		if n, err = a.conn.Read(more); err != nil {
			return
		}
		data = append(data, more[:n]...)
	}
}

func (a *actor) handle(p packet.Packet) {
	switch p := p.(type) {
	case *packet.Publish:
		a.s.read[string(p.Payload())] = true
		a.got++
		if p.QoS() == 1 && !a.silent {
			a.write(&packet.Ack{Kind: packet.PUBACK, ID: p.ID})
		} else if p.QoS() == 2 && !a.silent {
			a.write(&packet.Ack{Kind: packet.PUBREC, ID: p.ID})
		}
	case *packet.Ack:
		if p.Kind == packet.PUBREC {
			a.write(&packet.Ack{Kind: packet.PUBREL, ID: p.ID})
		} else if p.Kind == packet.PUBREL {
			a.write(&packet.Ack{Kind: packet.PUBCOMP, ID: p.ID})
		}
	}
}

func (a *actor) write(p packet.Packet) {
	a.s.t.Helper()
	if _, err := a.conn.Write(p.Append(nil, a.hello.Version)); err != nil {
		a.s.t.Fatalf("the story is wrong: %s cannot send %s: %v", a.hello.ClientID, p, err)
	}
}

// send sends a packet, and waits for all that it causes.
func (a *actor) send(p packet.Packet) *actor {
	a.s.t.Helper()
	a.write(p)
	a.s.wait(10 * time.Millisecond)
	return a
}

func (a *actor) subscribe(filter string, qos packet.QoS) *actor {
	a.s.t.Helper()
	a.lastID++
	return a.send(&packet.Subscribe{ID: a.lastID, Filters: []packet.Subscription{{Filter: filter, Options: packet.SubOptions(qos)}}})
}

// publish sends a message. A nil payload stands for a short one.
func (a *actor) publish(m packet.Message) *actor {
	a.s.t.Helper()
	if m.Payload == nil {
		m.Payload = []byte("21")
	}
	p, err := packet.NewPublish(&m, 0)
	if err != nil {
		a.s.t.Fatal(err)
	}
	if m.QoS > 0 {
		a.lastID++
		p.ID = a.lastID
	}
	return a.send(p)
}

// disconnect ends the connection in an orderly way.
func (a *actor) disconnect() {
	a.s.t.Helper()
	a.write(&packet.Disconnect{})
	a.drop()
}

// drop ends the connection without a DISCONNECT.
func (a *actor) drop() {
	a.conn.Close()
	a.s.wait(time.Second)
}

// wants checks how many messages the client has read on this connection.
func (a *actor) wants(messages int) *actor {
	a.s.t.Helper()
	if a.got != messages {
		a.s.t.Fatalf("the story is wrong: %s got %d messages, want %d", a.hello.ClientID, a.got, messages)
	}
	return a
}

func (a *actor) wantsConnected(want bool) *actor {
	a.s.t.Helper()
	connected := true
	select {
	case <-a.ended:
		connected = false
	default:
	}
	if connected != want {
		a.s.t.Fatalf("the story is wrong: %s is connected: %t, want %t", a.hello.ClientID, connected, want)
	}
	return a
}
