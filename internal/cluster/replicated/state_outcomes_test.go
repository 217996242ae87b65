package replicated

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/internal/core/ownclient"
	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

func idOf(number uint64) outcome.ID { return outcome.NewID(time.Unix(0, 0), number) }

// tracked returns the record that publishes a tracked message with the given number.
func tracked(number uint64, m packet.Message) record {
	head := outcome.Head{ID: idOf(number), Topic: m.Topic, Published: 1, Retain: m.Retain}
	p := store.Stamp{Millis: head.Published, ID: head.ID}.On(publishOf(m))
	return record{kind: kindPublish, msg: p, tracking: &store.Tracking{Head: head, MaxSize: math.MaxInt32}}
}

// trackRandomly makes some records concern tracked messages. m is the message of x, and clientID its client.
func trackRandomly(r *rand.Rand, st *state, x *record, m packet.Message, clientID string) {
	if r.IntN(2) == 0 {
		t := tracked(r.Uint64(), m)
		x.msg = t.msg
		x.tracking = t.tracking
		x.tracking.MaxSize = oneOf[int64](r, 8000, math.MaxInt32, math.MaxInt32)
	}
	x.isOutcome = r.IntN(20) == 0
	x.fate = oneOf(r, outcome.Answer(0), outcome.Answer(packet.NotAuthorized), store.Expired.Fate(false), outcome.Fate{State: outcome.Sent})
	recent := st.ledger.Summaries(outcome.Selection{}, outcome.ID{}, 4)
	if len(recent) == 0 || r.IntN(5) > 0 {
		return
	}
	x.row = &outcome.Key{ID: oneOf(r, recent...).ID, Client: clientID}
	x.kind = oneOf(r, kindUnretain, kindAddDirect, kindSettleDirect, kindMarkPublished, kindPrune, kindHurry)
	x.rows = new(st.ledger.Garbage(math.MaxInt64, 0))
	if x.kind == kindMarkPublished {
		x.rows.Rows, _ = st.ledger.Unpublished()
	}
	slices.SortFunc(x.rows.Rows, func(a, b outcome.Key) int { return strings.Compare(fmt.Sprint(a), fmt.Sprint(b)) })
	x.rows.Rows = x.rows.Rows[:r.IntN(len(x.rows.Rows)+1)]
	if retained := st.retained[x.name]; retained != nil && x.kind == kindUnretain {
		x.serial = retained.serial
	}
}

// checkLedger returns an error unless the ledger agrees with the queues.
func (st *state) checkLedger() error {
	if stray := st.strayCopies(); stray > 0 {
		return fmt.Errorf("%d copies are only in the ledger, or only in a queue", stray)
	}
	if st.promised != 0 && !st.owesRows(math.MaxUint64) {
		return fmt.Errorf("%d bytes stay reserved for rows", st.promised)
	}
	for _, m := range st.ledger.Summaries(outcome.Selection{}, outcome.ID{}, math.MaxInt) {
		if m.Counts == (outcome.Counts{}) && !st.owesRows(math.MaxUint64) {
			return fmt.Errorf("message %v has no outcome, and does not wait", m.ID)
		}
	}
	return nil
}

// fatesOf describes the rows of a message, as in "a: waiting, b: dropped expired uncertain".
func fatesOf(l *outcome.Ledger, number uint64) string {
	var all []string
	for _, o := range l.Query(outcome.Query{Selection: outcome.Selection{ID: idOf(number)}, Limit: 100}).Items {
		words := []string{o.Client + ":", o.State, o.Reason}
		if o.Uncertain {
			words = append(words, "uncertain")
		}
		all = append(all, strings.Join(strings.Fields(strings.Join(words, " ")), " "))
	}
	return strings.Join(all, ", ")
}

func newStepper() *stepper {
	x := &stepper{newReplica("a"), newReplica("b"), map[store.Reason]int{}}
	x.do("a", 0)
	return x
}

// connected makes a session on a node, and returns the epoch of its connection.
func (x *stepper) connected(node, id, filter string) (epoch uint64) {
	epoch = x.serial + 1
	x.do(node, 0, connecting(id, epoch, nil, filter)...)
	return epoch
}

func (x *stepper) expectFates(t *testing.T, number uint64, want string) {
	t.Helper()
	x.restarting.restart(t)
	for _, r := range []*replica{x.replica, x.restarting} {
		if err := r.checkLedger(); err != nil {
			t.Errorf("node %s: %v", r.self, err)
		}
		if got := fatesOf(r.ledger, number); got != want {
			t.Errorf("node %s, message %d:\n got %s\nwant %s", r.self, number, got, want)
		}
	}
}

func TestFatesOfTrackedMessages(t *testing.T) {
	command := tracked(1, packet.Message{Topic: "t", QoS: 1})
	atMostOnce := tracked(1, packet.Message{Topic: "t"})
	expiring := tracked(1, packet.Message{Topic: "t", QoS: 1, Expiry: 1, HasExpiry: true})
	limit := func(x *stepper, policy sess.Policy) {
		x.do("a", 0, record{kind: kindAskRules, rules: &store.Rules{Queue: sess.Limits{Messages: 1, Policy: policy}}})
	}
	for _, c := range []struct {
		name, want string
		steps      func(x *stepper)
	}{
		{"answers", "no: rejected, silent: waiting, yes: acknowledged", func(x *stepper) {
			yes := x.connected("a", "yes", "t")
			no := x.connected("a", "no", "t")
			x.connected("a", "silent", "t")
			x.do("a", 0, command, record{kind: kindAck, epoch: yes}, record{kind: kindAck, epoch: no, fate: outcome.Answer(0x80)})
		}},
		{"PUBREC", "s: rejected", func(x *stepper) {
			s := x.connected("a", "s", "t")
			x.do("a", 0, command, record{kind: kindSent, epoch: s, id: 1, options: deliveryOptions{qos: 2}})
			x.do("a", 0, record{kind: kindPubrec, epoch: s, fate: outcome.Answer(0x80)}, record{kind: kindAck, epoch: s})
		}},
		{"own clients", ": unmatched", func(x *stepper) {
			x.connected("a", store.HistoryOf("a"), "t")
			x.connected("a", ownclient.NewCtl(), "t")
			x.do("a", 0, command)
		}},
		{"expiry", "away: dropped expired, here: dropped expired uncertain", func(x *stepper) {
			x.absent("away", "t")
			x.connected("a", "here", "t")
			x.do("a", 0, expiring)
			x.do("a", 2*sweepPeriod)
		}},
		{"expiry after a lost connection", "s: dropped expired uncertain", func(x *stepper) {
			x.connected("c", "s", "t")
			x.do("c", 0, expiring, record{kind: kindGoodbye})
			x.do("a", 2*sweepPeriod)
		}},
		{"overflow", "away: dropped queue full, here: dropped queue full uncertain", func(x *stepper) {
			limit(x, sess.DropOldest)
			x.absent("away", "t")
			x.connected("a", "here", "t")
			x.do("a", 0, command, messageTo("t", 0))
		}},
		{"not admitted", "here: dropped queue full", func(x *stepper) {
			limit(x, sess.DropNew)
			x.connected("a", "here", "t")
			x.do("a", 0, messageTo("t", 0), command)
		}},
		{"ended sessions", "queued: dropped session ended, sent: dropped session ended uncertain", func(x *stepper) {
			queued := x.connected("a", "queued", "t")
			sent := x.connected("a", "sent", "t")
			x.do("a", 0, command, record{kind: kindSent, epoch: sent, id: 1, options: deliveryOptions{qos: 1}})
			x.do("a", 0, record{kind: kindDetach, epoch: queued}, record{kind: kindDetach, epoch: sent})
		}},
		{"QoS 0", "away: dropped offline, got: sent, left: dropped offline uncertain, " +
			"lost: dropped broker failed uncertain", func(x *stepper) {
			x.absent("away", "t")
			x.connected("a", "got", "t")
			left := x.connected("a", "left", "t")
			x.connected("c", "lost", "t")
			x.do("a", 0, atMostOnce)
			sent := record{kind: kindSettleDirect, row: &outcome.Key{ID: idOf(1), Client: "got"}, fate: outcome.Fate{State: outcome.Sent}}
			x.do("a", 0, sent, record{kind: kindDetach, epoch: left, expiry: neverExpires})
			for range 1 + lease/1000 {
				x.do("a", 1000)
			}
		}},
		{"no member", ": dropped no member", func(x *stepper) {
			x.absent("away", "$share/g/t")
			x.do("a", 0, atMostOnce)
		}},
		{"a member returns", "second: waiting", func(x *stepper) {
			x.absent("first", "$share/g/t")
			x.do("a", 0, command)
			x.connected("a", "second", "$share/g/t")
		}},
		{"the members leave", "second: dropped no member uncertain", func(x *stepper) {
			first := x.connected("a", "first", "$share/g/t")
			x.do("a", 0, command, record{kind: kindSent, epoch: first, id: 1, options: deliveryOptions{qos: 1}})
			second := x.connected("a", "second", "$share/g/t")
			x.do("a", 0, record{kind: kindDetach, epoch: first})
			x.do("a", 0, record{kind: kindDetach, epoch: second})
		}},
		{"retained", ": unmatched, direct: waiting, queued: waiting", func(x *stepper) {
			x.do("a", 0, tracked(1, packet.Message{Topic: "t", QoS: 1, Retain: true, Payload: []byte("x")}))
			queued := x.connected("a", "queued", "t")
			x.connected("a", "direct", "t")
			x.do("a", 0,
				record{kind: kindQueueRetained, epoch: queued, name: "t", options: deliveryOptions{qos: 1}},
				record{kind: kindAddDirect, row: &outcome.Key{ID: idOf(1), Client: "direct"}})
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			x := newStepper()
			c.steps(x)
			x.expectFates(t, 1, c.want)
		})
	}
}

// newFleet returns a stepper with absent subscribers of the topic t, for which a broadcast takes many blocks.
func newFleet(size int) *stepper {
	x := newStepper()
	for _, r := range []*replica{x.replica, x.restarting} {
		r.bounds = bounds{stepWork: 1, smallStep: 1, broadcastFrom: 2, leastExpired: 1}
	}
	for i := range size {
		x.absent(fmt.Sprint(i), "t")
	}
	return x
}

func TestABroadcastOpensItsRowsLater(t *testing.T) {
	for qos, fate := range []string{"dropped offline", "waiting"} {
		x := newFleet(3)
		x.do("a", 0, tracked(1, packet.Message{Topic: "t", QoS: packet.QoS(qos)}))
		x.expectFates(t, 1, "")
		for x.isBehind() {
			x.restarting.restart(t)
			x.do("a", 0)
			keys, _ := x.ledger.Unpublished()
			if x.isBehind() { // without its first rows, the message would get no further ones
				x.do("a", 0, record{kind: kindMarkPublished, rows: &outcome.Garbage{Rows: keys}})
			}
			if x.isBehind() {
				x.prune(outcome.Garbage{Rows: slices.Clone(keys)})
			}
		}
		x.expectFates(t, 1, fmt.Sprintf("0: %s, 1: %[1]s, 2: %[1]s", fate))
	}
}

func TestAFullLedgerCountsTheRowsOfPendingBroadcasts(t *testing.T) {
	x := newFleet(10)
	var records []record
	for number := range uint64(3) {
		r := tracked(1+number, packet.Message{Topic: "t", QoS: 1})
		r.tracking.MaxSize = outcome.Cost(&r.tracking.Head, 25, 25)
		records = append(records, r)
	}
	h := x.next("a", 0)
	h.format = format
	var results []error
	x.applyBlock(x.position+1, h, encodeRecords(records...), func(_ int, _ *record, err error) { results = append(results, err) })
	if want := []error{nil, nil, store.ErrLedgerFull}; !slices.Equal(results, want) {
		t.Errorf("the results are %v, want %v", results, want)
	}
	x.finishSteps()
	if u := x.ledger.Usage(); u.Rows != 20 || x.queued != 20 {
		t.Errorf("%d rows and %d queued messages, want 20 of each", u.Rows, x.queued)
	}
}

func TestTheAuditFindsStrayCopies(t *testing.T) {
	x := newStepper()
	x.absent("s", "t")
	x.absent("other", "u")
	x.do("a", 0, tracked(1, packet.Message{Topic: "t", QoS: 1}))
	e := x.remove(x.sessions["s"], 0)
	x.push(x.sessions["other"], e.message, *e.deliveryOptions)
	if got := x.strayCopies(); got != 2 {
		t.Errorf("%d copies are stray, want the row and the entry", got)
	}
}
