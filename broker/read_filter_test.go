package broker

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/myelin-mqtt/myelin/packet"
)

// ownTopics is a ReadFilter. A user may read topics that begin with its name, and with "all" once that is open.
type ownTopics struct {
	epoch atomic.Uint32
	open  atomic.Bool
	asked atomic.Int64
}

func (f *ownTopics) Epoch() uint32 { return f.epoch.Load() }
func (f *ownTopics) Filters() bool { return true }
func (f *ownTopics) Access(q *AccessRequest, _ func()) Decision {
	if q.Action != Receive {
		return Allow
	}
	f.asked.Add(1)
	if strings.HasPrefix(q.Topic, q.Client.Username) || (f.open.Load() && strings.HasPrefix(q.Topic, "all")) {
		return Allow
	}
	return Deny
}

// login connects as a user with a durable session.
func (r *running) login(id, user string) *peer {
	p, _ := r.connect(packet.Connect{ClientID: id, Username: user, HasUsername: true, SessionExpiry: 100})
	return p
}

// expectPayloads expects the next messages to have these payloads, and no others.
func (p *peer) expectPayloads(payloads ...string) {
	p.t.Helper()
	for _, want := range payloads {
		m := expect[*packet.Publish](p)
		if string(m.Payload()) != want {
			p.t.Fatalf("got %s, want %s", m.Payload(), want)
		}
		if m.QoS() > 0 {
			p.send(&packet.Ack{Kind: packet.PUBACK, ID: m.ID})
		}
	}
	p.quiet()
}

// TestReadFilter checks that a client only gets the messages that it may read, on every path that a message can take.
func TestReadFilter(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, io string) {
		f := &ownTopics{}
		r := start(t, Options{IO: io, SysInterval: -1, Authorizer: f})
		pub := r.login("pub", "pub")
		all := func(q packet.QoS) {
			for i, topic := range []string{"all/x", "ada/x", "bob/x"} {
				pub.send(message(topic, topic, q, uint16(i+1)))
				if q > 0 {
					expect[*packet.Ack](pub)
				}
				pub.quiet()
			}
		}
		ada := r.login("ada", "ada")
		bob := r.login("bob", "bob")
		ada.subscribe("#", 1)
		bob.subscribe("#", 1)
		for _, q := range []packet.QoS{0, 1} {
			all(q)
			ada.expectPayloads("ada/x")
			bob.expectPayloads("bob/x")
		}
		ada.leave(r)
		all(1)
		bob.expectPayloads("bob/x")
		if q := r.Queues(ByMessages, 10); q.Messages != 1 {
			t.Errorf("%d messages wait for ada, who may read one", q.Messages)
		}
		ada = r.login("ada", "ada")
		ada.expectPayloads("ada/x")
		for _, topic := range []string{"all/x", "ada/x", "bob/x"} {
			pub.publish(packet.Message{Topic: topic, Payload: []byte(topic), Retain: true})
		}
		ada.expectPayloads("ada/x")
		bob.expectPayloads("bob/x")
		ada.subscribe("+/x", 1) // brings retained messages
		ada.expectPayloads("ada/x")

		ada.subscribe("$SYS/#", 0)
		sys := r.borrow()
		sys.setSys("$SYS/broker/x", "1")
		r.giveBack(sys)
		ada.expectPayloads()

		f.open.Store(true)
		f.epoch.Add(1)
		r.Reauthorize()
		all(1)
		ada.expectPayloads("all/x", "ada/x")
		bob.expectPayloads("all/x", "bob/x")

		asked := f.asked.Load()
		for range 50 {
			all(1)
			ada.expectPayloads("all/x", "ada/x")
			bob.expectPayloads("all/x", "bob/x")
		}
		if n := f.asked.Load() - asked; n > 3 {
			t.Errorf("asked %d times for topics that were decided", n)
		}
	})
}

// TestReadFilterShared checks that a member that may not read a message does not get it, but another member does.
func TestReadFilterShared(t *testing.T) {
	t.Parallel()
	r := start(t, Options{SysInterval: -1, Authorizer: &ownTopics{}})
	ada := r.login("ada", "ada")
	bob := r.login("bob", "bob")
	ada.subscribe("$share/g/#", 1)
	bob.subscribe("$share/g/#", 1)
	for i := range 10 {
		bob.publish(packet.Message{Topic: "ada/x", Payload: fmt.Append(nil, i)})
		ada.expectPayloads(fmt.Sprint(i))
	}
}

// TestReadDecisionsAreRemembered checks that decisions about a few topics are remembered whatever their hashes, and
// that the memory is limited.
func TestReadDecisionsAreRemembered(t *testing.T) {
	t.Parallel()
	r := &readPermission{}
	topics := []uint64{1<<20 | 2, 2<<20 | 2, 3<<20 | 2, 4<<20 | 2} // they have the same first slot
	for i, x := range topics {
		r.remember(x, i%2 == 0)
	}
	for i, x := range topics {
		if p := r.place(x); p == nil || *p != x|uint64(1-i%2) {
			t.Errorf("topic %d is forgotten", i)
		}
	}
	for x := range uint64(10_000) {
		r.remember(x<<2|2, true)
	}
	if len(r.decisions) != maxDecisions {
		t.Errorf("got %d places, want %d", len(r.decisions), maxDecisions)
	}
}

// ownGrant is a GrantKeeper. A client may read the topic that is its grant.
type ownGrant struct{ ownTopics }

func (*ownGrant) Auth(r *AuthRequest, done func(AuthAnswer)) {
	done(AuthAnswer{Grant: r.Client.Username})
}
func (*ownGrant) FormatGrant(grant any) string { return grant.(string) }
func (*ownGrant) ParseGrant(text string) any   { return text }

func (*ownGrant) Access(q *AccessRequest, _ func()) Decision {
	if q.Action != Receive || q.Client.Grant == q.Topic {
		return Allow
	}
	return Deny
}

// TestGrantsSurviveARestart checks that forbidden messages do not push out others, and that a grant that cannot be
// stored costs no message while there is room.
func TestGrantsSurviveARestart(t *testing.T) {
	t.Parallel()
	rules := new(ownGrant)
	for limit, authorizer := range map[int]Authorizer{1: rules, 2: struct{ ReadFilter }{rules}} {
		o := Options{DataDir: t.TempDir(), Authenticator: rules, Authorizer: authorizer, Queue: QueueOptions{MaxMessages: limit}}
		r := start(t, o)
		a := r.login("a", "own")
		a.subscribe("#", 1)
		a.leave(r)
		r.Close()
		r = start(t, o)
		p := r.login("p", "p")
		p.publishAcked(message("own", "good", 1, 1))
		p.publishAcked(message("other", "forbidden", 1, 2))
		r.login("a", "own").expectPayloads("good")
	}
}
