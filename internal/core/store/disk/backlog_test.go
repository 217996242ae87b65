package disk

import (
	"math"
	"reflect"
	"slices"
	"testing"
	"unsafe"

	"pgregory.net/rapid"

	"github.com/myelin-mqtt/myelin/internal/core/qos"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// TestBacklog compares a backlog with a slice.
func TestBacklog(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var l backlog
		var want []ref
		lsn := uint64(0)
		bytes := int64(0)
		id := uint16(0)
		for range rapid.IntRange(1, 400).Draw(t, "steps") {
			if do := rapid.IntRange(0, 19).Draw(t, "do"); do == 19 && len(want) > 1 {
				want = removeSome(t, &l, want)
				bytes = 0
				for _, r := range want {
					bytes += int64(r.size)
				}
			} else if do >= 17 && len(want) > 0 {
				i := rapid.IntRange(0, len(want)-1).Draw(t, "seek")
				p := l.seek(want[i].lsn)
				if left := p.left; left != len(want)-i || !reflect.DeepEqual(p.next(), want[i]) {
					t.Fatalf("seek leaves %d messages, want %d from %+v on", left, len(want)-i, want[i])
				}
			} else if do < 13 {
				lsn += rapid.Uint64Range(1, 1<<rapid.IntRange(0, 40).Draw(t, "gap")).Draw(t, "far")
				r := ref{lsn: lsn, size: rapid.Uint32().Draw(t, "size")}
				r.qos, r.flags = packet.QoS(rapid.IntRange(0, 2).Draw(t, "qos")), uint8(rapid.IntRange(0, 3).Draw(t, "flags"))
				if r.qos > 0 {
					id = qos.Advance(id, rapid.SampledFrom([]uint64{1, 1, 1, 2, 30000, 65534}).Draw(t, "identifiers"))
					r.id = id
				}
				switch rapid.IntRange(0, 3).Draw(t, "subs") {
				case 0:
					r.subID = rapid.Uint32Range(1, 268_435_455).Draw(t, "sub")
				case 1:
					ids := rapid.SliceOfN(rapid.Uint32(), 2, 40).Draw(t, "more")
					r.subIDs = &ids
				}
				l.push(&r)
				want = append(want, r)
				bytes += int64(r.size)
			} else if len(want) > 0 {
				if got := l.head(); got != want[0].lsn {
					t.Fatalf("the first is %d, want %d", got, want[0].lsn)
				}
				if got := l.pop(); !reflect.DeepEqual(got, want[0]) {
					t.Fatalf("%+v comes out, want %+v", got, want[0])
				}
				bytes -= int64(want[0].size)
				want = want[1:]
			}
			if l.n != len(want) || (l.n > 0 && l.bytes != bytes) {
				t.Fatalf("%d messages of %d bytes, want %d of %d", l.n, l.bytes, len(want), bytes)
			}
		}
		if len(want) == 0 {
			return
		}
		i := 0
		for p := l.walk(); p.left > 0; i++ {
			if got := p.next(); !reflect.DeepEqual(got, want[i]) {
				t.Fatalf("%+v at %d, want %+v", got, i, want[i])
			}
		}
		if i != len(want) {
			t.Fatalf("%d are walked over, want %d", i, len(want))
		}
	})
}

// removeSome removes a few messages behind the first from l, and returns those that should remain.
func removeSome(t *rapid.T, l *backlog, all []ref) []ref {
	places := rapid.SliceOfNDistinct(rapid.IntRange(1, len(all)-1), 1, 3, rapid.ID).Draw(t, "remove")
	var gone, removed []uint64
	var left []ref
	shared := uint32(0)
	for i, r := range all {
		if slices.Contains(places, i) {
			gone = append(gone, r.lsn)
			continue
		}
		left = append(left, r)
		if r.flags&store.Shared != 0 {
			shared++
		}
	}
	l.remove(func(c *chunk) bool { return c.base <= gone[len(gone)-1] }, func(r *ref) bool {
		if slices.Contains(gone, r.lsn) {
			removed = append(removed, r.lsn)
		}
		return slices.Contains(gone, r.lsn)
	})
	if last := left[len(left)-1].lsn; l.end != last {
		t.Fatalf("the last message is %d, want %d", l.end, last)
	}
	if !slices.Equal(removed, gone) || l.shared != shared {
		t.Fatalf("%v are removed and %d shared ones left, want %v and %d", removed, l.shared, gone, shared)
	}
	return left
}

// TestBacklogOverflow checks a queue of 4 GiB, which fits on a disk but not into an int of 32 bits.
func TestBacklogOverflow(t *testing.T) {
	var l backlog
	for i := range uint64(32) {
		l.push(&ref{lsn: 1 + i, size: 128 << 20})
	}
	var q queue
	q.wait.Store(&l)
	if got, want := q.bytes(), min(4<<30, math.MaxInt); got != want {
		t.Errorf("got %d bytes, want %d", got, want)
	}
}

// TestBacklogSize checks the memory per reference, and that removed ones take none.
func TestBacklogSize(t *testing.T) {
	var l backlog
	count := func() (n int) {
		for c := l.first; c != nil; c = c.next {
			n += cap(c.b) + int(unsafe.Sizeof(*c))
		}
		return n
	}
	for i := range uint64(10_000) {
		r := ref{lsn: 1 + 1000*i, size: 300, deliveryOpts: deliveryOpts{qos: 1}}
		l.push(&r)
	}
	if got := count(); got > 6*10_000 {
		t.Errorf("10,000 references take %d bytes", got)
	}
	for range 9_990 {
		l.pop()
	}
	if got := count(); got > 3*maxChunk {
		t.Errorf("10 references take %d bytes", got)
	}
	if n := unsafe.Sizeof(queue{}); n > 96 {
		t.Errorf("a session takes %d bytes", n)
	}
}
