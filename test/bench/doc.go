// Package bench compares MQTT brokers. It starts each as a process on one core and generates load on another. It counts
// the messages that arrive, and measures the broker's CPU time and memory.
//
// The loads in loops.go give the brokers several event loops and all cores. failover.go measures a cluster with many
// connected devices, and kills its leader. synced.go compares Myelin with RabbitMQ, which also syncs its messages.
// fleet.go has the loads of 10,000 devices, and storm.go connects many slow devices over TLS at once.
//
// Most loads come from package load, like those of `myelin bench`. The others use package client directly. A run fails
// if a message is lost, duplicated or out of order.
//
// Start reading at loads.go (what is measured), then run.go (in which order) and trial.go (what outlives connections
// and the process: kill -9, restarts; away.go has sessions that are away and TLS connections, retained.go the retained
// messages, users.go the stored users, visits.go the sleeping devices). broker.go configures the brokers, process.go
// starts them, and proc.go reads /proc. report.go combines the rounds; tables.go, front.go and chart.go show them; and
// publish.go puts them into the documents; rest.go renews only the memory at rest. Aims and the earlier commit appear
// only on the screen. The program is cmd, and command.go has its flags. All of it is for Linux only.
package bench
