package replicated

import (
	"bytes"
	"compress/gzip"
	"errors"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/internal/core/route"
	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

var recordLog = flag.Bool("record", false, "write the log of the newest format for TestFormats")

// TestRecordFormat writes the log of the newest format, which may change until it is released. When you add a rule,
// add what exercises it to the recorder.
func TestRecordFormat(t *testing.T) {
	if !*recordLog {
		t.Skip("needs the flag -record")
	}
	w := newRecorder(t, format)
	w.run(knownFormats[len(knownFormats)-2], format)
	w.writeFile()
}

// recorder makes up a log. It applies each block to a replica, so that the next one makes sense.
type recorder struct {
	*replica
	t       *testing.T
	random  *rand.Rand
	written uint8 // the format of the next block
	blocks  []recordedBlock
}

var recordedNodes = []string{"n1", "n2", "n3"}

func newRecorder(t *testing.T, seed uint64) *recorder {
	return &recorder{replica: newSmallReplica(), t: t, random: rand.New(rand.NewPCG(seed, 0))}
}

// run uses a new cluster in the previous format, raises the format, and goes on.
func (w *recorder) run(previous, newest uint8) {
	w.written = format1
	w.add("n1", 1, record{kind: kindImposeRules, rules: &store.Rules{}})
	w.written = previous
	w.add("n1", 1)
	w.randomBlocks(60)
	w.add("n1", 60_000) // an outage, whose grace outlasts the format
	epoch := w.connect("n1", store.ClaimRequest{ClientID: "brief"})
	w.add("n1", 1, record{kind: kindDetach, epoch: epoch, expiry: 3})

	w.written = newest
	w.add("n1", 1)
	w.written = previous // this node has not noticed the new format yet
	w.add("n2", 5000)
	w.written = newest
	w.add("n1", 1, record{kind: kindOpen})

	w.randomBlocks(400)
	w.endAllSessions()
	w.retainProperties()
	w.growRetained()
	w.leaveGaps()
	w.leaveGroup()
	w.expireMany()
	w.outlastGrace()
	w.overlap()
	w.track()
	w.addEachNewKind()
	w.exceedBlockWork()
}

func (w *recorder) writeFile() {
	var c codec
	list(&c, &w.blocks, (*codec).recordedBlock)
	var packed bytes.Buffer
	packer := gzip.NewWriter(&packed)
	_, err := packer.Write(c.b)
	if err := errors.Join(err, packer.Close(), os.WriteFile(logFile(w.written), packed.Bytes(), 0o644)); err != nil {
		w.t.Fatal(err)
	}
}

func (w *recorder) addBlock(h header, records ...record) {
	block := encodeBlock(h, encodeRecords(records...))
	w.blocks = append(w.blocks, recordedBlock{block, w.replay(w.t, block)})
}

// add adds a block that a node writes some milliseconds after the last one.
func (w *recorder) add(node string, later int64, records ...record) {
	if w.node(node) == nil {
		w.start(node)
	}
	h := w.next(node, later)
	h.format = w.written
	h.incarnation = w.node(node).incarnation
	h.wall = h.time - firstTime + 1_800_000_000_000
	w.addBlock(h, records...)
}

// start adds the hello of a node that has no data, and therefore writes format 1.
func (w *recorder) start(node string) {
	h := header{format: format1, node: node, incarnation: uint64(len(w.blocks) + 2), number: 1, time: w.now + 1000}
	w.addBlock(h, record{kind: kindGoodbye})
}

func (w *recorder) agree(rules store.Rules) {
	room := &capacity{burstRoom: sess.Amount{Messages: 20, Bytes: 1 << 20}}
	for _, node := range recordedNodes {
		w.add(node, 1, record{kind: kindAskRules, rules: &rules}, record{kind: kindCapacity, capacity: room})
	}
}

// connect returns the epoch of the new connection.
func (w *recorder) connect(node string, request store.ClaimRequest, subs ...store.Sub) (epoch uint64) {
	w.add(node, 1, record{kind: kindClaim, mode: claimByForce, serial: math.MaxInt64, claim: &request})
	if s := w.sessions[request.ClientID]; s != nil {
		epoch = s.epoch
	}
	w.add(node, 1, record{kind: kindSubscribe, epoch: epoch, subs: subs})
	return epoch
}

// addOfflineClient adds a session with a subscription to the topic that is named like the client.
func (w *recorder) addOfflineClient(id string) {
	epoch := w.connect("n1", store.ClaimRequest{ClientID: id}, store.Sub{Filter: id, Options: 1})
	w.add("n1", 1, record{kind: kindDetach, epoch: epoch, expiry: neverExpires})
}

func (w *recorder) endAllSessions() {
	for _, node := range recordedNodes {
		w.add(node, 1, record{kind: kindGoodbye})
	}
	for _, id := range sortedKeys(w.sessions) {
		w.connect("n1", store.ClaimRequest{ClientID: id, Clean: true})
	}
	w.add("n1", 1, record{kind: kindGoodbye})
	w.wait(20, stepPeriod)
}

func (w *recorder) wait(blocks int, period int64) {
	for range blocks {
		w.add("n1", period)
	}
}

func (w *recorder) randomBlocks(count int) {
	r := w.random
	for i := range count {
		if i%40 == 0 {
			limits := sess.Limits{Messages: oneOf(r, 0, 4, 12), Policy: sess.Policy(i / 40 % 3), TotalMessages: oneOf[int64](r, 0, 8, 60)}
			limits.Growth.Messages = limits.Messages > 0 && r.IntN(2) == 0
			w.agree(store.Rules{Queue: limits, QueueQoS0: r.IntN(4) == 0, Shared: route.Strategy(r.IntN(4))})
		}
		node := oneOf(r, recordedNodes...)
		later := oneOf[int64](r, 1, 1, 20, 20, 300, 1000, 3000)
		switch r.IntN(20) {
		case 0:
			w.start(node)
		case 1:
			w.add(node, oneOf[int64](r, later, sweepPeriod), record{kind: kindRemoveNode, name: oneOf(r, "n2", "n3", "unknown")})
		case 2, 3, 4, 5:
			w.connectRandomly(node)
		case 6, 7, 8, 9, 10:
			x := messageTo(oneOf(r, "a", "a/b", "b"), oneOf[uint32](r, 0, 0, 1, 5))
			w.add(node, later, slices.Repeat([]record{x}, 1+r.IntN(8))...)
		default:
			w.add(node, later, w.randomRecord(), w.randomRecord(), w.randomRecord())
		}
	}
}

func (w *recorder) connectRandomly(node string) {
	r := w.random
	request := store.ClaimRequest{ClientID: fmt.Sprint("c", r.IntN(8)), Clean: r.IntN(8) == 0, Expiry: oneOf[uint32](r, 0, 5, 100, 100)}
	request.Connection.Username = "u"
	request.Will = oneOf(r, nil, &store.Will{Msg: messageTo("a/b", 0).msg, Delay: uint32(r.IntN(3))})
	if r.IntN(5) == 0 {
		request = store.ClaimRequest{ClientID: oneOf(r, store.HistoryID+"@n1", "$sink"), Expiry: neverExpires}
		request.Connection.MaxQueued = 30
	}
	const noLocal = 4
	filter := oneOf(r, "#", "a/#", "$share/g/#", "$share/h/a/+")
	epoch := w.connect(node, request, store.Sub{Filter: filter, Options: oneOf[packet.SubOptions](r, 1, 2, 1|noLocal)})
	w.add(node, 1, record{kind: kindOnline, epoch: epoch})
}

func (w *recorder) randomRecord() record {
	x := randomRecord(w.random, w.state)
	if x.kind == kindDetach && w.written == format {
		x.traffic = &store.Traffic{PayloadIn: 1, PayloadOut: 2}
	}
	return x
}

// retainProperties retains messages that exceed the limit only with their properties.
func (w *recorder) retainProperties() {
	var deletions []record
	for _, name := range sortedKeys(w.retained) {
		deletions = append(deletions, record{kind: kindPublish, msg: publishOf(packet.Message{Topic: name, Retain: true})})
	}
	w.add("n1", 1, deletions...)
	w.agree(store.Rules{MaxRetainedBytes: 1500})
	for _, name := range []string{"a", "a", "b", "c"} {
		m := packet.Message{Topic: name, Payload: []byte("x"), Correlation: make([]byte, 1000), Retain: true}
		w.add("n1", 1, record{kind: kindPublish, msg: publishOf(m)})
	}
}

// growRetained takes the message that retainProperties has left into the margin above the limit, and then beyond it.
func (w *recorder) growRetained() {
	for _, size := range []int{1600, 1700} {
		w.add("n1", 1, record{kind: kindPublish, msg: publishOf(packet.Message{Topic: "a", Payload: make([]byte, size), Retain: true})})
	}
}

// leaveGaps acknowledges the middle of a queue, and drops its first message when the client is offline.
func (w *recorder) leaveGaps() {
	w.agree(store.Rules{})
	epoch := w.connect("n1", store.ClaimRequest{ClientID: "gaps"}, store.Sub{Filter: "gaps", Options: 1})
	records := slices.Repeat([]record{messageTo("gaps", 0)}, 80)
	for serial := uint64(2); serial < 79; serial++ {
		records = append(records, record{kind: kindAck, epoch: epoch, serial: serial})
	}
	w.add("n1", 1, append(records, record{kind: kindDetach, epoch: epoch, expiry: neverExpires})...)
	w.agree(store.Rules{Queue: sess.Limits{Messages: 3}})
	w.add("n1", 1, messageTo("gaps", 0))
}

// leaveGroup unsubscribes a member that has messages of a shared subscription, disconnects it, and ends its session.
func (w *recorder) leaveGroup() {
	w.agree(store.Rules{})
	shared := store.Sub{Filter: "$share/g/group", Options: 1}
	w.connect("n1", store.ClaimRequest{ClientID: "stays"}, shared)
	epoch := w.connect("n1", store.ClaimRequest{ClientID: "leaves"}, shared)
	w.add("n1", 1, slices.Repeat([]record{messageTo("group", 0)}, 4)...)
	w.add("n1", 1, record{kind: kindUnsubscribe, epoch: epoch, filters: []string{shared.Filter}})
	w.add("n1", 1, record{kind: kindDetach, epoch: epoch, expiry: neverExpires})
	w.add("n1", 1, record{kind: kindEndSession, name: "leaves"})
}

// expireMany fills the limit for all queues with expired messages, and then needs their space.
func (w *recorder) expireMany() {
	w.agree(store.Rules{Queue: sess.Limits{TotalMessages: 40}})
	w.addOfflineClient("expiry")
	w.add("n1", sweepPeriod-w.now%sweepPeriod)
	w.add("n1", 1, slices.Repeat([]record{messageTo("expiry", 1)}, 40)...)
	w.add("n1", 3000, messageTo("expiry", 0))
	w.wait(1, sweepPeriod)
}

// outlastGrace publishes to an offline client during its grace period, after it, and after an outage.
func (w *recorder) outlastGrace() {
	w.agree(store.Rules{Queue: sess.Limits{Messages: 2, Growth: sess.Growth{Messages: true}}})
	w.addOfflineClient("grace")
	three := slices.Repeat([]record{messageTo("grace", 0)}, 3)
	w.add("n1", 1, three...)
	w.wait(int(sess.Grace.Milliseconds()/lease)+1, lease)
	w.add("n1", 1, three...)
	w.add("n1", time.Hour.Milliseconds(), three...)
	w.start("n2")
	w.add("n1", 1, slices.Repeat(three, 5)...)
}

// overlap publishes to clients whose subscriptions overlap. They are enough for a broadcast.
func (w *recorder) overlap() {
	w.agree(store.Rules{})
	subs := []store.Sub{{Filter: "both", ID: 2, Options: 1}, {Filter: "both/#", ID: 1, Options: 2}}
	for i := range 6 {
		epoch := w.connect("n1", store.ClaimRequest{ClientID: fmt.Sprint("overlap", i)}, subs...)
		w.add("n1", 1, record{kind: kindDetach, epoch: epoch, expiry: neverExpires}, messageTo("both", 0))
	}
	w.wait(5, stepPeriod)
	if got := w.sessions["overlap5"].queue.messages; got != 2 {
		w.t.Errorf("a broadcast has queued %d copies, want 2", got)
	}
}

// track broadcasts tracked messages to the clients that overlap has left, until the ledger refuses one. It then
// publishes and prunes the outcomes.
func (w *recorder) track() {
	for number := range uint64(4) {
		x := tracked(1+number, packet.Message{Topic: "both", QoS: packet.QoS(number % 2), Retain: true, Payload: []byte("x")})
		x.tracking.MaxSize = w.ledger.Usage().Pinned + w.promised + 2000 - 100*int64(number)
		w.add("n1", 1, x, record{kind: kindHurry})
	}
	epoch := w.connect("n2", store.ClaimRequest{ClientID: "late"})
	row := &outcome.Key{ID: idOf(3), Client: "late"}
	w.add("n2", 1,
		record{kind: kindAddDirect, row: row},
		record{kind: kindSettleDirect, row: row, fate: outcome.Fate{State: outcome.Sent}},
		record{kind: kindDetach, epoch: epoch},
		record{kind: kindUnretain, name: "both", serial: w.retained["both"].serial})
	w.wait(30, stepPeriod)
	keys, _ := w.ledger.Unpublished()
	w.add("n1", 1, record{kind: kindMarkPublished, rows: &outcome.Garbage{Rows: keys}})
	for range 2 {
		w.add("n1", 1, record{kind: kindPrune, rows: new(w.ledger.Garbage(math.MaxInt64, 0))})
	}
	if w.ledger.Knows(idOf(3)) || !w.ledger.Knows(idOf(2)) || w.ledger.Knows(idOf(4)) {
		w.t.Error("message 2 should wait, message 3 be pruned, and message 4 be refused")
	}
}

// exceedBlockWork stops a node whose clients receive each other's wills. That is more than twice blockWork.
func (w *recorder) exceedBlockWork() {
	const clients = 270
	connectAll := func(willDelay uint32) {
		var claims, subscriptions []record
		will := &store.Will{Msg: messageTo("work", 0).msg, Delay: willDelay}
		for i := range clients {
			claims = append(claims, connecting(fmt.Sprint(i), 0, will, "work")[0])
		}
		w.add("n2", 1, claims...)
		for i := range clients {
			subscriptions = append(subscriptions, connecting("", w.sessions[fmt.Sprint(i)].epoch, nil, "work")[1])
		}
		w.add("n2", 1, subscriptions...)
	}
	w.agree(store.Rules{Queue: sess.Limits{Messages: 3}})
	connectAll(0)
	lower := record{kind: kindAskRules, rules: &store.Rules{Queue: sess.Limits{Messages: 3, TotalMessages: 10}}}
	w.add("n1", 1, lower)
	w.add("n3", 1, lower)
	returning := store.ClaimRequest{ClientID: fmt.Sprint(clients - 1), Clean: true}
	w.add("n2", 1, record{kind: kindGoodbye}, record{kind: kindClaim, serial: math.MaxInt64, claim: &returning}, lower, messageTo("t", 0))
	w.add("n1", 1, record{kind: kindRemoveNode, name: "n2"})
	w.wait(2, stepPeriod)

	connectAll(1)
	w.add("n2", 1, record{kind: kindGoodbye})
	w.wait(2, 1000)
}

// addEachNewKind adds the kinds of records that randomRecord lacks, and those that older formats refuse.
func (w *recorder) addEachNewKind() {
	w.addOfflineClient("offline")
	offline := w.sessions["offline"]
	forward := store.ClaimRequest{ClientID: "$forward", Connection: store.Connection{MaxQueued: 1000}}
	epoch := w.connect("n1", forward, store.Sub{Filter: "kinds", Options: store.PatientOptions | 1})
	m := messageTo("kinds", 0).msg
	name := store.PresenceTopic("offline")
	online := store.Online(name, nil, "offline", "u", "", time.Unix(1_800_000_000, 0))
	quotas := []store.QuotaChange{{Number: offline.number, Claim: offline.claimed, Quota: sess.Quota{Messages: 1}}}
	var large codec
	large.record(&record{kind: kindPublish, msg: m})
	for _, x := range []record{
		{kind: kindPublish, msg: m},
		{kind: kindChange, change: &store.Change{Edits: []store.Edit{{Key: "k", Value: []byte("v")}}}},
		{kind: kindOpen},
		{kind: kindImposeRules, rules: &store.Rules{}},
		{kind: kindImportRetained, msg: online},
		{kind: kindAmend, amendment: &store.Amendment{Session: store.ClaimRequest{ClientID: "new"}, Sub: store.Sub{Filter: "t"}}},
		{kind: kindSettleWill, name: "offline"},
		{kind: kindPart, serial: 1, part: large.b[:4]},
		{kind: kindLastPart, serial: 1, part: large.b[4:]},
		{kind: kindDeleteRetained, filters: []string{"a"}},
		{kind: kindSetQuotas, quotas: &quotas},
		{kind: kindWithdraw, name: "offline", withdrawal: new(withdrawal)},
		{kind: kindImportOutcomes, entry: &outcome.Entry{Head: outcome.Head{ID: idOf(9)}, Rows: []outcome.Row{{Client: "gone"}}}},
		{kind: kindEndImport, row: &outcome.Key{ID: idOf(9), Client: "gone"}, fate: outcome.Drop(outcome.Unknown, true)},
	} {
		w.add("n2", 1, x)
	}
	w.add("n1", 1,
		record{kind: kindQueueSys, name: forward.ClientID, msg: m},
		record{kind: kindReplace, epoch: epoch, msg: m},
		record{kind: kindSettleDrops, epoch: epoch, serial: 1})
	w.connect("n1", store.ClaimRequest{ClientID: "offline", Expiry: neverExpires})
	w.add("n1", 1, record{kind: kindDetach, epoch: offline.epoch, expiry: neverExpires})
	w.add("n1", 1, record{kind: kindExpireSession, name: "offline", serial: offline.claimed})
}
