package replicated

import (
	"fmt"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

func TestAFailedLinkLosesNoMessageUnnoticed(t *testing.T) {
	withNodes(t, func(t *testing.T, a, b, _ *testNode) {
		f := a.NewForwarder()
		send := func(when, want string) {
			t.Helper()
			m := packet.Message{Topic: "t"}
			_, direct := f.Forward(publishOf(m), "")
			if !direct {
				a.must(a.wait(a.begin(m, store.Inbound{})))
			}
			time.Sleep(6 * time.Second)
			if got := fmt.Sprintf("direct %v, arrived %d, lost %d", direct, len(b.arrived), b.Status().Lost); got != want {
				t.Errorf("%s: %s; want %s", when, got, want)
			}
		}
		for range 2 { // the second time, the receiver has restarted
			b.subscriber("s")
			a.link.Sever("b", true)
			send("before the nodes notice", "direct true, arrived 0, lost 1")
			send("after that", "direct false, arrived 1, lost 1")
			a.link.Sever("b", false)
			time.Sleep(time.Second)
			send("after the repair", "direct true, arrived 2, lost 1")
			b.crash()
			time.Sleep(2 * time.Second)
			if _, direct := f.Forward(publishOf(packet.Message{Topic: "t"}), ""); !direct {
				t.Error("messages take the log because a node is down")
			}
			b.arrived = make(chan string, 100)
			b.must(b.start())
		}
	})
}
