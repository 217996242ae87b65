// Package qos implements the QoS 1 and QoS 2 handshakes for the broker and the client. The Sender assigns packet
// identifiers, keeps unacknowledged messages in the order of sending, and obeys the peer's Receive Maximum. The
// Receiver recognises QoS 2 duplicates, and enforces its own Receive Maximum.
//
// The package has no clock, lock, goroutine or I/O. Callers protect a Sender with their own lock. A Receiver belongs to
// the goroutine that reads the connection. Start with Sender.Send and Sender.Next in sender.go.
package qos
