package replicated

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// The nodes use a running hash to detect that their states have diverged. After applying a block, a node hashes the
// block and the counters of its state, and adds the hash to a sum. The nodes compare their sums for the same log
// position by direct requests.
//
// The position at which a sum begins is its origin. That is the start of the log, or the position at which the node
// copied the state or was upgraded to this release. Each node adopts the sum with the oldest origin, so all nodes soon
// have the same sum.
//
// For a state of a given format, the input of the sum is the same in all releases that answer hashKind.
const (
	hashKind   = "hash"
	hashPeriod = time.Second
	keptHashes = 1 << 14 // the blocks of a few seconds at full speed
)

// Each checkpoint replaces the row that holds the running hash, whose key contains the log position. The first
// checkpoint also writes the row hashBegun. So if a checkpoint is missing although later ones are present, the database
// has two hash rows, or lacks hashBegun. Like the index, these rows are local to one node.
const (
	hashPrefix = indexPrefix + "h"
	hashBegun  = indexPrefix + "o"
)

func hashKey(position uint64) []byte {
	return binary.BigEndian.AppendUint64([]byte(hashPrefix), position)
}

// runningHash is the sum of the hashes of all blocks after the log position origin, up to position.
type runningHash struct {
	position, origin, sum uint64
}

func (c *codec) runningHash(h *runningHash) {
	number(c, &h.position)
	number(c, &h.origin)
	number(c, &h.sum)
}

// hashes is a ring buffer of the running hashes at the latest log positions.
type hashes struct {
	origin      uint64
	offset      uint64 // is added to all sums
	first, last uint64 // positions
	sums        [keptHashes]uint64
	saved       *runningHash // the row in the database, or nil
}

// begin starts the running hash at the given log position. The parameter saved is the hash from the last checkpoint, or
// nil. That hash is continued only if it belongs to the same position. It may be behind, because older releases apply
// blocks without updating the hash.
func (h *hashes) begin(position uint64, saved *runningHash) {
	h.origin = position
	h.offset = 0
	h.first = position
	h.last = position
	h.saved = saved
	h.sums[position%keptHashes] = 0
	if saved != nil && saved.position == position {
		h.origin = saved.origin
		h.offset = saved.sum
	}
}

// add adds the block that the state has just applied.
func (h *hashes) add(st *state, blockSum uint32) {
	var x uint64
	for _, figure := range [...]uint64{
		st.position, uint64(blockSum), st.serial, uint64(st.now), uint64(st.queued), uint64(st.queuedBytes),
		uint64(len(st.sessions)), uint64(len(st.byEpoch)), uint64(len(st.retained)),
	} {
		x = (x ^ figure) * 0x9E3779B97F4A7C15
		x ^= x >> 32
	}
	if st.tracksMessages() {
		u := st.ledger.Usage()
		x += uint64(u.Bytes) + uint64(u.Pinned)<<32
	}
	h.sums[st.position%keptHashes] = h.sums[h.last%keptHashes] + x
	h.last = st.position
}

func (h *hashes) at(position uint64) (_ runningHash, known bool) {
	known = h.first <= position && position <= h.last && h.last-position < keptHashes
	return runningHash{position, h.origin, h.sums[position%keptHashes] + h.offset}, known
}

// checkpoint calls write to replace the row that holds the running hash. An empty value deletes a row.
func (h *hashes) checkpoint(write func(key, value []byte)) {
	if h.saved == nil {
		write([]byte(hashBegun), []byte{1})
	} else {
		write(hashKey(h.saved.position), nil)
	}
	latest, _ := h.at(h.last)
	var c codec
	c.runningHash(&latest)
	write(hashKey(h.last), c.b)
	h.saved = &latest
}

// readSavedHash returns the running hash of the last checkpoint, or nil if the database has none. It returns an error
// if the rows show that a checkpoint is missing.
func readSavedHash(db pebble.Reader) (saved *runningHash, err error) {
	lost := fmt.Errorf("a checkpoint is missing: %w", store.ErrDamaged)
	err = eachRowWith(db, hashPrefix, func(_, value []byte) error {
		if saved != nil {
			return lost
		}
		c := reader(value)
		c.runningHash(pointee(c, &saved))
		return c.finish()
	})
	if err != nil || saved == nil {
		return nil, err
	}
	_, closer, err := db.Get([]byte(hashBegun))
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, lost
	} else if err != nil {
		return nil, err
	}
	return saved, closer.Close()
}

// hashAnswer is a node's reply to a hash request: its running hash at the requested position, and its last digest.
type hashAnswer struct {
	runningHash
	known  bool // it has that position
	digest Digest
}

func (c *codec) hashAnswer(a *hashAnswer) {
	c.runningHash(&a.runningHash)
	c.flag(&a.known)
	number(c, &a.digest.Position)
	c.text(&a.digest.Hash)
}

func (e *Engine) hashAt(position uint64) (a hashAnswer) {
	e.mu.Lock()
	defer e.mu.Unlock()
	a.runningHash, a.known = e.hashes.at(position)
	a.digest = e.digest
	return a
}

func (e *Engine) serveHash(request []byte) ([]byte, error) {
	var position uint64
	r := reader(request)
	c := codec{}
	number(r, &position)
	c.hashAnswer(new(e.hashAt(position)))
	return c.b, r.finish()
}

// compareHashes periodically compares this node's running hash with the hashes of the other nodes, and stops the engine
// if this node is outvoted. It compares at the position of one period ago, which the other nodes have had time to
// apply.
func (e *Engine) compareHashes() {
	warned := false
	position := e.Status().Position
	for range clock.Ticks(e.life.Done(), hashPeriod) {
		asked := position
		position = e.Status().Position
		own := e.hashAt(asked)
		others := e.askForHashes(asked)
		if !own.known || e.adoptOrigin(own, others) {
			continue
		}
		sums := map[string]uint64{}
		digests := map[string]Digest{}
		for node, a := range others {
			if a.known && a.origin == own.origin {
				sums[node] = a.sum
			}
			if a.digest.Position == own.digest.Position {
				digests[node] = a.digest
			}
		}
		differing, outvoted := vote(own.sum, sums)
		if !outvoted && len(differing) == 0 {
			asked = own.digest.Position
			differing, outvoted = vote(own.digest, digests)
		}
		switch nodes := strings.Join(differing, ", "); {
		case outvoted:
			e.stop(&DamageError{Differs: true, Err: fmt.Errorf("the state of this node differs from that of %s at block %d", nodes, asked)})
		case len(differing) > 0 && !warned:
			e.o.Logger.Error("the states of some nodes differ, and this one is not in the minority", "others", nodes, "block", asked)
		}
		warned = len(differing) > 0
	}
}

// askForHashes asks the other nodes for their running hashes at position. It leaves out nodes that do not answer.
func (e *Engine) askForHashes(position uint64) map[string]hashAnswer {
	var request codec
	number(&request, &position)
	answers := map[string]hashAnswer{}
	for _, node := range e.net.Peers() {
		ctx, cancel := context.WithTimeout(e.life, hashPeriod)
		answer, err := e.net.Request(ctx, node, hashKind, request.b)
		cancel()
		var a hashAnswer
		c := reader(answer)
		c.hashAnswer(&a)
		if err == nil && c.err == nil {
			answers[node] = a
		}
	}
	return answers
}

// adoptOrigin switches this node to the running hash with the oldest origin, so that the nodes' hashes become
// comparable. It does nothing if the nodes with that origin disagree.
func (e *Engine) adoptOrigin(own hashAnswer, others map[string]hashAnswer) (adopted bool) {
	oldest := own.runningHash
	for _, a := range others {
		if a.known && a.origin < oldest.origin {
			oldest = a.runningHash
		}
	}
	for _, a := range others {
		if a.known && a.origin == oldest.origin && a.sum != oldest.sum {
			return false
		}
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if now, known := e.hashes.at(own.position); !known || now != own.runningHash || oldest.origin == own.origin {
		return false
	}
	e.hashes.origin = oldest.origin
	e.hashes.offset = e.hashes.offset + oldest.sum - own.sum
	return true
}

// vote compares this node's value with the values of the other nodes. It returns the nodes whose value differs. The
// result outvoted is true if some other value is held by more nodes than this node's value.
func vote[T comparable](own T, others map[string]T) (differing []string, outvoted bool) {
	votes := map[T]int{own: 1}
	for _, node := range sortedKeys(others) {
		votes[others[node]]++
		if others[node] != own {
			differing = append(differing, node)
		}
	}
	return differing, slices.Max(slices.Collect(maps.Values(votes))) > votes[own]
}
