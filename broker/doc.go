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
// Each field of [Options] has a default. Without a DataDir everything is in memory, and acknowledged messages are lost
// when the program ends. [Broker.Reload] changes options while the broker runs.
//
// # Publish and subscribe
//
// [Broker.Publish] and [Broker.Subscribe] work without a connection, and the access rules do not apply to them.
// Options.OnPublish changes or refuses the messages of clients. Package forward passes messages on to another system,
// from a queue that survives a restart.
//
// # Listeners
//
// A [Listener] speaks TCP, TLS, WebSocket or a Unix socket. [Broker.Serve] opens Options.Listeners, and
// [Broker.Listen] opens more. To share a port with an HTTP server, let that server pass one path on to a WebSocket
// listener, as the example of Listener does.
//
// # Who may do what
//
// By default every client may connect, publish and subscribe. An [Authenticator] decides who may connect, and an
// [Authorizer] who may use which topics; both have an example. After their rules have changed, call
// [Broker.RevalidateClients] and [Broker.Reauthorize] to apply them to connected clients. A [Quota] limits rates and
// sizes.
//
// # Events and figures
//
// [Events] has a function for each change of a client, and for each lost message. [Broker.Observe] follows every
// message, and [Broker.Tap] every packet. [Broker.Stats] returns the counters, [Broker.Sessions] lists the clients, and
// [Broker.Healthy] and [Broker.Ready] answer health checks. [Broker.RecentFailures] and [Broker.RecentLosses] say why a
// client or a message is missing.
//
// # Functions must not block
//
// The broker calls an Authenticator, an Authorizer, OnPublish and the readers of events from its event loops, several
// at a time. They must return immediately, and must not call the broker. An Authenticator or an Authorizer that has to
// ask a database answers later, from another goroutine. Only the function of [Broker.Subscribe] has a goroutine of its
// own.
package broker
