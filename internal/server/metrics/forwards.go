package metrics

import (
	"maps"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/forward"
)

// forwards adds the metrics of bridges, sinks and the history. In a cluster, the node that runs a forward reports it.
func (s *scrape) forwards(all []forward.Status) {
	each := func(name, help string, value func(*forward.Status) float64) {
		m := s.metric("forward_"+name, help, "forward")
		for i := range all {
			if all[i].State != forward.Elsewhere {
				m.add(value(&all[i]), all[i].Name)
			}
		}
	}
	each("up", "0 while a bridge or sink waits for its destination, or is paused or removed.",
		func(f *forward.Status) float64 { return truth(f.State == forward.Up || f.State == forward.Idle) })
	each("backlog_messages", "Messages that the destination does not have yet.",
		func(f *forward.Status) float64 { return float64(f.Backlog) })
	each("backlog_bytes", "Their topics and payloads.", func(f *forward.Status) float64 { return float64(f.BacklogBytes) })
	limit := s.metric("forward_max_queued_bytes", "The limit for these bytes. Absent for a forward without one, such as a leaf.", "forward")
	for _, f := range all {
		if f.Limited() && f.State != forward.Elsewhere {
			limit.add(float64(f.MaxQueued), f.Name)
		}
	}
	each("oldest_age_seconds", "How long the oldest of them has waited. The history counts only while it cannot write.",
		func(f *forward.Status) float64 {
			if f.Oldest.IsZero() || f.Holds && f.State == forward.Up {
				return 0
			}
			return max(0, time.Since(f.Oldest).Seconds())
		})
	each("rejected_messages", "Messages that the destination has rejected, and that are set aside.",
		func(f *forward.Status) float64 { return float64(f.Rejected) })
	each("retries_total", "Failures after which messages were sent again.", func(f *forward.Status) float64 { return float64(f.Retries) })
	passed := s.metric("forward_messages_total", "Messages that a destination has taken (out), or a bridge has brought (in).",
		"forward", "direction")
	dropped := s.metric("forward_messages_dropped_total", "Messages that a forward has lost.", "forward", "reason")
	for _, f := range all {
		passed.add(float64(f.Forwarded), f.Name, "out")
		passed.add(float64(f.Received), f.Name, "in")
		drops := map[string]uint64{"queue_full": 0, "too_old": 0, "rejected": 0, "disk_full": 0} // the first drop is an increase
		maps.Copy(drops, f.Drops)
		for _, why := range slices.Sorted(maps.Keys(drops)) {
			dropped.add(float64(drops[why]), f.Name, why)
		}
	}
}
