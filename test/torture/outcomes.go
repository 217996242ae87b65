package main

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/roster"
)

// A rule tracks the messages of one more publisher, the commander. The auditor subscribes to their outcomes. In the end
// each reader must have exactly one true outcome for each command, and the broker must list the same outcomes.

const (
	commandTopics = "torture/m/commander/#"
	commandRate   = 30 // messages a second
)

// rejection returns the reason code with which a client answers a command.
func rejection(v packet.Version, delivered packet.QoS, seq uint64) packet.Reason {
	if v == packet.V5 && delivered == packet.AtLeastOnce && seq%5 == 0 {
		return packet.ImplementationSpecificError
	}
	return packet.Success
}

// correlationOf names a command in its outcomes.
func correlationOf(stream int, seq uint64) string { return fmt.Sprint(stream, " ", seq) }

// outcome has the fields of an outcome that the account compares.
type outcome struct {
	ID, Topic, Published, Correlation, Client string
	State, Reason, Time                       string
	Code                                      packet.Reason
	Uncertain                                 bool
}

// outcomes is the part of the ledger that accounts for commands.
type outcomes struct {
	streams    []int
	recipients map[string]recipient // by client ID
	readers    int                  // of the recipients
	heard      map[[2]string]outcome
	repeats    int
	ids        map[string][]string     // by correlation; a QoS 1 command that was sent again may have several
	settled    map[string]map[int]bool // by ID, the readers that have an outcome
}

type recipient struct {
	reader int
	v      packet.Version
}

func newOutcomes() outcomes {
	return outcomes{
		recipients: map[string]recipient{}, heard: map[[2]string]outcome{}, ids: map[string][]string{}, settled: map[string]map[int]bool{},
	}
}

// hear records a published outcome.
func (g *ledger) hear(payload []byte) {
	var o outcome
	var id int
	var seq uint64
	err := json.Unmarshal(payload, &o)
	if err == nil {
		_, err = fmt.Sscan(o.Correlation, &id, &seq)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.receipt++
	x := &g.outcomes
	first, isRepeat := x.heard[[2]string{o.ID, o.Client}]
	switch {
	case err != nil || !slices.Contains(x.streams, id) || seq > g.streams[id].sent || o.Topic != g.streams[id].topic:
		g.fault(untrue, "no command has the outcome %s", payload)
	case isRepeat && first != o:
		g.fault(untrue, "%+v is repeated as %+v", first, o)
	case isRepeat:
		x.repeats++
	default:
		x.heard[[2]string{o.ID, o.Client}] = o
		g.judge(o, id, seq)
	}
}

// judge compares a new outcome with what its recipient has done. The caller holds the lock.
func (g *ledger) judge(o outcome, id int, seq uint64) {
	x := &g.outcomes
	if x.settled[o.ID] == nil {
		x.settled[o.ID] = map[int]bool{}
		x.ids[o.Correlation] = append(x.ids[o.Correlation], o.ID)
		if len(x.ids[o.Correlation]) > 1 && g.streams[id].qos == packet.ExactlyOnce {
			g.fault(untrue, "message %d of %s has the IDs %v", seq, o.Topic, x.ids[o.Correlation])
		}
	}
	to, isReader := x.recipients[o.Client]
	if !isReader { // it has got a retained command
		return
	}
	code := rejection(to.v, g.deliveredAt(to.reader, id), seq)
	state := "acknowledged"
	if code.Failed() {
		state = "rejected"
	}
	switch name := g.readers[to.reader].name; {
	case x.settled[o.ID][to.reader]:
		g.fault(untrue, "%s has a second outcome: %+v", name, o)
	case o.State != state || o.Code != code:
		g.fault(untrue, "%s has %s the message of %+v", name, state, o)
	case !g.pairs[[2]int{to.reader, id}].got.has(seq):
		g.fault(untrue, "%s has not got the message of %+v", name, o)
	}
	x.settled[o.ID][to.reader] = true
}

// unsettled describes the acknowledged commands that lack an outcome for some reader. The caller holds the lock.
func (g *ledger) unsettled() (all []string) {
	x := &g.outcomes
	isOpen := func(id string) bool { return len(x.settled[id]) < x.readers }
	for _, id := range x.streams {
		s := &g.streams[id]
		for _, seq := range s.acked.without(nil) {
			if ids := x.ids[correlationOf(id, seq)]; len(ids) == 0 || slices.ContainsFunc(ids, isOpen) {
				all = append(all, fmt.Sprintf("message %d of %s, sent in round %d, with the IDs %v", seq, s.topic, s.roundOf(seq), ids))
			}
		}
	}
	return all
}

// compareListed checks that the broker lists exactly the outcomes that it has published for the readers.
func (g *ledger) compareListed(listed []outcome) {
	g.mu.Lock()
	defer g.mu.Unlock()
	left := maps.Clone(g.outcomes.heard)
	for _, o := range listed {
		key := [2]string{o.ID, o.Client}
		heard, wasHeard := left[key]
		if _, isReader := g.outcomes.recipients[o.Client]; heard != o && (isReader || wasHeard) {
			g.fault(untrue, "the broker lists %+v, but has published %+v", o, heard)
		}
		delete(left, key)
	}
	for _, o := range left {
		g.fault(untrue, "the broker does not list %+v", o)
	}
}

// listOutcomes asks the broker for all outcomes.
func listOutcomes(ctx context.Context, broker roster.Node) (all []outcome, err error) {
	for values := (map[string]any{"limit": 1000}); ; {
		var page struct {
			Items []outcome
			Next  string
		}
		err := broker.Call(ctx, "outcomes", values, &page)
		all = append(all, page.Items...)
		if err != nil || page.Next == "" {
			return all, err
		}
		values["cursor"] = page.Next
	}
}
