package disk

// The queues of connected sessions fill and empty all the time. They reuse each other's buffers, so that an idle queue
// holds no memory, and a busy queue does not allocate.

// spares keeps a few values for reuse.
type spares[T any] []T

const maxSpares = 128

// take removes and returns a spare value, or returns the zero value if none is left.
func (s *spares[T]) take() (x T) {
	if n := len(*s) - 1; n >= 0 {
		x, (*s)[n] = (*s)[n], x // leaves the zero value in the slot
		*s = (*s)[:n]
	}
	return x
}

func (s *spares[T]) put(x T) {
	if len(*s) < maxSpares {
		*s = append(*s, x)
	}
}

// The largest buffers that are kept for reuse, in entries of window.handedOut and in bytes of a backlog.
const (
	maxSpareWindow  = 256
	maxSpareBacklog = 256
)
