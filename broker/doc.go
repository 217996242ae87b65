// Package broker is an MQTT broker for versions 3.1, 3.1.1 and 5.0. A program creates one with New, runs it with Serve,
// and can publish and subscribe directly with Broker.Publish and Broker.Subscribe. Options configure it. An
// Authenticator decides who may connect, and an Authorizer who may publish and subscribe to which topics.
//
// Unless Options.DataDir is set, everything is in memory, and acknowledged messages are lost when the program ends.
//
// # Reading the source
//
// The package has three jobs. broker.go creates and ends the Broker, and recover.go opens its store.
//
// The protocol:
//
//   - conn.go handles the packets of a connection, and wake.go everything else that happens to it.
//   - connect.go checks and authenticates a CONNECT, and connect_session.go opens the session. registry.go decides
//     which connection owns a session. refuse.go, disconnect.go, will.go and expire.go handle the ways to end.
//   - publish.go follows a PUBLISH to its acknowledgement, and distribute.go decides who gets the message.
//   - deliver.go sends a message to a subscriber, and pump.go sends those that were queued. held.go keeps new messages
//     waiting behind those that have to go first. acks.go handles the acknowledgements.
//   - subscribe.go handles subscriptions, and retained.go their retained messages. shared_subscriptions.go chooses the
//     member of a group, and handover.go passes messages on to another member.
//   - shape.go names what differs between a single broker and a node of a cluster. cluster.go is the node's half.
//
// Admission and limits:
//
//   - auth.go defines Authenticator and Authorizer. reauthorize.go and revalidate.go apply changed rules to connected
//     clients, and suspend.go keeps the subscriptions that they deny. read_filter.go applies the access rules to each
//     message.
//   - client_limits.go, quota.go, quota_expiry.go and reconnects.go limit one client.
//   - descriptors.go, large_packets.go, large_messages.go, memory_queues.go and load.go limit all clients together.
//
// Diagnostics, which the protocol calls and which decide nothing:
//
//   - report.go logs and counts what happens to connections and subscriptions, and calls Events. drops.go does that for
//     lost messages. counters.go counts the traffic.
//   - tap.go shows packets to a program, and observe.go messages. sys_topics.go publishes the broker's figures.
//   - The files inspect_*.go answer questions about the broker. They find sessions through directory.go, which also
//     disconnects and ends them on request.
//
// The package connects others that know nothing about each other: packet for the wire format, internal/core/session for
// the state of a client, internal/core/route for the subscribers of a topic, internal/core/store for everything that
// survives, and internal/core/transport for connections.
package broker
