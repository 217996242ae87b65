package forwards

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// The thresholds at which a forward needs an operator. The Prometheus alert rules that ship with Myelin use the same
// values.
const (
	// longWait is how long a forward or its oldest message may wait.
	longWait = 15 * time.Minute
	// recentDrop is how long a forward is reported as troubled after it has lost a message, or has set one aside.
	recentDrop = 10 * time.Minute
)

// Drops is what the monitor knows about the drops of a forward, also from before a restart and from other nodes.
type Drops struct {
	Last    time.Time
	Reasons []string
	// OthersReported says that a separate probe reports all further drops.
	OthersReported bool
}

// Check returns an error with a hint if the named forward needs an operator's attention. The monitor uses it as a
// probe.
func Check(ctx context.Context, s *api.Server, set *forward.Set, name string, known Drops) error {
	q, err := set.Queue(name)
	if err != nil {
		return err
	}
	ctx = api.OwnRequest(ctx, api.Sender{Name: "monitor", Role: api.Read})
	f := atItsNode(ctx, s, new(q.Status()), map[string][]Forward{})
	if known.OthersReported || known.Last.After(f.LastDropAt) {
		f.LastDropAt = known.Last
		counts := f.Drops
		f.Drops = map[string]uint64{}
		for _, why := range known.Reasons {
			f.Drops[why] = counts[why]
		}
	}
	return f.Trouble(time.Now())
}

// Trouble returns why the forward needs an operator now, with a hint, or nil.
func (f *Forward) Trouble(now time.Time) error {
	age := func(t time.Time) time.Duration { return now.Sub(t).Round(time.Second) }
	if f.State == string(forward.Elsewhere) {
		return fault.New("the forward's node does not respond", "`myelin ctl cluster list` shows the nodes")
	}
	var found []string
	hint := "`myelin ctl forward list` shows its backlog and its last error"
	if !f.LastDropAt.IsZero() && age(f.LastDropAt) < recentDrop {
		var counts []string
		for _, why := range slices.Sorted(maps.Keys(f.Drops)) {
			if n := f.Drops[why]; n > 0 {
				why += fmt.Sprintf(": %d", n)
			}
			counts = append(counts, why)
		}
		found = append(found, "messages are being dropped ("+strings.Join(counts, ", ")+")")
		hint = "the broker's log names the topics; for queue_full raise max_queued, for too_old max_age"
	}
	rejections := f.recentRejections(now)
	if rejections != "" {
		found = append(found, rejections)
	}
	switch {
	case !f.Holds && !f.Oldest.IsZero() && age(f.Oldest) > longWait:
		found = append(found, fmt.Sprintf("the oldest message has been queued for %v", age(f.Oldest)))
	case f.State == string(forward.Waiting) && age(f.Since) > longWait: // a bridge that only brings messages has no backlog
		found = append(found, fmt.Sprintf("the forward has not worked for %v", age(f.Since)))
	}
	if found == nil {
		return nil
	}
	text := fmt.Sprintf("%s (state: %s, backlog: %d)", strings.Join(found, ", and "), f.State, f.Backlog)
	if f.Problem != "" && f.Problem != rejections {
		text += ": " + f.Problem
	}
	return fault.New(text, cmp.Or(f.Hint, hint))
}

// recentRejections describes the messages that are set aside, or returns "" if none of them is recent.
func (f *Forward) recentRejections(now time.Time) string {
	if f.Rejected == 0 || now.Sub(f.LastRejectedAt) >= recentDrop {
		return ""
	}
	return "the dead-letter queue has " + phrase.Count(f.Rejected, "message")
}
