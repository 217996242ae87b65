package metrics

import "github.com/myelin-mqtt/myelin/internal/leaf"

// leafTable contains the metrics that only a leaf has.
var leafTable = []metric{
	{name: "leaf_up", help: "1 if the line from this leaf to its cluster is up.", read: oneIf(func(f *figures) bool { return f.leaf.Up })},
	{name: "leaf_connects_total", help: "Times that the line came up.", read: one(func(f *figures) uint64 { return f.leaf.Connects })},
	{
		name: "leaf_messages_queued", help: "Messages that the cluster has not acknowledged yet.",
		read: one(func(f *figures) int { return f.leaf.Queued }),
	},
	{
		name: "leaf_messages_forwarded_total", help: "Messages forwarded to the cluster (out) and from it (in).",
		labels: []string{"direction"},
		read:   perLeafFlow(func(s leaf.FlowStatus) uint64 { return s.Forwarded }),
	},
	{
		name: "leaf_retries_total", help: "Refusals after which the leaf kept the message, to send it again.",
		labels: []string{"direction"},
		read:   perLeafFlow(func(s leaf.FlowStatus) uint64 { return s.Retries }),
	},
	{
		name: "leaf_messages_dropped_total", help: "Messages that the leaf could not forward.", labels: []string{"direction", "reason"},
		read: func(f *figures, put func(float64, ...string)) {
			for d, s := range f.leaf.Flows {
				for why, n := range s.Dropped {
					put(float64(n), leaf.Direction(d).String(), leaf.Reason(why).String())
				}
			}
		},
	},
}

func perLeafFlow(get func(leaf.FlowStatus) uint64) func(*figures, func(float64, ...string)) {
	return func(f *figures, put func(float64, ...string)) {
		for d, s := range f.leaf.Flows {
			put(float64(get(s)), leaf.Direction(d).String())
		}
	}
}
