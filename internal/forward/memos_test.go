package forward

import (
	"testing"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/test/inprocess"
	"github.com/myelin-mqtt/myelin/test/wait"
)

func TestAllNodesHaveTheMemos(t *testing.T) {
	inprocess.Bubble(t, func(t *testing.T) {
		var queues []*Queue
		for _, n := range inprocess.PipedCluster(t, broker.Options{}) {
			queues = append(queues, &Queue{Broker: n.Broker, id: SessionOf("s", "")})
		}
		for i, q := range queues {
			must(t, q.AddMemo(t.Context(), "a/b", []byte("value")))
			next := queues[(i+1)%len(queues)]
			wait.Until(t, "the memo", func() bool { return len(next.Memos("a/+")) == 1 })
			all := next.Memos("#")
			if all[0].Key != "a/b" || string(all[0].Value()) != "value" {
				t.Errorf("got memo %q with %q, want a/b with 'value'", all[0].Key, all[0].Value())
			}
			must(t, next.RemoveMemos(t.Context(), all))
			wait.Until(t, "the removal", func() bool { return len(q.Memos("#")) == 0 })
		}
	})
}
