package metrics

import "github.com/myelin-mqtt/myelin/internal/server/cluster"

// cluster adds the metrics that only a node of a cluster has.
func (s *scrape) cluster(f cluster.Figures) {
	s.value("cluster_nodes", float64(f.Members), "Members of the cluster.")
	s.value("cluster_nodes_reachable", float64(f.Reachable), "Members that this node reaches, including itself.")
	s.value("cluster_available", truth(f.Available), "1 if this node has written to the cluster's log in the last 10 seconds.")
	s.value("cluster_damaged", truth(f.Damaged), "1 while this node recovers from damaged files, or from a state that differed.")
	s.value("cluster_recoveries_total", float64(f.Recoveries), "Times that this node has replaced such files or such a state.")
	s.value("cluster_leader", truth(f.Leads), "1 if this node leads the cluster.")
	s.value("cluster_log_position", float64(f.Position), "The last block of the cluster's log that this node has applied.")
	s.value("cluster_messages_forwarded_total", float64(f.Forwarded), "QoS 0 messages sent directly to other nodes.")
	s.value("cluster_messages_lost_total", float64(f.Lost), "QoS 0 messages lost between this node and another one. The log says why.")
	s.value("cluster_monitor", truth(f.Monitors), "1 if this node runs the monitor.")
	s.value("cluster_monitor_failures_total", float64(f.MonitorFailures),
		"Failed attempts to start the monitor or to copy its history. The log says why.")
}
