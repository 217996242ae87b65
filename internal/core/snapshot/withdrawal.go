package snapshot

import (
	"slices"

	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// Selection chooses among the messages that wait for a client. The zero value chooses all of them.
type Selection struct {
	Filter    string   // a topic filter; empty: any topic
	Positions []uint64 // see Waiting; empty: any position
	Through   uint64   // the highest position; 0: no limit
	DryRun    bool     // the messages stay in the queue
	Unretain  bool     // also delete the retained copies of the selected messages
}

// HasPosition reports whether the selection allows a position, which is 0 for a message that has none.
func (s *Selection) HasPosition(position uint64) bool {
	if s.Through != 0 && (position == 0 || position > s.Through) {
		return false
	}
	return len(s.Positions) == 0 || slices.Contains(s.Positions, position)
}

// HasTopic reports whether the selection allows a topic.
func (s *Selection) HasTopic(name string) bool { return s.Filter == "" || topic.Match(s.Filter, name) }

// MaxListed is how many messages a list of a Withdrawal holds at most.
const MaxListed = 100

// Withdrawal says what has become of the messages of a Selection.
type Withdrawal struct {
	Count     int
	Bytes     int64 // of the topics and payloads
	Uncertain int   // how many of them the client may have got just before a crash
	Messages  []Waiting
	// Through is the highest position among them. As Selection.Through, it leaves out all later messages.
	Through uint64

	// Underway counts the selected messages that stay because they were already on their way to the client.
	Underway         int
	UnderwayMessages []Waiting

	// Retained has the topics on which a selected message is retained, or was until Selection.Unretain deleted it.
	Retained []string
}

// Reach counts the clients that get a published message.
type Reach struct {
	Sent   int        // connected clients
	Queued int        // offline clients
	ID     outcome.ID // zero unless the message is tracked
}

// Origin says for whom the program publishes a message.
type Origin struct {
	Client string // see ownclient.APIPrefix
	User   string // empty unless the caller has the rights of a user
	Track  bool   // the message is tracked even without a rule
}

// Use is a use of a topic by a caller of the API who has the rights of a user.
type Use struct {
	Client, User, Address string
	Topic                 string
	Read                  bool // otherwise it publishes
	QoS                   packet.QoS
	Retain                bool
}
