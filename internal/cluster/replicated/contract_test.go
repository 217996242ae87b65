package replicated

import (
	"context"
	"errors"
	"log/slog"
	"path"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/simulated"
	"github.com/myelin-mqtt/myelin/test/storetest"
)

func TestContractOnThreeNodes(t *testing.T) {
	t.Parallel()
	storetest.Run(t, func(t testing.TB, l storetest.Limits) store.Engine {
		if name := path.Base(t.Name()); name == "SharedDeliveries" || name == "RetainedAgain" {
			t.Skip("a broker uses these calls to give messages to other members, which a cluster does itself")
		}
		return openTrio(t, sess.Limits{Messages: l.Messages, Bytes: l.Bytes, Policy: sess.Policy(l.Policy), TotalMessages: l.TotalMessages})
	})
}

// trio presents three nodes as one store.Engine. Claims and messages go to the nodes in turn. It bridges the
// differences that store.Cluster lists: targets become subscriptions, and each call waits until all nodes have applied
// it. The clocks of the nodes stand still at 0.
type trio struct {
	*Engine // answers for the retained messages
	t       testing.TB
	nodes   []*Engine

	mu       sync.Mutex // held during each call
	turn     int
	sessions map[string]*trioSession

	dropsMu sync.Mutex
	drops   map[store.Reason][]store.Delivery
}

func openTrio(t testing.TB, limits sess.Limits) *trio {
	x := &trio{t: t, sessions: map[string]*trioSession{}, drops: map[store.Reason][]store.Delivery{}}
	network := simulated.New("log")
	node := store.Node{
		Rules: store.Rules{Queue: limits, QueueQoS0: true}, Now: func() int64 { return 0 }, Deliver: func([]store.Arrival) {},
		Dropped: func(_ string, m *packet.Publish, why store.Reason) {
			x.dropsMu.Lock()
			defer x.dropsMu.Unlock()
			x.drops[why] = append(x.drops[why], store.Delivery{Msg: m})
		},
	}
	for _, name := range []string{"a", "b", "c"} {
		o := Options{Node: node, Dir: "/state", FS: vfs.NewMem(), CacheBytes: 1, Logger: slog.New(slog.DiscardHandler)}
		e, err := Open(t.Context(), network.Join(name), o)
		if err != nil {
			t.Fatal(err)
		}
		x.Engine = e
		x.nodes = append(x.nodes, e)
	}
	return x
}

func (x *trio) lock() (unlock func()) {
	x.mu.Lock()
	return x.mu.Unlock
}

func (x *trio) nextNode() *Engine {
	x.turn++
	return x.nodes[x.turn%len(x.nodes)]
}

// settle waits until all nodes have applied and reported what e has proposed.
func (x *trio) settle(e *Engine) {
	if err := e.EndSession("nobody"); err != nil {
		x.t.Error(err)
	}
	position := e.Status().Position
	for _, n := range x.nodes {
		if !n.delivered.reaches(position, time.Minute) {
			x.t.Errorf("node %s stays behind", n.net.Name())
		}
	}
}

func (x *trio) dropped(why store.Reason) []store.Delivery {
	x.dropsMu.Lock()
	defer x.dropsMu.Unlock()
	return x.drops[why]
}

func (x *trio) Stats() store.Stats {
	defer x.lock()()
	s := x.Engine.Stats()
	for _, n := range x.nodes {
		if other := n.Stats(); other != s {
			x.t.Errorf("one node counts %+v, and another %+v", s, other)
		}
	}
	s.Dropped, s.Expired = uint64(len(x.dropped(store.QueueFull))), uint64(len(x.dropped(store.Expired)))
	return s
}

func (x *trio) ExpireRetained(m *packet.Publish) {
	x.Engine.ExpireRetained(m)
	x.settle(x.Engine)
}

func (x *trio) Close(ctx context.Context) (err error) {
	for _, n := range x.nodes {
		err = errors.Join(err, n.Close(ctx))
	}
	return err
}

func (x *trio) Publish(m *packet.Publish, to []store.Target, from store.Inbound, c store.Completer, tok uint64) (bool, error) {
	defer x.lock()()
	name := string(m.Topic())
	wanted := map[store.Session][]store.Sub{}
	for _, t := range to {
		wanted[t.To] = subscriptionsFor(name, t)
	}
	for _, s := range x.sessions {
		s.want(name, wanted[s])
	}
	e := x.nextNode()
	if s, ok := from.From.(*trioSession); ok {
		e = s.e
		from.From = s.handle
	}
	defer x.settle(e)
	_, expires := m.Expiry()
	expiry := sess.Deadline(m) - 1 // the cluster's clock stays at 0
	m = publishOf(packet.Message{Topic: name, Payload: m.Payload(), QoS: 2, Retain: m.Retain(), Expiry: expiry, HasExpiry: expires})
	return e.Publish(m, nil, from, completion(func(err error) {
		if err == store.ErrUnmatched {
			err = nil
		}
		c.Done(tok, err)
	}), 0)
}

// subscriptionsFor returns subscriptions that lead to a target.
func subscriptionsFor(name string, t store.Target) []store.Sub {
	sub := store.Sub{Filter: name, ID: t.SubID, Options: packet.SubOptions(t.QoS)}
	switch {
	case t.Flags&store.Retain != 0:
		sub.Options |= 1 << 3 // Retain As Published
	case t.Flags&store.Shared != 0:
		sub.Filter = "$share/" + t.To.(*trioSession).id + "/" + name
	}
	return []store.Sub{sub}
}

func (x *trio) Claim(r store.ClaimRequest, sink store.Sink) {
	defer x.lock()()
	s := x.sessions[r.ClientID]
	if s == nil || r.Clean {
		s = &trioSession{x: x, id: r.ClientID, subs: map[string][]store.Sub{}}
		x.sessions[s.id] = s
	}
	st := s.connect(r, sink.Ready)
	if st == nil && r.Expiry == 0 { // other engines do not store it
		s.detach(0)
		sink.Claimed(nil, nil, nil)
		return
	}
	sink.Claimed(s, st, nil)
}

// trioSession is a session across its connections.
type trioSession struct {
	*handle   // of the latest one
	x         *trio
	id        string
	connected bool
	subs      map[string][]store.Sub // by topic
}

type trioSink struct {
	*testClient
	ready func()
}

func (k trioSink) Ready() { k.ready() }

func (s *trioSession) connect(r store.ClaimRequest, ready func()) *store.State {
	c := &testClient{claimed: make(chan error, 1)}
	s.x.nextNode().Claim(r, trioSink{c, ready})
	if err := <-c.claimed; err != nil {
		s.x.t.Fatal(err)
	}
	s.handle = c.handle
	s.connected = true
	s.x.settle(s.e)
	return c.state
}

// visit connects the session if it exists and its client is away, and reports whether it did.
func (s *trioSession) visit() bool {
	away := !s.connected && s.x.sessions[s.id] == s
	if away {
		s.connect(store.ClaimRequest{ClientID: s.id}, func() {})
	}
	return away
}

func (s *trioSession) detach(expiry uint32) {
	s.handle.Detach(expiry, false, nil, 0)
	s.x.settle(s.e)
	s.connected = false
	if expiry == 0 && s.x.sessions[s.id] == s {
		delete(s.x.sessions, s.id)
	}
}

// want replaces the subscriptions for a topic.
func (s *trioSession) want(name string, subs []store.Sub) {
	if slices.Equal(s.subs[name], subs) {
		return
	}
	if s.visit() {
		defer s.detach(neverExpires)
	} else {
		defer s.x.settle(s.e)
	}
	for _, old := range s.subs[name] {
		s.Unsubscribe([]string{old.Filter}, nil, 0)
	}
	s.subs[name] = subs
	s.Subscribe(subs, nil, 0)
}

func (s *trioSession) Detach(expiry uint32, _ bool, _ store.Completer, _ uint64) (done bool) {
	defer s.x.lock()()
	s.detach(expiry)
	return true
}

// End returns the messages that the cluster has offered to other members, of which there are none.
func (s *trioSession) End(store.Completer, uint64) (shared []store.Delivery, done bool) {
	defer s.x.lock()()
	before := len(s.x.dropped(store.NoMember))
	s.visit()
	s.detach(0)
	return s.x.dropped(store.NoMember)[before:], true
}

func (s *trioSession) Next(buf []store.Delivery, now uint32) (n int, more bool) {
	defer s.x.lock()()
	defer s.x.settle(s.e) // it removes expired messages
	return s.handle.Next(buf, now)
}

func (s *trioSession) Ack(lsn ...uint64) {
	defer s.x.lock()()
	s.handle.Ack(lsn...)
	s.x.settle(s.e)
}

func (s *trioSession) SetQuota(q sess.Quota) {
	defer s.x.lock()()
	if s.connected {
		s.handle.SetQuota(q)
		s.x.settle(s.e)
		return
	}
	e := s.x.nextNode()
	info, _ := e.Session(s.id)
	if err := e.SetQuotas(context.Background(), []store.QuotaChange{{Number: info.Number, Claim: info.Claim, Quota: q}}); err != nil {
		s.x.t.Error(err)
	}
	s.x.settle(e)
}

func (s *trioSession) Queued() (messages, bytes int) {
	defer s.x.lock()()
	if s.connected || s.x.sessions[s.id] != s {
		return s.handle.Queued()
	}
	info, _ := s.x.Session(s.id)
	return info.Queued, int(info.Bytes)
}
