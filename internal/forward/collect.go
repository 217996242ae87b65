package forward

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
)

const (
	// setUpTime is how long a node waits for the sessions of new forwards. It is limited, because a session that cannot
	// be created must not stop the other forwards.
	setUpTime = 5 * time.Second
	// setUpPause is the pause between two checks.
	setUpPause = 20 * time.Millisecond
)

// awaitCollecting waits until the forward's session in a cluster collects messages. Another node may be setting the
// session up, or the cluster may be electing a leader. It logs a warning if filters are missing in the end.
func (q *Queue) awaitCollecting(ctx context.Context) {
	// All nodes follow the change of a stored forward at once. A change of the file needs a reload of each node.
	for q.Incarnation() == "" || (q.spec.Stored && len(q.missingFilters()) > 0) {
		if clock.Sleep(ctx, setUpPause) != nil {
			break
		}
		_ = q.edit(func() error { return q.take(ctx) }) // Run tries again, and reports a failure
	}
	if missing := q.missingFilters(); len(missing) > 0 && !errors.Is(ctx.Err(), context.Canceled) {
		q.Log.Warn("forward does not collect all of its topics yet", "filters", missing,
			"hint", "reload the node that runs it, and check that the cluster has a majority")
	}
}

// missingFilters returns the filters of the forward that its session lacks.
func (q *Queue) missingFilters() (missing []string) {
	for _, f := range q.spec.Filters {
		missing = append(missing, f.Filter)
	}
	_ = q.Broker.SubscriptionsOf(q.id, func(s broker.SubscriptionInfo) bool { // without a session all are missing
		missing = slices.DeleteFunc(missing, func(filter string) bool { return filter == s.Filter })
		return true
	})
	return missing
}
