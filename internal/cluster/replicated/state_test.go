package replicated

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/myelin-mqtt/myelin/internal/core/route"
	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/need"
)

func publishOf(m packet.Message) *packet.Publish {
	p, err := packet.NewPublish(&m, 0)
	if err != nil {
		panic(err)
	}
	return p
}

func encodeRecords(records ...record) []byte {
	var all codec
	for _, r := range records {
		var one codec
		one.record(&r)
		all.bytes(one.b)
	}
	return all.b
}

// replica is a state with its database.
type replica struct {
	*state
	rows map[string]string
}

func newReplica(name string) *replica { return &replica{newState("log", name, 0), map[string]string{}} }

// next returns the header of a node's next block.
func (r *replica) next(node string, later int64) header {
	h := header{format: format5, node: node, incarnation: 1, number: 1, time: r.now + later}
	if n := r.node(node); n != nil {
		h.number = n.lastBlock + 1
	}
	return h
}

func (r *replica) apply(h header, records []byte) (failed []bool) {
	r.applyBlock(r.position+1, h, records, func(_ int, _ *record, err error) { failed = append(failed, err != nil) })
	return failed
}

func (r *replica) save() {
	r.checkpoint(func(key, value []byte) {
		r.rows[string(key)] = string(value)
		if len(value) == 0 {
			delete(r.rows, string(key))
		}
	}, func(m *message) {
		if m.references == 0 {
			delete(r.rows, string(key(keyMessage, "", m.serial)))
		}
	})
}

func (r *replica) restart(t *testing.T) {
	t.Helper()
	r.save()
	l := loader{state: newState("log", r.self, 0)}
	for _, key := range sortedKeys(r.rows) {
		if err := l.row([]byte(key), []byte(r.rows[key])); err != nil {
			t.Fatalf("row %q: %v", key, err)
		}
	}
	for _, m := range l.messages {
		if m.references == 0 {
			t.Fatalf("message %d is stored, but nothing refers to it", m.serial)
		}
	}
	if l.queued != r.queued || l.queuedBytes != r.queuedBytes {
		t.Fatalf("%d messages of %d bytes are loaded, want %d of %d", l.queued, l.queuedBytes, r.queued, r.queuedBytes)
	}
	l.bounds = r.bounds
	r.state = l.finish()
}

func oneOf[T any](r *rand.Rand, all ...T) T { return all[r.IntN(len(all))] }

// randomRecord returns a record that mostly makes sense in a state.
func randomRecord(r *rand.Rand, st *state) record {
	id := fmt.Sprint("c", r.IntN(8))
	name := oneOf(r, "a", "a/b", "a/c", "b")
	filter := oneOf(r, "", "", "$share/g/", "$share/h/") + oneOf(r, "#", "a/#", "a/+", "a/b", "+")
	m := packet.Message{Topic: name, QoS: packet.QoS(r.IntN(3)), Retain: r.IntN(5) == 0, Payload: []byte(strings.Repeat("x", r.IntN(4)*20))}
	m.HasExpiry, m.Expiry = r.IntN(3) == 0, uint32(r.IntN(10))
	x := record{
		kind: oneOf(r, kindPublish, kindPublish, kindSubscribe, kindClaim, kindAck, kind(1+r.IntN(int(kindForbid))), kindSent,
			kindDetach, kindHandOn, oneOf(r, kindAskRules, kindPublish, kindPublish), kindOnline, kindAmend, kindSettleWill),
		msg: publishOf(m), name: oneOf(r, name, id), id: uint16(r.IntN(4)), rank: uint16(r.IntN(2)),
		expiry: oneOf[uint32](r, 0, 3, neverExpires),
		armed:  r.IntN(2) == 0, mode: claimMode(r.IntN(3)), options: deliveryOptions{qos: m.QoS}, filters: []string{filter},
		subs: []store.Sub{{Filter: filter, ID: uint32(r.IntN(4)), Options: packet.SubOptions(r.IntN(3) | r.IntN(4)<<2)}},
		rules: &store.Rules{
			Queue:     sess.Limits{Messages: oneOf(r, 0, 5), Policy: sess.Policy(r.IntN(3)), TotalMessages: oneOf[int64](r, 0, 20)},
			QueueQoS0: r.IntN(4) == 0, MaxRetained: r.IntN(4), Shared: route.Strategy(r.IntN(4)),
		},
	}
	x.claim = &store.ClaimRequest{ClientID: id, Clean: r.IntN(10) == 0, Expiry: oneOf(r, x.expiry, 100, 100)}
	x.claim.Will = oneOf(r, nil, &store.Will{Msg: x.msg, Delay: uint32(r.IntN(3))})
	if s := st.sessions[id]; s != nil {
		x.epoch, x.serial = s.epoch, s.queue.first+uint64(r.IntN(6))-2
	}
	x.connection = oneOf(r, store.Connection{}, store.Connection{Username: "u"}, store.Connection{Granted: true, Grant: "g"})
	x.claim.Connection = x.connection
	if s := st.sessions[fmt.Sprint("c", r.IntN(24))]; s != nil {
		x.forbidden = []uint64{s.number}
	}
	x.amendment = &store.Amendment{Session: *x.claim, Sub: x.subs[0], Remove: x.armed}
	if s := st.sessions[id]; s != nil && r.IntN(4) > 0 {
		x.amendment.Claim = s.claimed
	}
	if w := st.wills.byClient[id]; w != nil && x.kind == kindSettleWill {
		x.name = id
		x.serial = w.number
	}
	if x.kind == kindClaim {
		x.serial = st.serial
	}
	if st.format >= format9 {
		x.rules.Queue.Growth.Messages = x.rules.Queue.Messages > 0
		x.capacity = &capacity{burstRoom: sess.Amount{Messages: r.Int64N(30), Bytes: 1 << 20}}
		if r.IntN(20) == 0 {
			x.kind = kindCapacity
		}
	}
	if st.format >= format9 && x.kind == kindAck && r.IntN(2) == 0 {
		x.kind = kindReplace
	}
	if s := st.sessions[id]; s != nil && st.format >= format14 && r.IntN(20) == 0 {
		return randomWithdrawal(r, s)
	}
	if s := st.sessions[id]; s != nil && st.format >= format14 && r.IntN(10) == 0 {
		quota := sess.Quota{Messages: oneOf(r, 0, 1, 8), Bytes: oneOf(r, 0, 50)}
		x.kind = kindSetQuotas
		x.quotas = &[]store.QuotaChange{{Number: s.number, Claim: s.claimed, Quota: quota}}
	}
	if st.tracksMessages() {
		trackRandomly(r, st, &x, m, id)
	}
	return x
}

// A node that often restarts from its database builds its indexes in another order, and has to agree all the same.
func TestReplicasAgree(t *testing.T) {
	for seed := range uint64(need.Sample(30)) {
		r := rand.New(rand.NewPCG(seed, 0))
		steady := newReplica("n1")
		restarting := newReplica("n2")
		if seed%3 != 0 {
			steady.bounds = tinyBounds(r)
			restarting.bounds = steady.bounds
		}
		for i := range 400 {
			h := steady.next(oneOf(r, "n1", "n1", "n1", "n2", "n2", "n3"), r.Int64N(1600))
			if i < 100 {
				h.format = format1
			} else if i >= 200 {
				h.format, h.wall = format, int64(i)*4*3600_000 // presence messages become too old
			}
			records := encodeRecords(randomRecord(r, steady.state), randomRecord(r, steady.state), randomRecord(r, steady.state))
			if i >= 200 && i < 260 && seed%2 == 0 { // all nodes ask for queues that grow
				limits := sess.Limits{Messages: 2, Growth: sess.Growth{Messages: true}, TotalMessages: 25}
				records = append(records, encodeRecords(record{kind: kindAskRules, rules: &store.Rules{Queue: limits}})...)
			}
			if steady.excess != restarting.excess {
				t.Fatalf("seed %d, block %d: the excess is %v on one node, and %v on another", seed, i, steady.excess, restarting.excess)
			}
			if a, b := steady.apply(h, records), restarting.apply(h, records); !slices.Equal(a, b) {
				t.Fatalf("seed %d, block %d: records fail as %v on one node, and as %v on another", seed, steady.position, a, b)
			}
			if err := steady.checkLedger(); err != nil {
				t.Fatalf("seed %d, block %d: %v", seed, i, err)
			}
			if r.IntN(20) == 0 {
				restarting.restart(t)
			}
		}
		steady.restart(t)
		restarting.restart(t)
		if diff := cmp.Diff(steady.rows, restarting.rows); diff != "" {
			t.Fatalf("seed %d: the databases differ:\n%s", seed, diff)
		}
	}
}

func TestFullQueues(t *testing.T) {
	for _, c := range []struct {
		limits           sess.Limits
		want             string
		dropped, refused int
	}{
		{sess.Limits{Messages: 3}, "cde", 2, 0},
		{sess.Limits{Bytes: 4}, "de", 3, 0},
		{sess.Limits{TotalMessages: 3}, "cde", 2, 0},
		{sess.Limits{TotalBytes: 4}, "de", 3, 0},
		{sess.Limits{Messages: 3, Policy: sess.DropNew}, "abc", 2, 0},
		{sess.Limits{TotalMessages: 3, Policy: sess.DropNew}, "abc", 2, 0},
		{sess.Limits{Messages: 3, Policy: sess.Refuse}, "abc", 0, 2},
		{sess.Limits{TotalMessages: 3, Policy: sess.Refuse}, "abc", 0, 2},
	} {
		r := newReplica("n")
		r.apply(r.next("n", 0), encodeRecords(
			record{kind: kindImposeRules, rules: &store.Rules{Queue: c.limits}},
			record{kind: kindClaim, claim: &store.ClaimRequest{ClientID: "c"}},
			record{kind: kindSubscribe, epoch: 1, subs: []store.Sub{{Filter: "t", Options: 1}}},
			record{kind: kindDetach, epoch: 1, expiry: 9}))
		got := ""
		refused := 0
		for _, payload := range []byte("abcde") {
			m := publishOf(packet.Message{Topic: "t", QoS: 1, Payload: []byte{payload}})
			if r.apply(r.next("n", 0), encodeRecords(record{kind: kindPublish, msg: m}))[0] {
				refused++
			}
		}
		for _, e := range r.sessions["c"].queue.entries {
			got += string(e.message.publish.Payload())
		}
		if dropped := len(r.effects.drops); got != c.want || dropped != c.dropped || refused != c.refused {
			t.Errorf("%+v: %s queued, %d dropped, %d refused", c, got, dropped, refused)
		}
	}
}

func TestExpiredMessagesLeaveNoGaps(t *testing.T) {
	r := newReplica("n")
	r.apply(r.next("n", 0), encodeRecords(
		record{kind: kindClaim, claim: &store.ClaimRequest{ClientID: "c"}},
		record{kind: kindSubscribe, epoch: 1, subs: []store.Sub{{Filter: "t", Options: 1}}},
		record{kind: kindDetach, epoch: 1, expiry: neverExpires},
		record{kind: kindPublish, msg: publishOf(packet.Message{Topic: "t", QoS: 1, Payload: []byte("stays")})}))
	for i := range 2000 {
		m := publishOf(packet.Message{Topic: "t", QoS: 1, Expiry: 1, HasExpiry: true})
		r.apply(r.next("n", 1000), encodeRecords(record{kind: kindPublish, msg: m}))
		if i%100 == 0 {
			r.restart(t)
		}
	}
	if q := r.sessions["c"].queue; len(q.entries) > 200 || string(q.entries[0].message.publish.Payload()) != "stays" {
		t.Errorf("%d messages take %d entries, and the first is %v", q.messages, len(q.entries), q.entries[0].message.publish)
	}
}

func TestSharedSubscriptionsPreferConnectedMembers(t *testing.T) {
	up := new(node)
	g := group{members: []*session{
		{clientID: "a", epoch: 1, node: up, queue: queue{messages: 1}}, {clientID: "-"}, {clientID: "b", epoch: 2, node: up},
	}}
	for strategy, want := range map[route.Strategy][]string{
		route.RoundRobin: {"ababab"}, route.LeastInflight: {"bbbbbb"}, route.Sticky: {"aaaaaa", "bbbbbb"},
	} {
		got := ""
		turn := uint64(0)
		for range 6 {
			st := state{format: format, rules: store.Rules{Shared: strategy}}
			got += st.pick(&g, &turn, &choice{publisher: "publisher"}).clientID
		}
		if !slices.Contains(want, got) {
			t.Errorf("strategy %d picks %s, want one of %q", strategy, got, want)
		}
	}
}

func TestEachGroupKeepsTheMessagesOfAnEndedMember(t *testing.T) {
	r := newReplica("n")
	a := store.Sub{Filter: "$share/a/t", Options: 1}
	b := store.Sub{Filter: "$share/b/t", Options: 1}
	for i, subs := range [][]store.Sub{{a, b}, {a}, {b}} {
		r.apply(r.next("n", 0), encodeRecords(
			record{kind: kindClaim, claim: &store.ClaimRequest{ClientID: fmt.Sprint(i)}},
			record{kind: kindSubscribe, epoch: uint64(i + 1), subs: subs}))
	}
	m := publishOf(packet.Message{Topic: "t", QoS: 1})
	r.apply(r.next("n", 0), encodeRecords(record{kind: kindPublish, msg: m}, record{kind: kindDetach, epoch: 1}))
	if a, b := r.sessions["1"].queue.messages, r.sessions["2"].queue.messages; a != 1 || b != 1 {
		t.Errorf("the groups have %d and %d messages, want one each", a, b)
	}
}

func TestARepeatedHelloOfAFormerProcessIsIgnored(t *testing.T) {
	r := newReplica("n")
	for _, incarnation := range []uint64{1, 2, 1} {
		r.apply(header{node: "n", incarnation: incarnation, number: 1}, nil)
	}
	if got := r.node("n").incarnation; got != 2 {
		t.Errorf("the incarnation is %d, want 2", got)
	}
}

func TestPacketIdentifiersWrapAround(t *testing.T) {
	got := inOrderOfIDs([]store.Outbound{{ID: 2}, {ID: 65535}, {ID: 1}, {ID: 65530}})
	if want := []store.Outbound{{ID: 65530}, {ID: 65535}, {ID: 1}, {ID: 2}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestDamagedBlocksAreRefused(t *testing.T) {
	block := encodeBlock(header{node: "n"}, encodeRecords(record{kind: kindAudit}))
	for i := range block {
		damaged := slices.Clone(block)
		damaged[i] ^= 4
		if _, _, err := decodeBlock(damaged); err == nil {
			t.Errorf("a change of byte %d is not noticed", i)
		}
	}
}

// Whatever a block contains, the state can be saved and loaded afterwards.
func FuzzRecords(f *testing.F) {
	random := rand.New(rand.NewPCG(1, 0))
	r := newReplica("n")
	var records []byte
	for range 60 {
		one := encodeRecords(randomRecord(random, r.state))
		r.apply(r.next("n", 0), one)
		records = append(records, one...)
	}
	f.Add(records)
	f.Fuzz(func(t *testing.T, records []byte) {
		r := newReplica("other")
		r.apply(r.next("n", 0), records)
		r.restart(t)
	})
}

func FuzzFrame(f *testing.F) {
	var c codec
	c.frameHeader(&frameHeader{node: "n"})
	c.publish(new(publishOf(packet.Message{Topic: "t"})))
	list(&c, &[]store.Member{{ClientID: "c"}}, (*codec).member)
	f.Add(c.b)
	f.Fuzz(func(t *testing.T, frame []byte) {
		_, arrivals, err := decodeFrame(frame, 7)
		for _, a := range arrivals {
			if err == nil && a.Msg.At != 7 {
				t.Errorf("%v has the time %d, want 7", a.Msg, a.Msg.At)
			}
		}
	})
}

// Each block releases only some of the sessions of a node, whose wills are due. A replica that restarts between the
// blocks has to agree.
func TestManySessionsAreReleasedInSteps(t *testing.T) {
	const sessions = 3 * stepWork / sessionWork
	steady := newReplica("a")
	restarting := newReplica("b")
	apply := func(node string, records ...record) {
		h := steady.next(node, stepPeriod)
		h.format = format
		for _, r := range []*replica{steady, restarting} {
			if slices.Contains(r.apply(h, encodeRecords(records...)), true) {
				t.Fatal("a record has failed")
			}
		}
	}
	claim := func(i int) record {
		will := &store.Will{Msg: publishOf(packet.Message{Topic: "will", QoS: 1})}
		return record{kind: kindClaim, serial: math.MaxInt64, claim: &store.ClaimRequest{ClientID: fmt.Sprint(i), Expiry: 100, Will: will}}
	}
	apply("a", claim(-1), record{kind: kindSubscribe, epoch: 1, subs: []store.Sub{{Filter: "will", Options: 1}}})
	var claims []record
	for i := range sessions {
		claims = append(claims, claim(i))
	}
	apply("c", claims...)
	apply("c", record{kind: kindGoodbye})
	if left := len(steady.byEpoch); left < sessions/2 || left == sessions+1 {
		t.Fatalf("one block leaves %d of %d connections", left, sessions)
	}
	apply("c", claim(sessions-1)) // it need not wait for its turn, and keeps its new connection
	for i := 0; i < 10 && steady.node("c").releaseUpTo > 0; i++ {
		restarting.restart(t)
		apply("a")
	}
	var decisions []record
	for _, w := range steady.wills.inOrder {
		decisions = append(decisions, record{kind: kindSettleWill, name: w.clientID, serial: w.number, msg: w.will.Msg})
	}
	restarting.restart(t)
	apply("a", decisions...)
	apply("c", decisions...) // only the first decision counts
	if wills := steady.sessions["-1"].queue.messages; len(steady.byEpoch) != 2 || wills != sessions {
		t.Errorf("%d connections are left, and %d of %d wills were published", len(steady.byEpoch), wills, sessions)
	}
	steady.save()
	restarting.save()
	if !maps.Equal(steady.rows, restarting.rows) {
		t.Error("the databases differ")
	}
}

func TestTheHistoryKeepsExpiredMessages(t *testing.T) {
	for written, want := range map[uint8]int{format11: 0, format13: 1} {
		r := newReplica("n")
		apply := func(after int64, records ...record) {
			h := r.next("n", after)
			h.format = written
			r.apply(h, encodeRecords(records...))
		}
		apply(0, connecting(store.HistoryID+"@n", 1, nil, "t")...)
		apply(0, record{kind: kindPublish, msg: publishOf(packet.Message{Topic: "t", QoS: 1, Expiry: 1, HasExpiry: true})})
		apply(0, record{kind: kindDetach, epoch: 1, expiry: neverExpires})
		apply(2 * sweepPeriod)
		if got := r.sessions[store.HistoryID+"@n"].queue.messages; got != want {
			t.Errorf("format %d: %d messages are queued, want %d", written, got, want)
		}
	}
}
