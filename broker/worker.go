package broker

import (
	"math/rand/v2"

	"github.com/myelin-mqtt/myelin/internal/core/route"
	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/core/transport"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// worker is what a loop needs to handle packets: scratch memory and a cache of routes. Goroutines of the broker borrow
// one to deliver messages. It belongs to a transport.Turn. Only the cache keeps its content from one call of the
// transport to the next.
type worker struct {
	b       *Broker
	opts    *Options // the same during a call
	turn    *transport.Turn
	nowNano int64  // Unix nanoseconds
	now     uint32 // Unix seconds
	notes   uint32 // messages of this second that were remembered, see maxNotes
	pub     packet.Publish
	enc     *packet.Encoder // of the message that is being sent: ownEnc, or that of a message in the run
	ownEnc  packet.Encoder
	routes  *route.Cache[*session]

	batch
	publishFollows bool                    // the packet after the one that is handled is a PUBLISH
	keptRun        [maxRun]*packet.Publish // see storeRun
	finished       []uint64                // see takeAcks
	completed      []store.Completion      // likewise
	results        []storeResult           // see takeResults
	topics         []byte                  // see keepTopic

	forwarder store.Forwarder // nil until a cluster needs it

	answers          []byte           // for the client whose input is handled; flush appends them to its out-queue
	head             []byte           // of the PUBLISH that is being sent
	targets          []store.Target   // of the message that is being published
	picked           []picked         // members of shared subscriptions that get the message
	lost             []lostMessage    // see unlock
	declined         []store.Delivery // see deny
	epoch            uint64           // of the subscriptions, see find
	expiry           uint32           // the rest of the expiry interval of the message in enc
	seed             uint64           // of random
	next             [32]store.Delivery
	id               [1]uint32
	counts           counts
	spareConnect     *pendingConnect // see newPendingConnect
	connack          packet.Connack
	suback           packet.Suback
	pace             pace   // of retained messages
	unsettled        bool   // afterUnlock has work
	dropQoS0         bool   // the broker is overloaded
	oversize         int    // the size of a PUBLISH that was skipped; 0: it is complete
	overQuotaName    string // set while a PUBLISH is refused because of this quota
	access           AccessRequest
	readCheck        readCheck             // see beginReadCheck
	work             int                   // for the client whose input is handled; see maxWorkPerFeed
	revalidationWork int                   // see maxReauthorizeWork
	beganAt          int64                 // when this turn of the loop began, in Unix nanoseconds
	waitingFilters   *topic.Tree[struct{}] // see matchesSubscription
	waitingGroups    map[uint32]bool       // see isMember
	observers        []*observer           // nil: there are none
	taps             []*tap                // likewise
	fills            []store.Fill          // see measureQueues
	totals           sess.Totals           // see storedTotals
	hasTotals        bool
	unseen           int64       // see mustLook
	recipients       []Recipient // for a tap
}

func (b *Broker) newWorker() *worker {
	t := &worker{b: b, routes: route.NewCache(b.table, int(b.options().budget().Share(route.CacheSlots))), seed: rand.Uint64() | 1}
	t.enc = &t.ownEnc
	t.counts.byListener = []listenerCounts{{to: &b.stats.own}}
	return t
}

// find returns the subscriptions that match a topic. It sets t.epoch, so that later changes of the subscriptions can be
// noticed.
func (t *worker) find(name []byte) *route.Entry[*session] {
	t.epoch = t.b.table.Epoch()
	return t.routes.Find(name)
}

// begin begins a call from the transport.
func (t *worker) begin(tt *transport.Turn) {
	t.turn, t.opts, t.observers, t.taps = tt, t.b.options(), t.b.observers.load(), t.b.taps.load()
	if t.work = 0; t.beganAt != tt.Now {
		t.beganAt, t.revalidationWork = tt.Now, 0
	}
	t.dropQoS0 = t.b.load.now() == Shedding
	t.nowNano = tt.Now
	if at := t.b.testNow.Load(); at != 0 {
		t.nowNano = at
	}
	if now := uint32(t.nowNano / 1e9); now != t.now {
		t.now, t.notes = now, 0
		t.routes.Sweep(1024) // unused entries would keep ended sessions in memory
	}
}

// keptInput is the size of the largest packet that a worker keeps in memory.
const keptInput = 64 << 10

// finish ends a call from the transport. It sends the answers to c, and counts what came from it.
func (t *worker) finish(c *conn) {
	t.flush(c)
	if n := &t.counts; n.messages > 0 {
		c.messages.Add(n.messages)
		c.payload.Add(n.payload)
		n.messages, n.payload = 0, 0
	}
	if len(t.pub.Bytes()) > keptInput { // it refers to the input
		t.pub = packet.Publish{}
	}
	t.ownEnc.Reset(nil, 0)
	t.access = AccessRequest{}
}

// flush appends the answers for c to its out-queue. Call it before anything else is appended there.
func (t *worker) flush(c *conn) {
	if len(t.answers) > 0 {
		if t.taps != nil {
			c.tapAnswers(t)
		}
		c.io.Append(t.turn, t.answers)
		t.answers = t.answers[:0]
		if cap(t.answers) > 64<<10 {
			t.answers = nil
		}
	}
}

// remainingExpiry returns the rest of a message's expiry interval.
func (t *worker) remainingExpiry(m *packet.Publish) uint32 {
	sec, _ := m.Left(t.now)
	return sec
}

// borrow returns a worker for a goroutine that is not a loop. Return it with giveBack.
func (b *Broker) borrow() *worker {
	tt := b.net.Borrow()
	t := tt.Local.(*worker)
	t.begin(tt)
	return t
}

func (b *Broker) giveBack(t *worker) {
	t.ownEnc.Reset(nil, 0)
	t.access = AccessRequest{}
	b.net.Return(t.turn)
}
