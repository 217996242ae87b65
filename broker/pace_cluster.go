package broker

import (
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/route"
	"github.com/myelin-mqtt/myelin/packet"
)

// The cluster knows the queues of all sessions, but only a subscriber's own node sees what waits for its socket.

// announceEvery is the shortest time between two notices about sockets. It grows with their number.
const announceEvery = 2 * time.Millisecond

// watchArrival looks at the sockets that a message from the cluster goes to, as often as a loop would.
func (t *worker) watchArrival(p *packet.Publish, e *route.Entry[*session]) {
	if t.opts.Queue.MinRate < 0 {
		return
	}
	t.unseen += t.weight(p)
	if t.unseen < lookEvery {
		return
	}
	t.unseen = t.firstUnseen()
	o := offerOf(p, "")
	t.measureOwnQueues(&o, e)
	if t.watchQueues(&o) {
		t.b.announceSockets(t.nowNano, false)
	}
}

// announceSockets tells the other nodes which sockets their publishers have to wait for. Unless it is due, it leaves
// out a notice that follows the last one too closely.
func (b *Broker) announceSockets(now int64, due bool) {
	x := &b.pacing
	x.mu.Lock()
	if !due && now < x.nextNotice {
		x.mu.Unlock()
		return
	}
	percent := map[string]int{}
	for name, q := range x.filling {
		if name.Direct && q.brakes() {
			percent[name.Of] = q.Percent
		}
	}
	changed := x.announced || len(percent) > 0
	x.announced, x.nextNotice = len(percent) > 0, now+int64(announceEvery)*int64(1+len(x.filling)/100)
	x.mu.Unlock()
	if changed {
		b.cluster.AnnounceSockets(percent)
	}
}
