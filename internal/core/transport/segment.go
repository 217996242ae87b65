package transport

// This file divides the output of a TLS or WebSocket connection into segments. Each segment is one WebSocket frame, and
// shares no TLS record with another segment.
//
//   - The last message in the queue is never joined with others. Many clients read one message each time their socket
//     is readable, and do not notice further messages in a record or frame that they have opened. The last segment
//     keeps their socket readable until they have read everything before it.
//   - Earlier messages are joined up to maxJoined, because a record costs more than a small message.
//   - A message is only split if it is larger than maxSegment.

const (
	maxJoined  = 1 << 10  // small devices have TLS buffers of a few KiB, and many do not announce that
	maxSegment = 64 << 10 // receivers may wait for a whole frame
	headSize   = 8        // the bytes of a message that Handler.MessageSize can rely on
)

// segmenter is the writer's position within the current segment and message.
type segmenter struct {
	left int // unsent bytes of the current segment
	rest int // bytes of a split message that follow the current segment
}

// begin starts a segment at the cursor. The previous segment is complete, and more output is queued.
func (s *segmenter) begin(t *Turn, at cursor) {
	if s.rest == 0 {
		s.rest = joinedSize(t, &at)
	}
	s.left = min(s.rest, maxSegment)
	s.rest -= s.left
}

// joinedSize returns the size of the message at the cursor, together with the messages that can be joined to it. It
// moves the cursor.
func joinedSize(t *Turn, at *cursor) int {
	size := messageSize(t, at)
	total := size
	for total < maxJoined && size < at.unread {
		at.skip(size)
		size = messageSize(t, at)
		isLast := size == at.unread
		if isLast || total+size > maxJoined {
			break
		}
		total += size
	}
	return total
}

// messageSize returns the size of the message at the cursor. Output that is no message counts as one.
func messageSize(t *Turn, at *cursor) int {
	head := at.piece
	if len(head) < headSize {
		ahead := *at
		head = ahead.appendTo(t.head[:0], min(headSize, at.unread))
	}
	size := t.s.h.MessageSize(head)
	if size <= 0 || size > at.unread {
		return at.unread
	}
	return size
}
