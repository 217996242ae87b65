package broker_test

import (
	"io"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/inprocess"
)

func dialNode(t *testing.T, n inprocess.Node, o client.Options) *client.Client {
	t.Helper()
	o.NoReconnect = true
	c, err := client.Dial(t.Context(), n.URL, o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// receive subscribes, and returns a function that waits for the next message. The client acknowledges a message only
// when the function has taken it.
func receive(t *testing.T, c *client.Client, filter string) (next func() (topic, payload string)) {
	t.Helper()
	got := make(chan [2]string)
	handler := func(m *client.Received) {
		select {
		case got <- [2]string{m.Topic, string(m.Payload)}:
		case <-t.Context().Done():
		}
	}
	if _, err := c.Subscribe(t.Context(), handler, client.Subscription{Filter: filter, QoS: 1}); err != nil {
		t.Fatal(err)
	}
	return func() (string, string) {
		t.Helper()
		select {
		case m := <-got:
			return m[0], m[1]
		case <-time.After(30 * time.Second):
			t.Fatal("no message for ", filter)
			return "", ""
		}
	}
}

func TestBurstWaitsForSubscriberOnOtherNode(t *testing.T) {
	for _, filter := range []string{"a", "$share/g/a"} {
		t.Run(filter, func(t *testing.T) {
			t.Parallel()
			const each = 150
			nodes := inprocess.Cluster(t, broker.Options{Queue: broker.QueueOptions{MaxMessages: 100}})
			next := receive(t, dialNode(t, nodes[2], client.Options{ClientID: "sub", ReceiveMaximum: 2}), filter)
			for i, n := range nodes[:2] {
				publisher := dialNode(t, n, client.Options{})
				for j := range each {
					m := &client.Message{Topic: "a", Payload: []byte(strconv.Itoa(i*each + j)), QoS: 1}
					if err := publisher.PublishAsync(t.Context(), m, nil); err != nil {
						t.Fatal(err)
					}
				}
			}
			seen := map[string]bool{}
			for len(seen) < 2*each {
				_, payload := next()
				seen[payload] = true
				for _, n := range nodes {
					if lost := n.Stats().Dropped["queue full"]; lost > 0 {
						t.Fatalf("%d messages are lost", lost)
					}
				}
			}
		})
	}
}

// The subscriber gets QoS 0, so the messages wait for its socket, which only its own node sees.
func TestBurstWaitsForSocketOnOtherNode(t *testing.T) {
	for _, filter := range []string{"a", "$share/g/a"} {
		t.Run(filter, func(t *testing.T) { testBurstWaitsForSocket(t, filter) })
	}
}

func testBurstWaitsForSocket(t *testing.T, filter string) {
	t.Parallel()
	const n, size = 1000, 32 << 10
	nodes := inprocess.Cluster(t, broker.Options{})
	socket, err := net.Dial("tcp", strings.TrimPrefix(nodes[2].URL, "tcp://"))
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	hello := (&packet.Connect{Version: packet.V311, ClientID: "sub", CleanStart: true}).Append(nil, packet.V311)
	hello = (&packet.Subscribe{ID: 1, Filters: []packet.Subscription{{Filter: filter}}}).Append(hello, packet.V311)
	if _, err := socket.Write(hello); err != nil {
		t.Fatal(err)
	}
	const connackAndSuback = 4 + 5
	if _, err := io.CopyN(io.Discard, socket, connackAndSuback); err != nil {
		t.Fatal(err)
	}
	arrived := make(chan struct{}, n)
	watch, err := nodes[2].Subscribe("a", broker.SubscribeOptions{}, func(*broker.Message) { arrived <- struct{}{} })
	if err != nil {
		t.Fatal(err)
	}
	defer watch.Close()
	done := make(chan error, 1)
	go func() {
		var err error
		for i := 0; i < n && err == nil; i++ {
			err = nodes[0].Publish(t.Context(), broker.Message{Topic: "a", Payload: make([]byte, size), QoS: 1})
			select { // a node that gets no processor cannot tell of its sockets
			case <-arrived:
			case <-t.Context().Done():
			}
		}
		done <- err
	}()
	for nodes[0].WaitingPublishers() == 0 {
		if lost := nodes[2].Stats().Dropped["slow consumer"]; lost > 0 {
			t.Fatalf("%d messages are lost, and the publisher does not wait", lost)
		}
		time.Sleep(time.Millisecond)
	}
	socket.SetReadDeadline(time.Now().Add(time.Minute))
	if _, err := io.CopyN(io.Discard, socket, n*size); err != nil {
		t.Fatalf("%v; dropped: %v", err, nodes[2].Stats().Dropped)
	}
	if err := <-done; err != nil {
		t.Fatal(err)
	}
}

func TestSparkplugInCluster(t *testing.T) {
	t.Parallel()
	const birth, death = "spBv1.0/g/NBIRTH/n", "spBv1.0/g/NDEATH/n"
	nodes := inprocess.Cluster(t, broker.Options{Sparkplug: true})
	next := receive(t, dialNode(t, nodes[1], client.Options{}), "spBv1.0/#")
	edge := dialNode(t, nodes[0], client.Options{Will: &packet.Will{Message: packet.Message{Topic: death, Payload: []byte{8, 1}, QoS: 1}}})
	if _, err := edge.Publish(t.Context(), &client.Message{Topic: birth, Payload: []byte("born")}); err != nil {
		t.Fatal(err)
	}
	if topic, _ := next(); topic != birth {
		t.Fatal(topic)
	}
	edge.Close()
	if topic, payload := next(); topic != death || len(payload) != 7 { // the key, and six bytes of milliseconds
		t.Errorf("got %s with %q", topic, payload)
	}
	topic, payload := receive(t, dialNode(t, nodes[2], client.Options{}), "$sparkplug/#")()
	if topic != "$sparkplug/certificates/"+birth || payload != "born" {
		t.Errorf("got %s with %q", topic, payload)
	}
}
