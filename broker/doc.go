// Package broker is an MQTT broker for versions 3.1, 3.1.1 and 5.0. A program creates one with New, runs it with Serve,
// and can publish and subscribe directly with Broker.Publish and Broker.Subscribe. Options configure it. An
// Authenticator decides who may connect, and an Authorizer who may publish and subscribe to which topics.
//
// Unless Options.DataDir is set, everything is in memory, and acknowledged messages are lost when the program ends.
//
// # Reading the source
//
// conn.go handles the packets of a connection, and wake.go everything else that happens to it. connect.go follows a
// CONNECT, and publish.go a PUBLISH with its acknowledgement. deliver.go sends messages to subscribers, subscribe.go
// handles subscriptions, and registry.go decides which connection owns a session. The files inspect_*.go only answer
// questions about the broker.
//
// The package connects others that know nothing about each other: packet for the wire format, internal/core/session for
// the state of a client, internal/core/route for the subscribers of a topic, internal/core/store for everything that
// survives, and internal/core/transport for connections.
package broker
