package disk

// Queues of connected sessions are filled and emptied all the time. They pass their memory on to each other, so that an
// idle one holds none, and a busy one allocates none.

// spares keeps a few values for reuse.
type spares[T any] []T

const maxSpares = 128

// take returns the zero value if there is none.
func (s *spares[T]) take() (x T) {
	if n := len(*s) - 1; n >= 0 {
		x, (*s)[n], *s = (*s)[n], x, (*s)[:n]
	}
	return x
}

func (s *spares[T]) put(x T) {
	if len(*s) < maxSpares {
		*s = append(*s, x)
	}
}

// The largest memory that is passed on: entries of window.handedOut, and bytes of a backlog.
const (
	maxSpareWindow  = 256
	maxSpareBacklog = 256
)
