package main

import (
	"encoding/json"
	"testing"

	"github.com/myelin-mqtt/myelin/packet"
)

func TestOutcomesAreJudged(t *testing.T) {
	right := outcome{ID: "1", Topic: "t", Correlation: correlationOf(0, 1), Client: "a", State: "acknowledged", Time: "now"}
	with := func(change func(*outcome)) outcome {
		o := right
		change(&o)
		return o
	}
	late := with(func(o *outcome) { o.Time = "later" })
	dropped := with(func(o *outcome) { o.State = "dropped" })
	member := with(func(o *outcome) { o.Client = "b" })
	second := with(func(o *outcome) { o.ID = "2" })
	for name, x := range map[string]struct {
		received      bool
		heard, listed []outcome
		faults        int
	}{
		"repeated":          {true, []outcome{right, right}, []outcome{right}, 0},
		"changed":           {true, []outcome{right, late}, []outcome{right}, 1},
		"not received":      {false, []outcome{right}, []outcome{right}, 1},
		"dropped":           {true, []outcome{dropped}, []outcome{dropped}, 1},
		"two in a group":    {true, []outcome{right, member}, []outcome{right, member}, 1},
		"two IDs for QoS 2": {true, []outcome{right, second}, []outcome{right, second}, 1},
		"missing":           {true, nil, nil, 1},
		"not listed":        {true, []outcome{right}, nil, 1},
		"listed otherwise":  {true, []outcome{right}, []outcome{late}, 1},
	} {
		g := newLedger()
		stream := g.addStream("t", packet.ExactlyOnce, false, nil)
		group := g.addReader("group", packet.ExactlyOnce, false)
		g.expect(group, stream)
		g.outcomes.streams = []int{stream}
		g.outcomes.readers = 1
		g.outcomes.recipients = map[string]recipient{"a": {group, packet.V5}, "b": {group, packet.V5}}
		g.ack(stream, g.send(stream))
		if x.received {
			g.receive(group, []byte("t"), appendBody(nil, stream, 1, 0))
		}
		for _, o := range x.heard {
			payload, _ := json.Marshal(o)
			g.hear(payload)
		}
		g.compareListed(x.listed)
		g.close()
		if g.counts[untrue] != x.faults {
			t.Errorf("%s: got the faults %q, want %d", name, g.told[untrue], x.faults)
		}
	}
}
