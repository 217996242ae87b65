package transport

import (
	"fmt"
	"io"
	"sync/atomic"
	"testing"

	"github.com/myelin-mqtt/myelin/test/wait"
)

// flood is a driver whose sockets always have more input, once they had some.
type flood struct {
	driver
	over *atomic.Bool
}

func (d flood) read(c *Conn, p []byte) (int, error) {
	if !c.opened {
		if n, err := d.driver.read(c, p); n == 0 {
			return n, err
		}
	}
	if d.over.Load() {
		return 0, io.EOF
	}
	return len(p), nil
}

// TestBulkConnections checks that large reads do not make a turn longer, which a quiet connection has to wait for, and
// that all bulk connections are served equally.
func TestBulkConnections(t *testing.T) {
	for _, n := range []int{1, 2, 9} {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			var over atomic.Bool
			var turns, longest, largest int
			got := map[*Conn]int{}
			done := make(chan struct{})
			h := &echo{feed: func(turn *Turn, c *Conn, b []byte) (int, error) {
				got[c] += 0
				if len(got) < n || over.Load() {
					return len(b), nil
				}
				turns++
				if turns > 2*n { // all have had their first read
					got[c] += len(b)
					longest = max(longest, int(turn.in))
					largest = max(largest, len(b))
				}
				if turns == 50*n {
					over.Store(true)
					close(done)
				}
				return len(b), nil
			}}
			_, ln := serve(t, h, "tcp", Options{Loops: 1, wrap: func(d driver) driver { return flood{d, &over} }})
			for range n {
				send(t, dial(t, ln), []byte{0})
			}
			wait.Receive(t, "end of the flood", done)
			if most := max(n, 2) * (readSize + readSize/8); longest > most || largest < min(n*readSize, bulkSize) {
				t.Errorf("a turn has read %d bytes, want at most %d; the largest read had %d", longest, most, largest)
			}
			for _, a := range got {
				for _, b := range got {
					if a > 2*b {
						t.Fatalf("one connection got %d bytes through, and another %d", a, b)
					}
				}
			}
		})
	}
}
