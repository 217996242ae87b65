package forwards

import (
	"maps"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/internal/forward/bridge"
	"github.com/myelin-mqtt/myelin/internal/server/metrics"
)

// Metrics adds the metrics of all forwards to s, and the leaf metrics if the broker is a leaf.
func (a *API) Metrics(s *metrics.Scrape) {
	if a.Leaf != nil {
		addLeafMetrics(s, a.Leaf.Status())
	}
	if a.Set != nil {
		AddMetrics(s, a.Set.Statuses())
	}
}

func declareMetrics(s *metrics.Scrape) {
	AddMetrics(s, []forward.Status{{}})
	addLeafMetrics(s, bridge.Status{})
}

// AddMetrics adds the metrics of bridges, sinks and the history. In a cluster, the node that runs a forward reports it.
func AddMetrics(s *metrics.Scrape, all []forward.Status) {
	each := func(name, help string, value func(*forward.Status) float64) {
		m := s.Metric("forward_"+name, help, "forward")
		for i := range all {
			if all[i].State != forward.Elsewhere {
				m.Add(value(&all[i]), all[i].Name)
			}
		}
	}
	each("up", "0 while a bridge or sink waits for its destination, or is paused or removed.",
		func(f *forward.Status) float64 {
			return metrics.Truth(f.State == forward.Up || f.State == forward.Idle)
		})
	each("backlog_messages", "Messages not yet delivered to the destination.",
		func(f *forward.Status) float64 { return float64(f.Backlog) })
	each("backlog_bytes", "Topic and payload bytes in the backlog.", func(f *forward.Status) float64 { return float64(f.BacklogBytes) })
	limit := s.Metric("forward_max_queued_bytes", "Size limit of the backlog.", "forward")
	for _, f := range all {
		if f.State != forward.Removed && f.State != forward.Elsewhere {
			limit.Add(float64(f.MaxQueued), f.Name)
		}
	}
	each("oldest_age_seconds", "How long the oldest queued message has waited. For the history, 0 unless writes are failing.",
		func(f *forward.Status) float64 {
			if f.Oldest.IsZero() || (f.Holds && f.State == forward.Up) {
				return 0
			}
			return max(0, time.Since(f.Oldest).Seconds())
		})
	each("rejected_messages", "Messages rejected by the destination and held in the dead-letter queue.",
		func(f *forward.Status) float64 { return float64(f.Rejected) })
	each("retries_total", "Failures after which messages were sent again.", func(f *forward.Status) float64 { return float64(f.Retries) })
	each("unset_clocks_total", "Readings that a sink wrote with their arrival time because the device's clock is not set.",
		func(f *forward.Status) float64 { return float64(f.UnsetClocks) })
	passed := s.Metric("forward_messages_total", "Messages accepted by a destination (out) or received over a bridge (in).",
		"forward", "direction")
	dropped := s.Metric("forward_messages_dropped_total",
		"Messages that a forward lost or deliberately skipped, such as those with no_value.", "forward", "reason")
	for _, f := range all {
		passed.Add(float64(f.Forwarded), f.Name, "out")
		passed.Add(float64(f.Received), f.Name, "in")
		drops := map[string]uint64{"queue_full": 0, "too_old": 0, "rejected": 0, "disk_full": 0} // the first drop is an increase
		maps.Copy(drops, f.Drops)
		for _, why := range slices.Sorted(maps.Keys(drops)) {
			dropped.Add(float64(drops[why]), f.Name, why)
		}
	}
}

// addLeafMetrics adds the metrics that only a leaf has.
func addLeafMetrics(s *metrics.Scrape, f bridge.Status) {
	s.Value("leaf_up", metrics.Truth(f.Up), "1 if the link from this leaf to its cluster is up.")
	s.Value("leaf_connects_total", float64(f.Connects), "Times the link came up.")
	s.Value("leaf_messages_queued", float64(f.Queued), "Messages that the cluster has not acknowledged yet.")
	forwarded := s.Metric("leaf_messages_forwarded_total", "Messages forwarded to the cluster (out) and from it (in).", "direction")
	retries := s.Metric("leaf_retries_total", "Times a message was refused and the leaf kept it for a retry.", "direction")
	dropped := s.Metric("leaf_messages_dropped_total", "Messages that the leaf could not forward.", "direction", "reason")
	for d, flow := range f.Flows {
		direction := bridge.Direction(d).String()
		forwarded.Add(float64(flow.Forwarded), direction)
		retries.Add(float64(flow.Retries), direction)
		for why, n := range flow.Dropped {
			dropped.Add(float64(n), direction, bridge.Reason(why).String())
		}
	}
}
