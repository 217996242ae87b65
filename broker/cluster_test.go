package broker_test

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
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
)

// smallNode returns a node with little memory and a slow log.
func smallNode(t *testing.T) inprocess.Node { return smallNodeUsing(t, new(atomic.Int64)) }

func smallNodeUsing(t *testing.T, memory *atomic.Int64) inprocess.Node {
	o := broker.Options{MaxMemory: smallBudget}
	broker.SetMemoryInUse(&o, memory.Load)
	n := inprocess.PipedCluster(t, o)[0]
	n.Network.Lag(logLag)
	return n
}

// upload connects a gateway that publishes count messages with QoS 1, without waiting for acknowledgements. It returns
// the bytes that the broker should answer.
func upload(t *testing.T, n inprocess.Node, count uint16) (c net.Conn, answers []byte) {
	t.Helper()
	c, err := n.Pipes.Dial(t.Context(), "", "")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	burst := (&packet.Connect{Version: packet.V311, ClientID: "gateway"}).Append(nil, packet.V311)
	answers = []byte{0x20, 2, 0, 0}
	for id := uint16(1); id <= count; id++ {
		body := binary.BigEndian.AppendUint16([]byte("\x00\x01t"), id)
		body = append(body, make([]byte, 30_000)...)
		burst = binary.AppendUvarint(append(burst, 0x32), uint64(len(body)))
		burst = append(burst, body...)
		answers = binary.BigEndian.AppendUint16(append(answers, 0x40, 2), id)
	}
	go c.Write(burst)
	return c, answers
}

func TestBurstWaitsForTheLogOfASmallNode(t *testing.T) {
	inprocess.Bubble(t, func(t *testing.T) {
		c, want := upload(t, smallNode(t), 1100) // more than the limit of the backlog
		got := make([]byte, len(want))
		if read, err := io.ReadFull(c, got); err != nil || !bytes.Equal(got, want) {
			t.Errorf("got %d bytes of acknowledgements, want %d in order: %v", read, len(want), err)
		}
	})
}

func TestTakeoverReadsTheRestOfABurstThatWaitsForTheLog(t *testing.T) {
	inprocess.Bubble(t, func(t *testing.T) {
		const count = 600
		n := smallNode(t)
		var delivered atomic.Int64
		if _, err := n.Subscribe("t", broker.SubscribeOptions{}, func(*broker.Message) { delivered.Add(1) }); err != nil {
			t.Fatal(err)
		}
		old, _ := upload(t, n, count)
		if _, err := io.ReadFull(old, make([]byte, 8)); err != nil { // the CONNACK and a PUBACK
			t.Fatal(err)
		}
		go io.Copy(io.Discard, old)
		fresh, _ := upload(t, n, 0)
		go io.Copy(io.Discard, fresh)
		time.Sleep(time.Minute) // on the clock of the bubble
		if delivered.Load() != count {
			t.Errorf("%d of %d messages have arrived", delivered.Load(), count)
		}
	})
}

// A publisher that expects no answer may close its connection at any time, and then loses what the node has not read.
func TestSmallNodeReadsAQoS0BurstAtOnce(t *testing.T) {
	inprocess.Bubble(t, func(t *testing.T) {
		c, connack := upload(t, smallNode(t), 0)
		if _, err := io.ReadFull(c, connack); err != nil {
			t.Fatal(err)
		}
		body := append([]byte("\x00\x01t"), make([]byte, 30_000)...)
		retained := append(binary.AppendUvarint([]byte{0x31}, uint64(len(body))), body...)
		began := time.Now()
		if _, err := c.Write(bytes.Repeat(retained, 600)); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); took >= logLag { // on the clock of the bubble
			t.Errorf("the node took %v to read the burst, so it waited for the log", took)
		}
	})
}

func TestBacklogDoesNotMakeANodeBusy(t *testing.T) {
	inprocess.Bubble(t, func(t *testing.T) {
		var memory atomic.Int64
		n := smallNodeUsing(t, &memory)
		c, _ := upload(t, n, 1100)
		go io.Copy(io.Discard, c)
		time.Sleep(time.Second) // on the clock of the bubble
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
