package broker_test

import (
	"bytes"
	"encoding/binary"
	"io"
	"strconv"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/inprocess"
	"github.com/myelin-mqtt/myelin/test/wait"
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
		case <-time.After(wait.Patience):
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
			nodes := inprocess.Cluster(t, broker.Options{Queue: broker.QueueOptions{MaxMessages: 100, MinRate: 50}})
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
		t.Fatalf("got %v, want %q", topic, birth)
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

// The burst is larger than the backlog that a node with this budget may have.
func TestBurstWaitsForTheLogOfASmallNode(t *testing.T) {
	inprocess.Bubble(t, func(t *testing.T) {
		const count = 1500
		o := broker.Options{MaxMemory: 64 << 20}
		broker.IgnoreProcessMemory(&o)
		n := inprocess.PipedCluster(t, o)[0]
		c, err := n.Pipes.Dial(t.Context(), "", "")
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		n.Network.Lag(10 * time.Millisecond)
		burst := (&packet.Connect{Version: packet.V311, ClientID: "gateway"}).Append(nil, packet.V311)
		want := []byte{0x20, 2, 0, 0}
		for id := uint16(1); id <= count; id++ {
			body := binary.BigEndian.AppendUint16([]byte("\x00\x01t"), id)
			body = append(body, make([]byte, 30_000)...)
			burst = binary.AppendUvarint(append(burst, 0x32), uint64(len(body)))
			burst = append(burst, body...)
			want = binary.BigEndian.AppendUint16(append(want, 0x40, 2), id)
		}
		go c.Write(burst)
		got := make([]byte, len(want))
		if read, err := io.ReadFull(c, got); err != nil || !bytes.Equal(got, want) {
			t.Errorf("got %d bytes of acknowledgements, want %d in order: %v", read, len(want), err)
		}
	})
}
