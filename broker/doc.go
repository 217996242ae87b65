// Package broker is an MQTT broker for versions 3.1, 3.1.1 and 5.0 that runs inside a Go program.
//
//	b, err := broker.New(broker.Options{
//		Listeners: []broker.Listener{{URL: "tcp://127.0.0.1:1883"}},
//		DataDir:   "mqtt-data",
//	})
//	if err != nil {
//		return err
//	}
//	return b.Serve(ctx)
//
// Each field of [Options] has a default. Without a DataDir everything is kept in memory, and acknowledged messages are
// lost when the program exits. [Broker.Reload] changes options while the broker runs.
//
// # Publish and subscribe
//
// [Broker.Publish] and [Broker.Subscribe] work without a connection, and the ACL does not apply to them.
// Options.OnPublish changes or refuses messages from clients. Package forward passes messages on to another system,
// from a queue that survives a restart.
//
// # Listeners
//
// A [Listener] uses TCP, TLS, WebSocket or a Unix socket. [Broker.Serve] opens Options.Listeners, and [Broker.Listen]
// opens more. To share a port with an HTTP server, have that server proxy one path to a WebSocket listener, as in the
// Listener example.
//
// # Authentication and authorization
//
// By default every client may connect, publish and subscribe. An [Authenticator] decides who may connect, and an
// [Authorizer] decides who may use which topics; see their examples. After changing their rules, call
// [Broker.RevalidateClients] and [Broker.Reauthorize] to apply them to connected clients. A [Quota] limits rates and
// sizes.
//
// # Events and statistics
//
// [Events] has a callback for each change in a client's state and for each lost message. [Broker.Observe] reports every
// message, and [Broker.Tap] reports every packet. [Broker.Stats] returns the counters, [Broker.Sessions] lists the
// clients, and [Broker.Healthy] and [Broker.Ready] answer health checks. [Broker.RecentFailures] and
// [Broker.RecentLosses] explain why a client or a message is missing.
//
// # Callbacks must not block
//
// The broker calls the Authenticator, the Authorizer, OnPublish and event callbacks concurrently from its event loops.
// They must return immediately and must not call the broker. An Authenticator or Authorizer that has to query a
// database responds later, from another goroutine. Only the [Broker.Subscribe] callback runs in its own goroutine.
package broker
