// Package transport moves bytes between sockets and a [Handler]. It manages listeners, connections, output queues and
// deadlines, including WebSocket, TLS and PROXY headers. It knows nothing about MQTT.
//
// Each connection has one owner at a time: the goroutine that may call the Handler for it. There are two drivers, which
// differ in who that is. The reactor (Linux) runs a few loops, each with its own epoll instance, so that no thread or
// goroutine waits for a single connection. The goroutine driver (all systems) uses one goroutine per connection.
// Everything else is shared.
//
// A turn is the work that an owner does between two waits: it reads, calls the Handler, does what other goroutines have
// requested, and then writes each connection that has new output once. [Turn] holds the state of a turn. Any goroutine
// with a Turn may append output to any connection.
//
// Start with handler.go (the interface), then conn.go (the methods of a connection), input.go and output.go (the two
// directions), end.go (how a connection ends), loop.go (turns and mailboxes), reactor_linux.go and goroutine.go (the
// drivers), server.go and listen.go. DESIGN.md explains the reasons.
package transport
