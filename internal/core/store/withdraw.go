package store

import (
	"context"
	"iter"
	"slices"

	"github.com/myelin-mqtt/myelin/packet"
)

// Withdrawer is the part of an Engine that lists and removes the messages that wait for a client. A message waits until
// Session.Next returns it.
type Withdrawer interface {
	// Waiting yields the first messages that wait for a client, at most limit, in the order of the queue. It leaves out
	// the messages that arrive during the iteration, and may leave out those that go. The loop may call Withdraw. In a
	// Cluster, only the node of a connected client can leave out the messages that Next has returned.
	Waiting(clientID string, limit int) iter.Seq2[Waiting, ReadMessage]
	// Withdraw drops the waiting messages at the given positions, which are in ascending order, and reports each as
	// Withdrawn. It blocks until that is durable. Even with an error, it returns the messages that it has dropped.
	//
	// A Cluster returns ErrConnected if the client is connected to another node. It fails unless all nodes can read the
	// record. Called without positions, it waits until Waiting yields everything that was published before.
	Withdraw(ctx context.Context, clientID string, positions []uint64) (dropped []Waiting, err error)
	// Unretain deletes those of the given retained messages that no other has replaced, and publishes nothing. They
	// must come from Engine.RetainedMessage. It blocks until that is durable, and returns how many it has deleted.
	Unretain(ctx context.Context, messages []*packet.Publish) (deleted int, err error)
}

// Waiting describes a message in a queue.
type Waiting struct {
	// Position identifies the message, however the queue changes. It is above 0, and a message that is published later
	// has a higher one. On a single broker it is the Delivery.LSN.
	Position uint64
	Size     uint32 // see MessageSize
	// Uncertain is set if the client may have got the message just before a crash.
	Uncertain bool
}

// ReadMessage returns a message, or nil if it has left the store or cannot be read. It may read from the disk, and
// is valid until the iteration continues.
type ReadMessage func() *packet.Publish

// ListedAtOnce is how many messages Withdrawer.Waiting describes each time it takes a lock. A list of a whole queue
// may not fit in memory.
const ListedAtOnce = 4096

// A batch of YieldWaiting has at most readAtOnce messages. It ends when it has reached bytesAtOnce.
const (
	readAtOnce  = 256
	bytesAtOnce = 256 << 10
)

// YieldWaiting yields all, and reads their messages on demand. It reads them in batches, because a search by topic
// needs every one. read returns the messages of all[from:to], with nil for those that it cannot read. The result is
// false if yield has ended the iteration.
func YieldWaiting(all []Waiting, read func(from, to int) []*packet.Publish, yield func(Waiting, ReadMessage) bool) bool {
	var batch []*packet.Publish
	var first, current int // the indexes in all of batch[0] and of the message that is being yielded
	readCurrent := func() *packet.Publish {
		if current >= first+len(batch) {
			first = current
			end := first
			for bytes := 0; end < min(first+readAtOnce, len(all)) && bytes < bytesAtOnce; end++ {
				bytes += int(all[end].Size)
			}
			batch = read(first, end)
		}
		return batch[current-first]
	}
	for current = range all {
		if !yield(all[current], readCurrent) {
			return false
		}
	}
	return true
}

// HasPosition reports whether position is among positions, which are in ascending order.
func HasPosition(positions []uint64, position uint64) bool {
	if len(positions) == 0 || position < positions[0] || position > positions[len(positions)-1] {
		return false
	}
	_, found := slices.BinarySearch(positions, position)
	return found
}
