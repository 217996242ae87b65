package recent

import (
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/cause"
	"github.com/myelin-mqtt/myelin/internal/core/event"
)

// Ending is a Failure with the facts that package judge needs. Nodes exchange it as JSON.
type Ending struct {
	Failure
	Cause cause.Cause

	// The remaining fields are zero for a refusal. For Awake and Rested, a connection ends with its last input, because
	// the broker may notice the actual end much later.
	Began    time.Time     `json:",omitzero"`  // zero if it is unknown
	Awake    time.Duration `json:",omitempty"` // how long the connection lasted
	Rested   time.Duration `json:",omitempty"` // from the previous connection's end to Began; 0 if unknown
	Messages uint32        `json:",omitempty"` // number of messages that the client published
}

// Endings are the failures that one or more brokers remember.
type Endings struct {
	All []Ending // the latest first
	// Failures up to these times may have been forgotten. Harmless failures are kept separately, so that health checks
	// do not evict real failures.
	Forgotten, HarmlessForgotten time.Time
}

// Merge adds the endings of another node.
func (e *Endings) Merge(other Endings) {
	e.All = append(e.All, other.All...)
	slices.SortStableFunc(e.All, func(a, b Ending) int { return b.At.Compare(a.At) })
	if other.Forgotten.After(e.Forgotten) {
		e.Forgotten = other.Forgotten
	}
	if other.HarmlessForgotten.After(e.HarmlessForgotten) {
		e.HarmlessForgotten = other.HarmlessForgotten
	}
}

// Endings returns the failed connections of a client. An empty clientID selects all clients.
func (m *Memory) Endings(clientID string) Endings {
	match := func(x Ending) bool { return clientID == "" || x.ClientID == clientID }
	all := Endings{All: m.failures.latest(match), Forgotten: m.failures.lastReplaced().At}
	if clientID == "" {
		all.Merge(Endings{All: m.harmless.latest(match), HarmlessForgotten: m.harmless.lastReplaced().At})
	}
	return all
}

// Failures returns the failures of a client, the latest first. An empty clientID selects all clients.
func (m *Memory) Failures(clientID string) (all []Failure) {
	for _, x := range m.Endings(clientID).All {
		all = append(all, x.Failure)
	}
	return all
}

// addFailure records the failed connection that e reports. Call it before adding e to the client's activities, which it
// searches for the end of the previous connection.
func (m *Memory) addFailure(e *event.Event) {
	x := Ending{Messages: e.Messages, Failure: Failure{
		At: m.wallNow(), ClientID: e.ClientID, Username: cut(e.Username), Address: e.Address,
		Refused: e.Kind != event.Disconnected, Code: e.Code, Text: cut(e.Text), Detail: cut(e.Detail),
	}}
	if e.Cause != nil {
		x.Cause = *e.Cause
	}
	x.Cause.Code = x.Code
	x.Cause.Text = x.Text
	x.Cause.Topic = cut(x.Cause.Topic)
	x.Cause.Rival.User = cut(x.Cause.Rival.User)
	if began, before := m.lastConnection(e.ClientID); began != 0 && !x.Refused {
		x.Began = m.o.Wall(began)
		x.Awake = time.Duration(m.o.Now()-began) - time.Duration(e.Silence)*time.Second
		if before != 0 {
			x.Rested = time.Duration(began - before)
		}
	}
	if x.Cause.Kind.Harmless() {
		m.harmless.put(x)
	} else {
		m.failures.put(x)
	}
}

// lastConnection returns two times for a client: when its latest connection began, and when it last sent data on the
// previous connection. A time is 0 if it is unknown.
func (m *Memory) lastConnection(clientID string) (began, before int64) {
	a := &m.activities
	a.mu.Lock()
	defer a.mu.Unlock()
	list := a.clients.find(cut(clientID))
	if list == nil {
		return 0, 0
	}
	for _, x := range slices.Backward(*list) {
		switch {
		case x.kind == ClientConnected && began == 0:
			began = x.at
		case x.kind == ClientDisconnected:
			return began, x.at - int64(x.keepAlive)*int64(time.Second)
		}
	}
	return began, 0
}
