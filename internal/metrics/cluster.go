package metrics

// clusterTable contains the metrics that only a node of a cluster has.
var clusterTable = []metric{
	{name: "cluster_nodes", help: "Members of the cluster.", read: one(func(f *figures) int { return f.cluster.Members })},
	{
		name: "cluster_nodes_reachable", help: "Members that this node reaches, including itself.",
		read: one(func(f *figures) int { return f.cluster.Reachable }),
	},
	{
		name: "cluster_available", help: "1 if this node has written to the cluster's log in the last 10 seconds.",
		read: oneIf(func(f *figures) bool { return f.cluster.Available }),
	},
	{name: "cluster_leader", help: "1 if this node leads the cluster.", read: oneIf(func(f *figures) bool { return f.cluster.Leads })},
	{
		name: "cluster_log_position", help: "The last block of the cluster's log that this node has applied.",
		read: one(func(f *figures) uint64 { return f.cluster.Position }),
	},
	{
		name: "cluster_messages_forwarded_total", help: "QoS 0 messages sent directly to other nodes.",
		read: one(func(f *figures) uint64 { return f.cluster.Forwarded }),
	},
	{
		name: "cluster_messages_lost_total", help: "QoS 0 messages lost between this node and another one. The log says why.",
		read: one(func(f *figures) uint64 { return f.cluster.Lost }),
	},
	{name: "cluster_monitor", help: "1 if this node runs the monitor.", read: oneIf(func(f *figures) bool { return f.cluster.Monitors })},
	{
		name: "cluster_monitor_failures_total", help: "Failed attempts to start the monitor or to copy its history. The log says why.",
		read: one(func(f *figures) uint64 { return f.cluster.MonitorFailures }),
	},
}

// oneIf reads a metric that is 1 or 0.
func oneIf(is func(f *figures) bool) func(*figures, func(float64, ...string)) {
	return one(func(f *figures) int {
		if is(f) {
			return 1
		}
		return 0
	})
}
