package broker_test

import (
	"encoding/binary"
	"io"
	"strconv"
	"sync/atomic"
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

const (
	logLag      = 100 * time.Millisecond
	smallBudget = 48 << 20
	uploadCount = 600
)

// smallNode returns a node with a small budget and a slow log. memory holds the bytes that count as in use.
func smallNode(t *testing.T, memory *atomic.Int64) inprocess.Node {
	o := broker.Options{MaxMemory: smallBudget}
	broker.SetMemoryInUse(&o, memory.Load)
	n := inprocess.PipedCluster(t, o)[0]
	n.Network.Lag(logLag)
	return n
}

// upload connects a gateway, and publishes 18 MB with QoS 1, which the backlog of a small node can hold.
// It does not wait for acknowledgements, and returns how long the node took to read the messages.
func upload(t *testing.T, n inprocess.Node) time.Duration {
	t.Helper()
	c, err := n.Pipes.Dial(t.Context(), "", "")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	connect := packet.Connect{Version: packet.V311, ClientID: "gateway"}
	if _, err := c.Write(connect.Append(nil, packet.V311)); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadFull(c, make([]byte, 4)); err != nil { // the CONNACK
		t.Fatal(err)
	}
	go io.Copy(io.Discard, c)
	var burst []byte
	for id := uint16(1); id <= uploadCount; id++ {
		body := binary.BigEndian.AppendUint16([]byte("\x00\x01t"), id)
		body = append(body, make([]byte, 30_000)...)
		burst = binary.AppendUvarint(append(burst, 0x32), uint64(len(body)))
		burst = append(burst, body...)
	}
	began := time.Now()
	if _, err := c.Write(burst); err != nil {
		t.Fatal(err)
	}
	return time.Since(began)
}

// A publisher may close its connection at any time. A TCP reset then discards what the node has not read.
func TestSmallNodeReadsABurstWithoutWaitingForTheLog(t *testing.T) {
	inprocess.Bubble(t, func(t *testing.T) {
		n := smallNode(t, new(atomic.Int64))
		var delivered atomic.Int64
		if _, err := n.Subscribe("t", broker.SubscribeOptions{}, func(*broker.Message) { delivered.Add(1) }); err != nil {
			t.Fatal(err)
		}
		if took := upload(t, n); took >= logLag { // on the clock of the bubble
			t.Errorf("the node took %v to read the burst", took)
		}
		time.Sleep(time.Minute)
		if delivered.Load() != uploadCount {
			t.Errorf("%d of %d messages have arrived", delivered.Load(), uploadCount)
		}
	})
}

func TestBacklogDoesNotMakeANodeBusy(t *testing.T) {
	inprocess.Bubble(t, func(t *testing.T) {
		var memory atomic.Int64
		n := smallNode(t, &memory)
		upload(t, n)
		memory.Store(smallBudget / 100 * 77)
		time.Sleep(time.Second)
		if got := n.Stats().Load; got != broker.Normal {
			t.Errorf("during the upload, the load is %v, want %v", got, broker.Normal)
		}
		time.Sleep(time.Minute)
		if got := n.Stats().Load; got != broker.Busy {
			t.Errorf("with the same memory in use after the upload, the load is %v, want %v", got, broker.Busy)
		}
	})
}
