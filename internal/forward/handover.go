package forward

import (
	"context"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/hidden"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// A node whose forward waits tests its way to the destination with Spec.Reach, and asks the other nodes to do the same.
// One that gets further offers to run the forward. The first node then tests again, because the destination may have
// returned for all. If it still falls short, it stops its worker after the next failed attempt, when no write is under
// way, and invites the other node. All nodes make the same test, so the forward stays while they fare alike.

// The kinds of a store.ForwardNotice.
const (
	noticeAsk    = "ask"
	noticeOffer  = "offer"
	noticeInvite = "invite"
)

const (
	// askAfter is how long a forward waits before its node asks the others, and askPeriod how often it asks again.
	askAfter  = 5 * time.Second
	askPeriod = 30 * time.Second
	// reachTime limits a call of Spec.Reach.
	reachTime = 5 * time.Second
	// offerTime is how long an offer holds. Each question renews it.
	offerTime = askPeriod + 3*reachTime
	// inviteTime is how long an invited node takes the forward without courtesy.
	inviteTime = 5 * time.Second
	// maxNotices limits the notices that wait while a node makes a test.
	maxNotices = 16
)

// handover is what a node knows about moving a forward.
type handover struct {
	notices chan store.ForwardNotice

	mu         sync.Mutex
	volunteer  string // the node that has offered to run the forward
	offered    time.Time
	stopWorker func() // nil while no worker runs
	heir       string // the volunteer, once the worker has stopped for it
	invited    time.Time
}

// movable reports whether another node could run the forward in the place of this one.
func (q *Queue) movable() bool { return q.Node != "" && !q.spec.EachNode && q.spec.Reach != nil }

// receive passes a notice of another node to its forward. It does not block.
func (s *Set) receive(n store.ForwardNotice) {
	r, err := s.find(n.Forward)
	if err != nil || !r.movable() {
		return
	}
	if n.Kind == noticeInvite {
		r.handover.invite()
		return
	}
	select {
	case r.handover.notices <- n:
	default: // the question is repeated
	}
}

// compareNodes asks, answers and accepts offers until ctx ends.
func (q *Queue) compareNodes(ctx context.Context) {
	tick := time.NewTicker(checkPeriod)
	defer tick.Stop()
	for asked := (time.Time{}); ; {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			if q.stuck() && time.Since(asked) >= askPeriod {
				asked = time.Now()
				q.ask(ctx)
			}
		case n := <-q.handover.notices:
			switch n.Kind {
			case noticeAsk:
				q.offer(ctx, n)
			case noticeOffer:
				q.consider(ctx, n)
			}
		}
	}
}

// stuck reports whether this node has the forward, and has waited for its destination for a while.
func (q *Queue) stuck() bool {
	state, since := q.state()
	return state == Waiting && time.Since(since) >= askAfter && q.session.Held()
}

func (q *Queue) reach(ctx context.Context) (steps int, _ error) {
	ctx, cancel := context.WithTimeout(ctx, reachTime)
	defer cancel()
	return q.spec.Reach(ctx)
}

// notify sends a notice to a node, or to all others for "".
func (q *Queue) notify(node, kind string, steps int) {
	hidden.Get(q.Broker).NotifyForward(node, store.ForwardNotice{Forward: q.Name(), Kind: kind, Steps: steps})
}

// ask asks the other nodes whether they get further, unless this one passes the whole test.
func (q *Queue) ask(ctx context.Context) {
	steps, err := q.reach(ctx)
	if err != nil && ctx.Err() == nil {
		q.notify("", noticeAsk, steps)
	}
}

// offer answers a question if this node may run forwards, and gets further than the one that asks.
func (q *Queue) offer(ctx context.Context, question store.ForwardNotice) {
	if q.session.Welcome() != nil {
		return
	}
	steps, _ := q.reach(ctx) // the steps say how far it has got
	if steps > question.Steps {
		q.notify(question.From, noticeOffer, steps)
	}
}

// consider accepts the first offer for a question if this node still does not get as far.
func (q *Queue) consider(ctx context.Context, offer store.ForwardNotice) {
	h := &q.handover
	if !q.stuck() || h.offeredWithin(askPeriod/2) {
		return
	}
	steps, _ := q.reach(ctx) // the steps say how far it has got
	if steps >= offer.Steps || ctx.Err() != nil {
		return
	}
	h.mu.Lock()
	h.volunteer = offer.From
	h.offered = time.Now()
	h.mu.Unlock()
	q.nudge()
}

// Down reports that the destination is away or refuses the forward. err may have a hint, and must not have a secret.
// A worker calls it between two attempts, because its context ends here if another node is to take over.
func (q *Queue) Down(err error) {
	select {
	case <-q.session.Closed(): // the destination is not at fault, and the forward is about to stop
		return
	default:
	}
	q.down(err)
	_, since := q.state()
	h := &q.handover
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.stopWorker != nil && h.offered.After(since) && time.Since(h.offered) < offerTime {
		h.heir = h.volunteer
		h.offered = time.Time{}
		h.stopWorker()
	}
}

// handOn leaves the forward to another node. The worker has ended.
func (q *Queue) handOn(heir string) {
	q.session.Leave()
	q.enter(Elsewhere)
	q.notify(heir, noticeInvite, 0)
	q.Log.Warn("forward moves to a node that can reach its destination", "to", heir, "err", q.Status().Error,
		"hint", "check the network and the credentials of this node")
}

func (h *handover) offeredWithin(d time.Duration) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return time.Since(h.offered) < d
}

// setWorker sets the function that ends the context of the worker, or nil.
func (h *handover) setWorker(stop func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.stopWorker = stop
}

// takeHeir returns the node for which the worker has stopped, once. Otherwise it returns "".
func (h *handover) takeHeir() (node string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	node = h.heir
	h.heir = ""
	return node
}

func (h *handover) invite() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.invited = time.Now()
}

func (h *handover) isInvited() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return time.Since(h.invited) < inviteTime
}
