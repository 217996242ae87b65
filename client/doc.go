// Package client is an MQTT client library for MQTT 5.0, 3.1.1 and 3.1. A client reconnects automatically,
// publishes and subscribes at every quality of service, and supports request/response.
//
//	c, err := client.Dial(ctx, "mqtt://localhost:1883", client.Options{})
//	if err != nil { ... }
//	defer c.Disconnect(ctx) // after Close alone, the server would publish the will
//	_, err = c.Subscribe(ctx, func(m *client.Received) { fmt.Println(m.Topic, string(m.Payload)) },
//		client.Filter("sensors/#", 1))
//	_, err = c.Publish(ctx, &client.Message{Topic: "sensors/7", Payload: []byte("21.5"), QoS: 1})
//
// Each client runs one goroutine that connects and reads, and one that writes. A third goroutine runs while messages
// are waiting for handlers.
//
// To read the source, start with Options in options.go and Client in client.go. run.go manages connections, write.go
// sends and read.go receives. dispatch.go calls the handlers, and backlog.go limits their backlog. request.go sends
// requests, and response.go subscribes for them. File, in file.go, is a Store that keeps a session on disk.
package client
