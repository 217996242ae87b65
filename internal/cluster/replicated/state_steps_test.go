package replicated

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/core/store/disk"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/need"
)

// tinyBounds make a few sessions take steps.
func tinyBounds(r *rand.Rand) bounds {
	return bounds{stepWork: 1 + r.IntN(20), smallStep: 1, broadcastFrom: 1 + r.IntN(2), shortQueue: r.IntN(2), leastExpired: 1}
}

func connecting(id string, epoch uint64, will *store.Will, filter string) []record {
	return []record{
		{kind: kindClaim, serial: math.MaxInt64, claim: &store.ClaimRequest{ClientID: id, Expiry: neverExpires, Will: will}},
		{kind: kindSubscribe, epoch: epoch, subs: []store.Sub{{Filter: filter, Options: 1}}},
	}
}

func messageTo(name string, expiry uint32) record {
	return record{kind: kindPublish, msg: publishOf(packet.Message{Topic: name, QoS: 1, Expiry: expiry, HasExpiry: expiry > 0})}
}

// A state that defers broadcasts, and restarts meanwhile, ends with the queues of one that does not.
func TestBroadcastsGiveTheSameQueues(t *testing.T) {
	deferred := 0
	for seed := range uint64(need.Sample(30)) {
		r := rand.New(rand.NewPCG(seed, 0))
		prompt := newReplica("n")
		late := newReplica("n")
		late.bounds = tinyBounds(r)
		late.bounds.shortQueue = math.MaxInt
		limits := sess.Limits{Messages: oneOf(r, 0, 5), Policy: oneOf(r, sess.DropOldest, sess.DropNew)}
		rules := store.Rules{Queue: limits, QueueQoS0: seed%4 == 0}
		x := record{kind: kindImposeRules, rules: &rules}
		for range 600 {
			h := prompt.next("n", 0)
			h.format = format
			if a, b := prompt.apply(h, encodeRecords(x)), late.apply(h, encodeRecords(x)); !slices.Equal(a, b) {
				t.Fatalf("seed %d: a record of kind %d fails as %v, but as %v with broadcasts", seed, x.kind, a, b)
			}
			deferred += len(late.broadcasts)
			if r.IntN(20) == 0 {
				late.restart(t)
			}
			x = randomRecord(r, prompt.state)
			if x.kind == kindSetQuotas || x.kind == kindWithdraw {
				continue
			}
			x.kind = oneOf(r, kindPublish, kindPublish, kindSubscribe, kindSubscribe, kindUnsubscribe, kindClaim, kindDetach, kindAmend)
			x.subs[0].Filter = oneOf(r, "#", "a/#", "a/+", "a/b", "+")
			if x.kind == kindPublish && r.IntN(4) > 0 {
				x.epoch = 0
			}
			x.amendment.Sub = x.subs[0]
		}
		late.finishSteps()
		if diff := cmp.Diff(queuesOf(prompt.state), queuesOf(late.state)); diff != "" || prompt.stored != late.stored {
			t.Fatalf("seed %d: %d messages are stored, want %d, and the queues differ by:\n%s", seed, late.stored, prompt.stored, diff)
		}
		all := outcome.Query{Limit: math.MaxInt32}
		stillRetained := cmpopts.IgnoreFields(outcome.Outcome{}, "Uncertain") // it depends on when the row closes
		if diff := cmp.Diff(prompt.ledger.Query(all), late.ledger.Query(all), stillRetained); diff != "" {
			t.Fatalf("seed %d: the outcomes differ by:\n%s", seed, diff)
		}
	}
	if deferred == 0 {
		t.Error("no message was a broadcast")
	}
}

func queuesOf(st *state) map[string][]string {
	all := map[string][]string{}
	for id, s := range st.sessions {
		for serial, e := range s.queue.all() {
			var c codec
			c.entry(&e, nil)
			all[id] = append(all[id], fmt.Sprintf("%d: %x", serial, c.b))
		}
	}
	return all
}

// stepper applies blocks to a replica that restarts after each, and to one that does not.
type stepper struct {
	*replica
	restarting *replica
	lost       map[store.Reason]int
}

func (x *stepper) do(node string, later int64, records ...record) {
	h := x.next(node, later)
	h.format = format
	x.effects = effects{}
	x.apply(h, encodeRecords(records...))
	x.restarting.apply(h, encodeRecords(records...))
	for _, d := range x.effects.drops {
		x.lost[d.why]++
	}
}

// absent makes a session with a subscription.
func (x *stepper) absent(id, filter string) {
	epoch := x.serial + 1
	x.do("a", 0, append(connecting(id, epoch, nil, filter), record{kind: kindDetach, epoch: epoch, expiry: neverExpires})...)
}

func (x *stepper) backlog(filter string, messages int, expiry uint32) {
	x.absent("s", filter)
	x.do("a", 0, slices.Repeat([]record{messageTo("t", expiry)}, messages)...)
}

// The measure of a block is what its checkpoint has to write, and the messages that it loses or moves.
func TestNoBlockDoesMuch(t *testing.T) {
	const size, step = 1000, 256
	end := record{kind: kindEndSession, name: "s"}
	fleet := func(x *stepper) {
		for i := range size {
			x.absent(fmt.Sprint(i), "t")
		}
	}
	limit := func(x *stepper, l sess.Limits) { x.rules.Queue, x.restarting.rules.Queue = l, l }
	for name, c := range map[string]struct {
		prepare func(*stepper) []record
		later   int64
		queued  int64
		lost    map[store.Reason]int
	}{
		"broadcast": {prepare: func(x *stepper) []record {
			fleet(x)
			return []record{messageTo("t", 0), messageTo("t", 0)}
		}, queued: 2 * size},
		"end": {prepare: func(x *stepper) []record {
			x.backlog("t", size, 0)
			return []record{end}
		}, lost: map[store.Reason]int{store.SessionEnded: size}},
		"clean start": {prepare: func(x *stepper) []record {
			x.backlog("t", size, 0)
			records := connecting("s", x.serial+1, nil, "t")
			records[0].claim.Clean = true
			return append(records, messageTo("t", 0))
		}, queued: 1, lost: map[store.Reason]int{store.SessionEnded: size}},
		"end of a member": {prepare: func(x *stepper) []record {
			x.backlog("$share/g/t", size, 0)
			x.absent("other", "$share/g/t")
			return []record{end}
		}, queued: size},
		"end of a member whose messages have no tag": {prepare: func(x *stepper) []record {
			epoch := x.serial + 1
			m := messageTo("t", 0)
			m.kind = kindImportMessage
			m.epoch = epoch
			m.options = deliveryOptions{qos: 1, flags: store.Shared}
			x.do("a", 0, append(connecting("s", epoch, nil, "$share/g/t"), slices.Repeat([]record{m}, size)...)...)
			x.do("a", 0, record{kind: kindDetach, epoch: epoch, expiry: neverExpires})
			x.absent("other", "$share/g/t")
			return []record{end}
		}, queued: size},
		"clean start of the only member": {prepare: func(x *stepper) []record {
			x.backlog("$share/g/t", size, 0)
			records := connecting("s", x.serial+1, nil, "$share/g/t")
			records[0].claim.Clean = true
			return append(records, messageTo("t", 0))
		}, queued: 1, lost: map[store.Reason]int{store.NoMember: size}},
		"a member connects": {prepare: func(x *stepper) []record {
			x.backlog("$share/g/t", size, 0)
			return connecting("other", x.serial+1, nil, "$share/g/t")
		}, queued: size},
		"expiry": {prepare: func(x *stepper) []record {
			x.backlog("t", size, 1)
			return nil
		}, later: sweepPeriod, lost: map[store.Reason]int{store.Expired: size}},
		"expiry in a full queue": {prepare: func(x *stepper) []record {
			x.backlog("t", size, 1)
			limit(x, sess.Limits{Messages: size, Policy: sess.DropNew})
			return []record{messageTo("t", 0)}
		}, later: 2000, queued: size - leastExpired + 1, lost: map[store.Reason]int{store.Expired: leastExpired}},
		"expiry while all queues are full": {prepare: func(x *stepper) []record {
			x.backlog("t", size, 1)
			limit(x, sess.Limits{TotalMessages: size})
			return []record{messageTo("t", 0)}
		}, later: 2000, queued: size - leastExpired + 1, lost: map[store.Reason]int{store.Expired: leastExpired}},
		"a lower limit": {prepare: func(x *stepper) []record {
			x.backlog("t", size, 0)
			limit(x, sess.Limits{TotalMessages: 10})
			return nil
		}, queued: 10, lost: map[store.Reason]int{store.QueueFull: size - 10}},
		"removal": {prepare: func(x *stepper) []record {
			for i := range size {
				x.do("b", 0, connecting(fmt.Sprint(i), x.serial+1, nil, "t")...)
			}
			return []record{{kind: kindRemoveNode, name: "b"}}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			x := &stepper{replica: newReplica("a"), restarting: newReplica("b"), lost: map[store.Reason]int{}}
			x.bounds.stepWork = step
			x.bounds.broadcastFrom = size / 2
			x.restarting.bounds = x.bounds
			records := c.prepare(x)
			x.save()
			for blocks := 0; blocks == 0 || x.isBehind(); blocks++ {
				s := x.sessions["s"]
				before := 0
				if s != nil {
					before = s.queue.messages
				}
				x.do("a", max(c.later, stepPeriod), records...)
				changes := max(x.unsaved.changes(), len(x.effects.drops))
				if s != nil {
					changes = max(changes, before-s.queue.messages)
				}
				if changes > step/2 || blocks > size {
					t.Fatalf("block %d makes %d changes", blocks, changes)
				}
				records = nil
				c.later = 0
				x.save()
				if blocks%8 == 0 {
					x.restarting.restart(t)
				}
			}
			if x.queued != c.queued || !maps.Equal(x.lost, c.lost) || len(x.byEpoch) > 1 {
				t.Errorf("%d messages are queued, %v lost, and %d clients connected", x.queued, x.lost, len(x.byEpoch))
			}
			x.restarting.restart(t)
			if !maps.Equal(x.rows, x.restarting.rows) {
				t.Error("the databases differ")
			}
		})
	}
}

func TestLeavingALongListKeepsTheOtherSubscriptions(t *testing.T) {
	x := &stepper{replica: newReplica("a"), restarting: newReplica("b")}
	for i := range 3 * longList {
		x.absent(fmt.Sprint(i), "t")
	}
	epoch := x.serial + 1
	x.do("a", 0, connecting("s", epoch, nil, "t")...)
	subscribe := func(filter string) record { return connecting("s", epoch, nil, filter)[1] }
	x.do("a", 0, subscribe("u"))
	list := &x.matches.Find([]byte("t")).Subs[0]
	x.do("a", 0, subscribe("t"), record{kind: kindUnsubscribe, epoch: epoch, filters: []string{"t"}})
	if &x.matches.Find([]byte("t")).Subs[0] != list {
		t.Error("the list of subscribers was copied")
	}
	x.do("a", 0, messageTo("t", 0), messageTo("u", 0), subscribe("t"), messageTo("t", 0))
	var got []string
	for _, e := range x.sessions["s"].queue.all() {
		got = append(got, e.message.topic())
	}
	if !slices.Equal(got, []string{"u", "t"}) {
		t.Errorf("the session has messages of %q, want u and t", got)
	}
}

func TestABackupWaitsForABroadcast(t *testing.T) {
	const devices = 600
	withNodes(t, func(t *testing.T, a, b, c *testNode) {
		for i := range devices {
			a.Claim(store.ClaimRequest{ClientID: fmt.Sprint(i), Expiry: 100}, subscribing{newBlockingSink()})
		}
		synctest.Wait()
		for _, n := range []*testNode{a, b, c} {
			n.mu.Lock()
			n.state.Load().bounds = bounds{stepWork: 20, smallStep: 1, broadcastFrom: devices}
			n.mu.Unlock()
		}
		a.must(a.call(t.Context(), messageTo("all", 0)))
		if queued := a.Stats().Queued; queued > devices/2 {
			t.Fatalf("the block has queued %d messages", queued)
		}
		lines := 0
		a.must(a.Dump(t.Context(), func(line any) error {
			if _, ok := line.(*disk.QueuedLine); ok {
				lines++
			}
			return nil
		}))
		if lines != devices {
			t.Errorf("the backup has %d messages, want %d", lines, devices)
		}
	})
}
