// Package session holds the state that the broker keeps for one client, in two halves.
//
// In is the receiving half: inbound PUBLISH and PUBREL packets, topic aliases, and the order of acknowledgements. Only
// the loop that owns the connection uses it. Out is the sending half: the window of unacknowledged messages and the
// bounded queue. Any loop may use it, under a lock of the broker, and it outlives the connection. Subscriptions holds
// the topic filters of a session, and Deadlines orders sessions by their next deadline.
//
// The package has no clock, lock, goroutine or I/O. Each method takes a packet's values and returns what the broker has
// to do. Start with In.Register and Out.Deliver.
package session
