package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
)

// auditTime is how long Verify waits until a node applies the request. The node may take longer to hash its state.
const auditTime = 5 * time.Second

// ErrDiverged means that two nodes have different states at the same position of the log.
var ErrDiverged = errors.New("the states of the nodes differ")

// Verify makes all nodes hash their states at the same position of the log, and compares the results. If a node is down
// or stuck, the error names it and lists the hashes of the remaining nodes.
func (n *Node) Verify(ctx context.Context) ([]Member, error) {
	before := n.engine.Status().Position
	applying, cancel := context.WithTimeout(ctx, 2*auditTime)
	defer cancel()
	if err := n.engine.Audit(applying); err != nil {
		return nil, fmt.Errorf("node %s cannot request state hashes; try another node: %w", n.Name(), err)
	}
	applied := n.engine.Status().Position
	began := time.Now()
	for {
		members := n.Members(ctx)
		position := before + 1
		for _, m := range members {
			position = max(position, m.Digest.Position)
		}
		patient := time.Since(began) < auditTime
		mayAnswer := func(m Member) bool {
			return m.Digest.Position != position && m.State != Unreachable && (patient || m.Position >= applied)
		}
		if !slices.ContainsFunc(members, mayAnswer) || endsWithin(ctx, 2*answerTime) || clock.Sleep(ctx, 100*time.Millisecond) != nil {
			return members, compareDigests(members, position)
		}
	}
}

func endsWithin(ctx context.Context, d time.Duration) bool {
	end, limited := ctx.Deadline()
	return limited && time.Until(end) < d
}

// compareDigests returns an error unless all members have the same digest at a position.
func compareDigests(members []Member, position uint64) error {
	var hashes, found, missing []string
	stray := 0
	for _, m := range members {
		switch {
		case m.Digest.Position == position:
			hashes = append(hashes, m.Digest.Hash)
			stray = max(stray, m.StrayCopies)
			found = append(found, m.Name+" has "+m.Digest.Hash)
		case m.State == Unreachable:
			missing = append(missing, "node "+m.Name+" cannot be reached")
		default:
			why := cmp.Or(m.Problem, fmt.Sprintf("it is at block %d", m.Position))
			missing = append(missing, fmt.Sprintf("node %s has not hashed its state in time (%s)", m.Name, why))
		}
	}
	all := strings.Join(slices.Concat(missing, found), ", ")
	switch hashes = slices.Compact(hashes); {
	case len(hashes) > 1:
		return fmt.Errorf("%w: %s", ErrDiverged, all)
	case stray > 0:
		return fmt.Errorf("the outcomes of tracked messages do not match the queues in %d places: %s", stray, all)
	case len(missing) > 0 && len(found) > 1:
		return fmt.Errorf("%s, so the others agree", all)
	case len(missing) > 0:
		return errors.New(all)
	}
	return nil
}
