package replicated

import (
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/myelin-mqtt/myelin/internal/core/route"
	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// All nodes must get the same result from a block, so the state machine replays each format exactly as the release that
// introduced it. This file has the rules that depend on the format. TestFormats checks them against recorded logs.

// The formats of blocks and of the database. A new one is needed when the encoding or the effect of a record changes.
// No release wrote the numbers in between: a cluster goes from its format to the newest in one step. See upgrade.go.
const (
	format1  = 1  // also the format of a new cluster, and of an empty node's first block
	format5  = 5  // the catalog, forwards, and rules on which the nodes agree
	format7  = 7  // presence messages, checked wills, and work in steps
	format9  = 9  // burst capacity, and atomic moves to and from the dead-letter queue
	format11 = 11 // an outage pauses the grace period, and properties count as retained bytes
	format13 = 13 // large records in parts, and the password hashes of EMQX
	format14 = 14 // quotas, withdrawals, removed devices, and byte counts in presence messages
	format15 = 15 // tracked messages, one copy for each subscription identifier, a retained margin, and a field for roles
	format16 = 16 // a limit on the copies for one session, senders from the API, and the changes of knowsCommands

	// format is the newest format.
	format = format16
	// oldestServedFormat is the oldest format in which a node accepts clients. It only replays the formats before that.
	oldestServedFormat = format13
)

var knownFormats = []uint8{format1, format5, format7, format9, format11, format13, format14, format15, format16}

// checkFormat returns an error unless this program can replay the format.
func checkFormat(found uint8) error {
	switch {
	case found > format:
		return fmt.Errorf("it has format %d, and this program knows format %d: upgrade this node", found, format)
	case !slices.Contains(knownFormats, found):
		return fmt.Errorf("it has format %d, which no release has written", found)
	}
	return nil
}

// upgrade changes the state to a newer format.
func (st *state) upgrade(to uint8) {
	if st.isOpen() {
		st.stage = open
	}
	if to >= format11 && st.format < format11 {
		st.paused = st.resumed // a grace that the older format has restarted runs to its end
	}
	st.format = to
	for _, g := range st.groups {
		st.unsettle(g)
	}
}

// refuses reports whether records of a kind fail, because they need a newer format.
func (st *state) refuses(k kind) bool {
	switch k {
	case kindChange, kindAskRules, kindOpen:
		return st.format < format5
	case kindExpireSession, kindOnline, kindAmend, kindQueueSys, kindSettleWill:
		return st.format < format7
	case kindCapacity, kindReplace:
		return st.format < format9
	case kindDeleteRetained, kindSetQuotas, kindWithdraw:
		return st.format < format14
	case kindUnretain, kindAddDirect, kindSettleDirect, kindMarkPublished, kindPrune, kindHurry, kindImportOutcomes, kindEndImport:
		return st.format < format15
	}
	return false
}

// Since format 5.

// hasWallClock reports whether the block carries its writer's wall clock.
func (h *header) hasWallClock() bool { return h.format >= format5 }

// negotiatesRules reports whether the rules change only when all nodes agree. Before, each starting node imposed its
// own, and the state had no stage.
func (st *state) negotiatesRules() bool { return st.format >= format5 }

// defersDeadlines reports whether a block may leave lost connections and due deadlines to later blocks.
func (st *state) defersDeadlines() bool { return st.format >= format5 }

// countsMissedTime reports whether the clients of a failed node count as offline from the start of an outage.
func (st *state) countsMissedTime() bool { return st.format >= format5 }

// keepsLastConnection reports whether a session remembers its connection while the client is offline.
func (st *state) keepsLastConnection() bool { return st.format >= format5 }

// dropsExpired reports whether expired messages leave a queue before their turn.
func (st *state) dropsExpired() bool { return st.format >= format5 }

// compactsQueues reports whether the gaps in an offline client's queue are closed.
func (st *state) compactsQueues() bool { return st.format >= format5 }

// balancesGroups reports whether a shared subscription considers full queues and ACLs, and takes its messages back from
// members that go offline or unsubscribe.
func (st *state) balancesGroups() bool { return st.format >= format5 }

// Since format 7.

// hasUnusedFlag reports whether the header ends with a flag, which no release sets.
func (h *header) hasUnusedFlag() bool { return h.format >= format7 }

// worksInSteps reports whether all kinds of work count towards a block's budget, and may be left to later blocks. That
// includes broadcasts and the removal of a node. See state_steps.go.
func (st *state) worksInSteps() bool { return st.format >= format7 }

// exemptsHistory reports whether the queue of a history refuses no message, and is outside the limits for all queues.
func (st *state) exemptsHistory() bool { return st.format >= format7 }

// marksPossiblySent reports whether the messages that a failed node may have sent are resent with DUP.
func (st *state) marksPossiblySent() bool { return st.format >= format7 }

// publishesPresence reports whether the state publishes presence messages.
func (st *state) publishesPresence() bool { return st.format >= format7 }

// checksWills reports whether a due will waits for a node's decision. Before, the state published it at once.
func (st *state) checksWills() bool { return st.format >= format7 }

// appliesNoLocalToWills reports whether a client's subscriptions with No Local skip its own will.
func (st *state) appliesNoLocalToWills() bool { return st.format >= format7 }

// Since format 9.

// hasBurstCapacity reports whether the state stores the capacities of the nodes, and how queues may grow.
func (st *state) hasBurstCapacity() bool { return st.format >= format9 }

// Since format 11.

// pausesGrace reports whether an outage pauses the grace period of offline clients. See restartGraceInFormat9.
func (st *state) pausesGrace() bool { return st.format >= format11 }

// countsRetainedProperties reports whether properties count towards the limit on retained bytes.
func (st *state) countsRetainedProperties() bool { return st.format >= format11 }

// indexesProperties reports whether the index of a state with this format has message.propertyBits.
func indexesProperties(format uint8) bool { return format >= format11 }

// Since format 13.

// keepsExpiredHistory reports whether the queue of a history keeps expired messages.
func (st *state) keepsExpiredHistory() bool { return st.format >= format13 }

// Since format 14.

// growsAfterGrace reports whether an offline client's queue may still grow after the grace period.
func (st *state) growsAfterGrace() bool { return st.format >= format14 }

// settlesDrops reports whether a connected client's node decides if a dropped message is lost. Before, the message was
// reported even if it arrived. See state_drops.go.
func (st *state) settlesDrops() bool { return st.format >= format14 }

// Since format 15.

// sendsCopyPerID reports whether a session gets one copy of a message for each subscription identifier. See
// combinedCopy.
func (st *state) sendsCopyPerID() bool { return st.format >= format15 }

// hasRetainedMargin reports whether small updates may exceed the limit on retained bytes.
func (st *state) hasRetainedMargin() bool { return st.format >= format15 }

// tracksMessages reports whether the state has a ledger of tracked messages. See state_outcomes.go.
func (st *state) tracksMessages() bool { return st.format >= format15 }

// Since format 16.

// limitsCopies reports whether the last of a session's copies takes all remaining subscription identifiers.
func (st *state) limitsCopies() bool { return st.format >= format16 }

// knowsCommands reports whether bridges are recipients, sleepers are later subscribers, and clients have shares of the
// ledger.
func (st *state) knowsCommands() bool { return st.format >= format16 }

// adaptToFormat changes a connection so that all nodes can read its record.
func (e *Engine) adaptToFormat(c *store.Connection) {
	if !e.writes(format15) {
		c.MoveRolesIntoGrant()
	}
}

// What only older formats do.

// isUsedInFormat1 reports whether the state has format 1, which stores no stage, and nodes have already used it.
func (st *state) isUsedInFormat1() bool {
	return st.format < format5 && (st.serial > 0 || st.rules != store.Rules{})
}

// irreplaceable returns the session.Kind with which wills and messages moved between members are queued.
func (st *state) irreplaceable() sess.Kind {
	if st.format < format5 {
		return sess.Unanswered
	}
	return sess.Irreplaceable
}

// shrinkInFormat1 drops the oldest messages of s until a message of the given size fits, if the policy is DropOldest.
// It does nothing in later formats.
func (st *state) shrinkInFormat1(s *session, size int) {
	if st.format >= format5 {
		return
	}
	for l := &st.rules.Queue; l.Policy == sess.DropOldest && s.queue.messages > 0 && l.Full(s.queue.messages, s.queue.bytes, size); {
		st.drop(s, s.queue.first, store.QueueFull)
	}
}

// tagOf returns the tag with which the messages of g are queued.
func (st *state) tagOf(g *group) uint32 {
	if st.format < format5 {
		return g.tagInFormat1()
	}
	return g.tag
}

func (g *group) tagInFormat1() uint32 { return uint32(max(1, uint16(g.tag))) }

// pickInFormat1 chooses the member that gets a message as format 1 did: it prefers connected members, and ignores full
// queues and access rules.
func (g *group) pickInFormat1(strategy route.Strategy, turn *uint64, publisher string) *session {
	n := uint64(len(g.members))
	start := *turn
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
			best = s
			if inTurn {
				*turn = start + i + 1
			}
		}
	}
	return best
}

// restartGraceInFormat9 gives all offline clients a new grace period. Format 9 does that after an outage, and when a
// node starts. It does nothing in other formats.
func (st *state) restartGraceInFormat9() {
	if st.hasBurstCapacity() && !st.pausesGrace() {
		st.resumed = st.now
	}
}

// combinedCopy returns the only copy that a session gets before format 15. It has the identifiers of all matching
// subscriptions [MQTT-3.3.4-4].
func (m *routed) combinedCopy(union *route.Sub[*subscriber], own bool) messageCopy {
	c := m.copyFor(union)
	if ids := m.Overlaps[union.To].IDs(own); len(ids) > 1 {
		c.options.subID = 0
		c.options.subIDs = new(ids)
	}
	return c
}
