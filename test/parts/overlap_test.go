package parts_test

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/inprocess"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// A client has 64 overlapping subscriptions. It gets 16 copies, which together have every identifier once.
func TestCopiesForOneSessionAreLimited(t *testing.T) {
	for name, open := range map[string]func(*testing.T) (*broker.Broker, string){
		"disk": func(t *testing.T) (*broker.Broker, string) {
			return inprocess.Start(t, broker.Options{DataDir: t.TempDir()}, broker.Listener{URL: "tcp://127.0.0.1:0"})
		},
		"cluster": func(t *testing.T) (*broker.Broker, string) {
			b := inprocess.Cluster(t, broker.Options{})[0].Broker
			return b, b.Addresses()[0]
		},
	} {
		t.Run(name, func(t *testing.T) {
			b, url := open(t)
			checkCopies(t, b, url)
		})
	}
}

func checkCopies(t *testing.T, b *broker.Broker, url string) {
	c, err := net.Dial("tcp", strings.TrimPrefix(url, "tcp://"))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	var buffer []byte
	exchange := func(request packet.Packet) packet.Packet {
		if request != nil {
			_, _ = c.Write(request.Append(nil, packet.V5)) // the read fails too
		}
		for {
			if p, n, _ := packet.Parse(buffer, packet.MaxSize, packet.V5); n > 0 {
				buffer = buffer[n:]
				return p
			}
			more := make([]byte, 4096)
			_ = c.SetReadDeadline(time.Now().Add(wait.Patience))
			n, err := c.Read(more)
			if err != nil {
				t.Fatal(err)
			}
			buffer = append(buffer, more[:n]...)
		}
	}
	exchange(&packet.Connect{ClientID: "flows", SessionExpiry: 100, ReceiveMax: 100})
	for i := range 64 {
		filter := strings.NewReplacer("0", "a/", "1", "+/").Replace(fmt.Sprintf("%06b", i)) + "a"
		exchange(&packet.Subscribe{ID: 1, SubID: uint32(i + 1), Filters: []packet.Subscription{{Filter: filter, Options: 1}}})
	}
	for _, qos := range []packet.QoS{0, 1} {
		if err := b.Publish(t.Context(), broker.Message{Topic: "a/a/a/a/a/a/a", QoS: qos}); err != nil {
			t.Fatal(err)
		}
		var ids []uint32
		for range 16 {
			ids = append(ids, exchange(nil).(*packet.Publish).SubIDs(nil)...)
		}
		if len(ids) != 64 || len(slices.Compact(ids)) != 64 {
			t.Errorf("QoS %d: 16 copies have the identifiers %v, want 1 to 64", qos, ids)
		}
	}
}
