// Package fault is a TCP proxy that injects network faults for tests, according to a Plan. It cuts a connection after
// any byte, delays or splits writes, duplicates a packet, changes a byte, stalls one direction, or refuses connections.
//
// A Plan is a function of the connection's number, the direction and the byte offset, so a failed run can be repeated
// from its seed. Of MQTT the proxy knows only the length of packets. Other protocols, such as TLS, pass too, but their
// packets cannot be duplicated.
//
// Start with Plan in plan.go, then Listen in proxy.go; flow.go is what happens to the bytes of one direction.
package fault
