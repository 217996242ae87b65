package storetest

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/need"
)

// Limits are the limits of the queues, see session.Limits.
type Limits struct {
	Messages, Bytes int // of each session; 0 means no limit
	Policy          Policy
	TotalMessages   int64 // of all sessions together
}

// Policy says what happens to a message for a full queue.
type Policy uint8

// The policies, in the same order as in package session.
const (
	DropOldest Policy = iota
	DropNew
	Refuse
)

// Run runs all tests. open returns an empty engine, which Run closes.
func Run(t *testing.T, open func(t testing.TB, l Limits) store.Engine) {
	for _, c := range []struct {
		name   string
		limits Limits
		test   func(k *kit)
	}{
		{"Claim", Limits{}, testClaim},
		{"ClaimCleanDiscards", Limits{}, testClaimClean},
		{"Takeover", Limits{}, testTakeover},
		{"Delivery", Limits{}, testDelivery},
		{"FanOut", Limits{}, testFanOut},
		{"Order", Limits{}, testOrder},
		{"Expiry", Limits{}, testExpiry},
		{"DropOldest", Limits{Messages: 3}, testDropOldest},
		{"DropOldestBytes", Limits{Bytes: 30}, testDropOldestBytes},
		{"DropNew", Limits{Messages: 3, Policy: DropNew}, testDropNew},
		{"Refuse", Limits{Messages: 3, Policy: Refuse}, testRefuse},
		{"TotalDropOldest", Limits{TotalMessages: 40}, testTotalDropOldest},
		{"TotalDropNew", Limits{TotalMessages: 40, Policy: DropNew}, testTotalDropNew},
		{"TotalRefuse", Limits{TotalMessages: 40, Policy: Refuse}, testTotalRefuse},
		{"QuotaRaises", Limits{Messages: 2}, testQuotaRaises},
		{"QuotaChanges", Limits{Messages: 2}, testQuotaChanges},
		{"QuotaBytes", Limits{Messages: 4, Bytes: 8, Policy: DropNew}, testQuotaBytes},
		{"QuotaRefuses", Limits{Messages: 2, Policy: Refuse, TotalMessages: 5}, testQuotaRefuses},
		{"Ready", Limits{}, testReady},
		{"NoLostWakeUp", Limits{}, testNoLostWakeUp},
		{"SharedDeliveries", Limits{}, testSharedDeliveries},
		{"End", Limits{}, testEnd},
		{"Withdraw", Limits{}, testWithdraw},
		{"WithdrawMany", Limits{}, testWithdrawMany},
		{"Handshakes", Limits{}, testHandshakes},
		{"Identifiers", Limits{}, testIdentifiers},
		{"Churn", Limits{Messages: 50}, testChurn},
		{"Retained", Limits{}, testRetained},
		{"RetainedAgain", Limits{}, testRetainedAgain},
		{"RetainedForget", Limits{}, testForget},
		{"RetainedForgetRace", Limits{}, testForgetRace},
		{"RetainedWildcards", Limits{}, testWildcards},
	} {
		t.Run(c.name, func(t *testing.T) { c.test(newKit(t, open(t, c.limits))) })
	}
	seeds := uint64(8)
	if !need.All() { // each seed opens five engines
		seeds = 2
	}
	for _, l := range []Limits{{}, {Messages: 4}, {Bytes: 60}, {Messages: 4, Policy: DropNew}, {Messages: 4, Policy: Refuse}} {
		for seed := range seeds {
			t.Run(fmt.Sprintf("Model/%d-%d-%d/%d", l.Policy, l.Messages, l.Bytes, seed), func(t *testing.T) {
				testModel(newKit(t, open(t, l)), l, seed)
			})
		}
	}
}

// patience is the maximum time to wait for an expected event.
const patience = 20 * time.Second

// kit bundles the engine under test with helper methods.
type kit struct {
	*testing.T
	e      store.Engine
	closed bool
}

func newKit(t *testing.T, e store.Engine) *kit {
	k := &kit{T: t, e: e}
	t.Cleanup(k.close)
	return k
}

func (k *kit) close() {
	if k.closed {
		return
	}
	k.closed = true
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	if err := k.e.Close(ctx); err != nil {
		k.Errorf("close: %v", err)
	}
}

// await waits for a value from c.
func await[T any](k *kit, what string, c <-chan T) (x T) {
	k.Helper()
	timeout := time.NewTimer(patience)
	defer timeout.Stop()
	select {
	case x = <-c:
	case <-timeout.C:
		k.Fatalf("%s does not come", what)
	}
	return x
}

// call is the Completer of a single call.
type call struct {
	k    *kit
	tok  uint64
	done atomic.Bool
	c    chan error
}

var tokens atomic.Uint64

func (k *kit) call() *call {
	return &call{k: k, tok: tokens.Add(1), c: make(chan error, 1)}
}

// Done implements store.Completer.
func (c *call) Done(tok uint64, err error) {
	if tok != c.tok {
		c.k.Errorf("Done with token %d, want %d", tok, c.tok)
	}
	c.finish(err)
}

func (c *call) finish(err error) {
	if c.done.Swap(true) {
		c.k.Error("a call is completed a second time")
		return
	}
	c.c <- err
}

// publish publishes a message and waits for the completion.
func (k *kit) publish(m *packet.Publish, in store.Inbound, to ...store.Target) error {
	k.Helper()
	return await(k, "the completion of a Publish", k.start(m, in, to).c)
}

// start publishes without waiting.
func (k *kit) start(m *packet.Publish, in store.Inbound, to []store.Target) *call {
	c := k.call()
	if done, err := k.e.Publish(m, to, in, c, c.tok); done {
		c.finish(err)
	}
	return c
}

// must publishes a message that must be accepted.
func (k *kit) must(m *packet.Publish, to ...store.Target) {
	k.Helper()
	if err := k.publish(m, store.Inbound{}, to...); err != nil {
		k.Fatalf("publish %s: %v", m.Topic(), err)
	}
}

// opt changes a property of a message.
type opt func(m *packet.Message)

func retain(m *packet.Message) { m.Retain = true }

func payload(s string) opt { return func(m *packet.Message) { m.Payload = []byte(s) } }

func expiry(sec uint32) opt {
	return func(m *packet.Message) {
		m.Expiry = sec
		m.HasExpiry = true
	}
}

// message returns a QoS 1 message for the topic name. The parameter at is its time of arrival, in seconds.
func (k *kit) message(name string, at uint32, opts ...opt) *packet.Publish {
	k.Helper()
	m := packet.Message{Topic: name, Payload: []byte("p"), QoS: 1}
	for _, o := range opts {
		o(&m)
	}
	p, err := packet.NewPublish(&m, at)
	if err != nil {
		k.Fatal(err)
	}
	return p
}

// client is the Sink of a session.
type client struct {
	k       *kit
	id      string
	s       store.Session
	st      *store.State
	claimed chan struct{}
	answers atomic.Int32
	ready   chan struct{} // has an element if Ready was called and not handled yet
	readies atomic.Int32
	empty   int // number of calls of Next that emptied the queue
	said    int // number of calls of Next that returned more == false
}

// Claimed implements store.Sink.
func (c *client) Claimed(s store.Session, st *store.State, err error) {
	if c.answers.Add(1) > 1 {
		c.k.Errorf("%s is answered a second time", c.id)
		return
	}
	if err != nil {
		c.k.Errorf("claim %s: %v", c.id, err)
	}
	c.s = s
	c.st = st
	close(c.claimed)
}

// Ready implements store.Sink.
func (c *client) Ready() {
	c.readies.Add(1)
	select {
	case c.ready <- struct{}{}:
	default:
	}
}

func (k *kit) claim(r store.ClaimRequest) *client {
	k.Helper()
	c := &client{k: k, id: r.ClientID, claimed: make(chan struct{}), ready: make(chan struct{}, 1)}
	k.e.Claim(r, c)
	await(k, "the answer to a Claim", c.claimed)
	return c
}

// session claims a stored session.
func (k *kit) session(id string) *client {
	k.Helper()
	c := k.claim(store.ClaimRequest{ClientID: id, Expiry: 100})
	if c.s == nil {
		k.Fatalf("claim %s: no session", id)
	}
	return c
}

func (c *client) target() store.Target { return store.Target{To: c.s, QoS: 1} }

// next reads up to n messages and acknowledges them. The parameter now is the current time, in seconds.
func (c *client) next(n int, now uint32) (got []store.Delivery) {
	c.k.Helper()
	buf := make([]store.Delivery, n)
	n = 0
	for {
		k, more := c.s.Next(buf[n:], now)
		if !more {
			c.said++
		}
		n += k
		if n == len(buf) && more {
			break
		}
		if left, _ := c.s.Queued(); !more && left == 0 {
			c.empty++
			break
		}
		if !more && n < len(buf) { // the remaining messages are being read
			await(c.k, "Ready after Next has left something", c.ready)
		} else if n == len(buf) {
			break
		}
	}
	for _, d := range buf[:n] {
		c.s.Ack(d.LSN)
	}
	return buf[:n]
}

// drain reads all messages, a few at a time.
func (c *client) drain(now uint32) (got []store.Delivery) {
	c.k.Helper()
	for {
		before := c.empty
		d := c.next(3, now)
		got = append(got, d...)
		if c.empty > before {
			return got
		}
		if len(d) == 0 {
			c.k.Fatalf("%s: Next gives nothing and says there is more", c.id)
		}
	}
}

// expect reads all messages and compares their topics.
func (c *client) expect(what string, now uint32, want ...string) {
	c.k.Helper()
	if got := topics(c.drain(now)); !slices.Equal(got, want) {
		c.k.Errorf("%s: %s gets %q, want %q", what, c.id, got, want)
	}
}

func topics(ds []store.Delivery) (names []string) {
	for _, d := range ds {
		names = append(names, string(d.Msg.Topic()))
	}
	return names
}

// stats checks the engine's Stats against want, ignoring the free space.
func (k *kit) stats(what string, want store.Stats) {
	k.Helper()
	got := k.e.Stats()
	got.Free = want.Free                   // the disk's, if there is one
	got.RetainedProps = want.RetainedProps // the model does not know how properties are encoded
	if got != want {
		k.Errorf("%s: the engine counts %+v, want %+v", what, got, want)
	}
}

// retained returns the payloads of the retained messages that match filter, by topic.
func (k *kit) retained(filter string) map[string]string {
	all := map[string]string{}
	c := k.e.Retained(filter)
	for c.Next(7, func(name string, m *packet.Publish) bool {
		if _, twice := all[name]; twice || name != string(m.Topic()) {
			k.Errorf("%s: %s is yielded as %s, a second time: %v", filter, m.Topic(), name, twice)
		}
		all[name] = string(m.Payload())
		return true
	}) {
	}
	return all
}

func list(m map[string]string) string {
	var lines []string
	for k, v := range m {
		lines = append(lines, k+"="+v)
	}
	slices.Sort(lines)
	return strings.Join(lines, " ")
}
