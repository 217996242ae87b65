package replicated

import (
	"context"
	"fmt"
	"hash/crc32"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/core/route"
	sess "github.com/myelin-mqtt/myelin/internal/core/session"
)

// A cluster works in format 1 until all its nodes can read format 2. The first node that finds this writes its next
// block in format 2, and from that block on the state follows the new rules. Until then it must do exactly what a node
// of the older release does; the functions named InFormat1 have what differs.
//
// Format 3 only adds the catalog. A cluster gets it with the first block that has a change of the catalog.
// Format 4 adds forwards, and comes with the first claim of one.

// askPeriod is how often a node asks the others for their format, and how long it waits for an answer.
const askPeriod = time.Second

// negotiate upgrades the cluster as soon as all nodes can.
func (e *Engine) negotiate() {
	logged := ""
	for range clock.Ticks(e.life.Done(), askPeriod) {
		switch node := e.tryUpgrade(); {
		case e.upgraded.Load():
			return
		case node != logged && node != "":
			e.o.Logger.Info("the cluster keeps its old format until this node runs the new version or is removed", "node", node)
			logged = node
		}
	}
}

// tryUpgrade upgrades the cluster if all nodes can. Otherwise it returns one that cannot, if it knows one.
func (e *Engine) tryUpgrade() (behind string) {
	if e.upgraded.Load() || e.Available() != nil {
		return ""
	}
	if node := e.nodeWithout(e.life, plainFormat); node != "" {
		return node
	}
	e.upgraded.Store(true)
	ctx, cancel := context.WithTimeout(e.life, askPeriod)
	defer cancel()
	_ = e.call(ctx, record{kind: kindForwarded}) // it changes nothing; after an error a later block does the same
	return ""
}

// nodeWithout returns a node that does not say that it can read a format, unless the cluster has that already.
func (e *Engine) nodeWithout(ctx context.Context, wanted uint8) string {
	e.mu.Lock()
	st := e.state.Load()
	has, nodes := st.format, slices.Clone(st.nodes)
	e.mu.Unlock()
	if has >= wanted {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, askPeriod)
	defer cancel()
	for _, n := range nodes {
		if answer, err := e.net.Request(ctx, n.name, "format", nil); err != nil || len(answer) != 1 || answer[0] < wanted {
			return n.name
		}
	}
	return ""
}

// require returns an error unless the cluster can get the format that the first of something needs.
func (e *Engine) require(ctx context.Context, wanted uint8, what string) error {
	if node := e.nodeWithout(ctx, wanted); node != "" {
		return fmt.Errorf("the first %s gives the cluster a new format, and node %s has an older version or "+
			"does not answer: upgrade, start or remove it", what, node)
	}
	return nil
}

// AllowForwards implements store.Cluster.
func (e *Engine) AllowForwards(ctx context.Context) error {
	err := e.require(ctx, format, "forward")
	if err == nil {
		e.upgraded.Store(true)
	}
	return err
}

func serveFormat([]byte) ([]byte, error) { return []byte{format}, nil }

// writtenFormat returns the format of this node's next blocks, unless they change the catalog.
func (e *Engine) writtenFormat() uint8 {
	switch {
	case e.stamps.Load():
		return format
	case e.upgraded.Load():
		return plainFormat
	}
	return oldestFormat
}

func (st *state) upgrade(to uint8) {
	st.format = to
	for _, g := range st.groups {
		st.unsettle(g)
	}
}

// irreplaceable returns the kind of wills and of messages that are handed on.
func (st *state) irreplaceable() sess.Kind {
	if st.format == 1 {
		return sess.Unanswered
	}
	return sess.Irreplaceable
}

// shrinkInFormat1 takes a queue that is above its limits down to them.
func (st *state) shrinkInFormat1(s *session, size int) {
	for l := &st.rules.Queue; l.Policy == sess.DropOldest && s.queue.messages > 0 && l.Full(s.queue.messages, s.queue.bytes, size); {
		st.queueOf(s).DropOldest()
	}
}

func (g *group) tagInFormat1() uint32 { return uint32(max(1, uint16(g.tag))) }

// pickInFormat1 is state.pick, which only knows whether a member is connected.
func (g *group) pickInFormat1(strategy route.Strategy, turn *uint64, publisher string) *session {
	n, start := uint64(len(g.members)), *turn
	if n == 0 {
		return nil
	}
	*turn++
	inTurn := false
	switch {
	case strategy == route.Sticky && publisher != "":
		start = uint64(crc32.ChecksumIEEE([]byte(publisher)))
	case strategy == route.Random:
		start = start * 0x9E3779B97F4A7C15 >> 32
	default:
		inTurn = true
	}
	best := g.members[start%n]
	for i := uint64(1); i < n && (best.node == nil || strategy == route.LeastInflight); i++ {
		if s := g.members[(start+i)%n]; s.node != nil && (best.node == nil || s.load() < best.load()) {
			if best = s; inTurn {
				*turn = start + i + 1
			}
		}
	}
	return best
}

// Identity implements store.Cluster.
func (e *Engine) Identity() string { return e.net.LogID() }
