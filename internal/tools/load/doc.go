// Package load generates load on an MQTT broker, measures it, and checks that each message arrives as its QoS promises.
// There are ten loads: connections, publishing, subscribing, point to point, fan-out, fan-in, shared subscriptions,
// idle connections, offline sessions, and requests with responses. The package does not print, read flags or start
// brokers; package bench starts and compares them.
//
// Each message carries its publisher, a sequence number and the time at which it was due. So waiting in the generator
// counts as latency, and is also reported separately. Percentiles come from merged histograms, never from averages.
//
// Package client opens every connection. On Linux, one event loop per processor then takes over the connections that
// carry messages without TLS or WebSocket.
//
// Start with Plan in plan.go, which keys.go reads from flags and scenario.go from YAML. Run in run.go runs a plan:
// flow.go sets up loads with messages, measure.go watches them, worker.go and publisher.go send, and receive.go
// receives. loop.go is the event loop, and link.go a connection in it. away.go handles offline sessions, and ops.go
// connecting and subscribing. timetable.go (when a message is due), sequence.go (lost, duplicated, out of order),
// flights.go (not yet acknowledged) and stamp.go (the payload) are pure. record.go holds the histograms and result.go
// the results, which report.go, output.go and compare.go format.
package load
