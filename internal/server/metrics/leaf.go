package metrics

import "github.com/myelin-mqtt/myelin/internal/forward/bridge"

// leaf adds the metrics that only a leaf has.
func (s *scrape) leaf(f bridge.Status) {
	s.value("leaf_up", truth(f.Up), "1 if the line from this leaf to its cluster is up.")
	s.value("leaf_connects_total", float64(f.Connects), "Times that the line came up.")
	s.value("leaf_messages_queued", float64(f.Queued), "Messages that the cluster has not acknowledged yet.")
	forwarded := s.metric("leaf_messages_forwarded_total", "Messages forwarded to the cluster (out) and from it (in).", "direction")
	retries := s.metric("leaf_retries_total", "Refusals after which the leaf kept the message, to send it again.", "direction")
	dropped := s.metric("leaf_messages_dropped_total", "Messages that the leaf could not forward.", "direction", "reason")
	for d, flow := range f.Flows {
		direction := bridge.Direction(d).String()
		forwarded.add(float64(flow.Forwarded), direction)
		retries.add(float64(flow.Retries), direction)
		for why, n := range flow.Dropped {
			dropped.add(float64(n), direction, bridge.Reason(why).String())
		}
	}
}
