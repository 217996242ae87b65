package broker

import (
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/storetest"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// scriptedStore is a store that holds calls back. The test finishes them in any order and with any result.
type scriptedStore struct {
	store.Engine
	mu   sync.Mutex
	hold map[string]bool // names of the calls to hold back
	kept []heldCall
	stop *blockedRetained

	onEnd func() // called before a session ends
}

// blockedRetained blocks one retained message before the store gets it.
type blockedRetained struct {
	reached, proceed chan struct{}
}

// heldCall is a call that is held back.
type heldCall struct {
	name string
	end  func(err error) // makes the call, unless err is the result
}

var errDisk = errors.New("disk full")

// startScripted starts a broker with a scripted store.
func startScripted(t testing.TB, o Options) (*running, *scriptedStore) {
	x := &scriptedStore{hold: map[string]bool{}}
	o.SysInterval = -1
	o.wrapStore = func(e store.Engine) store.Engine { x.Engine = e; return x }
	return start(t, o), x
}

// holdBack holds back the calls with these names from now on, and no others.
func (x *scriptedStore) holdBack(names ...string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	clear(x.hold)
	for _, name := range names {
		x.hold[name] = true
	}
}

// blockRetained blocks the next retained message.
func (x *scriptedStore) blockRetained() *blockedRetained {
	s := &blockedRetained{make(chan struct{}), make(chan struct{})}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.stop = s
	return s
}

// await waits until these calls are held back, and returns the functions that finish them.
func (x *scriptedStore) await(t testing.TB, names ...string) (ends []func(err error)) {
	t.Helper()
	var all []heldCall
	wait.Until(t, "store asked", func() bool {
		x.mu.Lock()
		defer x.mu.Unlock()
		if len(x.kept) < len(names) {
			return false
		}
		all = x.kept
		x.kept = nil
		return true
	})
	for i, k := range all {
		if i >= len(names) || k.name != names[i] {
			t.Fatalf("the store was asked for %s, want %v", k.name, names)
		}
		ends = append(ends, k.end)
	}
	return ends
}

// mustHold holds the call back if the test wants that.
func (x *scriptedStore) mustHold(name string, end func(err error)) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.hold[name] {
		x.kept = append(x.kept, heldCall{name, end})
	}
	return x.hold[name]
}

// unwrap returns the session of the inner store.
func unwrap(s store.Session) store.Session {
	if s == nil {
		return nil
	}
	return s.(*scriptedSession).Session
}

// Publish implements store.Engine.
func (x *scriptedStore) Publish(m *packet.Publish, to []store.Target, in store.Inbound, c store.Completer, tok uint64) (bool, error) {
	x.mu.Lock()
	s := x.stop
	if s != nil && m.Retain() {
		x.stop = nil
	}
	x.mu.Unlock()
	if s != nil && m.Retain() {
		close(s.reached)
		<-s.proceed
	}
	own := slices.Clone(to)
	for i := range own {
		own[i].To = unwrap(own[i].To)
	}
	in.From = unwrap(in.From)
	if x.mustHold("publish", func(err error) {
		if err == nil {
			_, err = x.Engine.Publish(m, own, in, ignoreResult{}, 0)
		}
		c.Done(tok, err)
	}) {
		return false, nil
	}
	return x.Engine.Publish(m, own, in, c, tok)
}

// HandOn implements store.Engine.
func (x *scriptedStore) HandOn(from store.Session, moves []store.Move) {
	storetest.HandOnUnwrapped(x.Engine, from, moves, unwrap)
}

// Claim implements store.Engine.
func (x *scriptedStore) Claim(r store.ClaimRequest, s store.Sink) {
	x.Engine.Claim(r, &scriptedSink{s, x})
}

type scriptedSink struct {
	store.Sink
	x *scriptedStore
}

// Claimed implements store.Sink.
func (k *scriptedSink) Claimed(s store.Session, st *store.State, err error) {
	if s != nil {
		s = &scriptedSession{s, k.x}
	}
	answer := func(error) { k.Sink.Claimed(s, st, err) }
	if !k.x.mustHold("claim", answer) {
		answer(nil)
	}
}

type scriptedSession struct {
	store.Session
	x *scriptedStore
}

func (s *scriptedSession) call(name string, c store.Completer, tok uint64, do func()) bool {
	if s.x.mustHold(name, func(err error) {
		if err == nil {
			do()
		}
		c.Done(tok, err)
	}) {
		return false
	}
	do()
	return true
}

// The store in memory finishes every call immediately, so it does not need the completer.

// Subscribe implements store.Session.
func (s *scriptedSession) Subscribe(subs []store.Sub, c store.Completer, tok uint64) bool {
	return s.call("subscribe", c, tok, func() { s.Session.Subscribe(subs, ignoreResult{}, 0) })
}

// Unsubscribe implements store.Session.
func (s *scriptedSession) Unsubscribe(filters []string, c store.Completer, tok uint64) bool {
	return s.call("unsubscribe", c, tok, func() { s.Session.Unsubscribe(filters, ignoreResult{}, 0) })
}

// RecordPublish implements store.Session.
func (s *scriptedSession) RecordPublish(lsn uint64, id uint16, c store.Completer, tok uint64) bool {
	return s.call("sent2", c, tok, func() { s.Session.RecordPublish(lsn, id, ignoreResult{}, 0) })
}

// RecordPubrec implements store.Session.
func (s *scriptedSession) RecordPubrec(id uint16, f outcome.Fate, c store.Completer, tok uint64) bool {
	return s.call("received2", c, tok, func() { s.Session.RecordPubrec(id, f, ignoreResult{}, 0) })
}

// RecordPubrel implements store.Session.
func (s *scriptedSession) RecordPubrel(id uint16, c store.Completer, tok uint64) bool {
	return s.call("release2", c, tok, func() { s.Session.RecordPubrel(id, ignoreResult{}, 0) })
}

// Detach implements store.Session. The session is detached immediately, and the result comes later.
func (s *scriptedSession) Detach(expiry uint32, armed bool, c store.Completer, tok uint64) bool {
	s.Session.Detach(expiry, armed, nil, 0)
	return c == nil || s.call("detach", c, tok, func() {})
}

// End implements store.Session like Detach.
func (s *scriptedSession) End(c store.Completer, tok uint64) ([]store.Delivery, bool) {
	s.x.mu.Lock()
	f := s.x.onEnd
	s.x.mu.Unlock()
	if f != nil {
		f()
	}
	shared, _ := s.Session.End(nil, 0)
	return shared, c == nil || s.call("end", c, tok, func() {})
}

// accessFunc is an Authorizer.
type accessFunc func(r *AccessRequest, done func()) Decision

func (f accessFunc) Access(r *AccessRequest, done func()) Decision { return f(r, done) }
func (accessFunc) Epoch() uint32                                   { return 1 }

// durable returns the CONNECT of a client with a durable session.
func durable(id string) packet.Connect {
	return packet.Connect{ClientID: id, SessionExpiry: 100, RequestProblemInfo: true}
}

// leaveSession connects, subscribes and disconnects, and leaves the session.
func (r *running) leaveSession(id string, filters ...string) {
	r.t.Helper()
	p, _ := r.connect(durable(id))
	for _, f := range filters {
		p.subscribe(f, 2)
	}
	p.leave(r)
}

// leave closes the connection, and waits until the broker has noticed.
func (p *peer) leave(r *running) {
	p.t.Helper()
	n := r.Stats().Connected
	p.c.Close()
	wait.Until(p.t, "connection gone", func() bool { return r.Stats().Connected < n })
}

// payloads reads and acknowledges messages until no more arrive.
func (p *peer) payloads(r *running) (all []string) {
	p.t.Helper()
	end := time.Now().Add(3 * time.Second) // some sessions have messages that they will not get
	for quiet := false; !quiet; {
		wait.Until(p.t, "quiet", r.quiet)
		quiet = !r.hasUndelivered() || time.Now().After(end)
		p.send(&packet.Pingreq{})
		for x := p.next(); x.Type() != packet.PINGRESP; x = p.next() {
			switch x := x.(type) {
			case *packet.Publish:
				all = append(all, string(x.Payload()))
				switch x.QoS() {
				case 1:
					p.send(&packet.Ack{Kind: packet.PUBACK, ID: x.ID})
				case 2:
					p.send(&packet.Ack{Kind: packet.PUBREC, ID: x.ID})
				}
			case *packet.Ack:
				if x.Kind == packet.PUBREL {
					p.send(&packet.Ack{Kind: packet.PUBCOMP, ID: x.ID})
				}
			}
			quiet = false
		}
	}
	return all
}

// hasUndelivered reports whether a connected client still has to get messages.
func (r *running) hasUndelivered() bool {
	return slices.ContainsFunc(r.Queues(ByMessages, 100).Top, func(h SessionQueue) bool { return h.Connected })
}

// publish sends a QoS 1 message and expects its PUBACK.
func (p *peer) publish(m packet.Message) packet.Reason {
	p.t.Helper()
	m.QoS = 1
	p.send(pub(m, 1))
	return expect[*packet.Ack](p).Code
}

// retain retains n messages below prefix.
func (p *peer) retain(prefix string, n int) {
	p.t.Helper()
	for i := range n {
		p.publish(packet.Message{Topic: prefix + string(rune('a'+i%26)) + "/" + string(rune('0'+i/26)),
			Payload: []byte("kept"), Retain: true})
	}
}
