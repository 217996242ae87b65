package snapshot

import (
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

// AssignedPrefix begins the client identifiers that the broker chooses.
const AssignedPrefix = "auto-"

// Client outlines a session.
type Client struct {
	ID            string
	User, Address string // empty if they are not known
	Since         int64  // when its connection began or ended, in Unix seconds; 0: it has had none
	Waiting       int    // messages that are queued or in flight
	Messages      uint64 // that it has published on its connection; 0 in a cluster
	Connected     bool
}

// Visit is a connection.
type Visit struct {
	ClientID, User, Address string
	Began, Ended            time.Time // Ended is zero while it lasts
	Will                    string    // the topic; only while it lasts
	Reason                  string    // why it has ended, as in a presence message
	Durable                 bool      // its session outlives it
}

// Waiting is a message in a queue.
type Waiting struct {
	*packet.Message
	At time.Time // when the broker got it
}
