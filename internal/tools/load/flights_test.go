package load

import "testing"

// TestFlights acknowledges messages out of order, across the end of the packet identifiers and while the ring grows.
func TestFlights(t *testing.T) {
	const start, quota = ids - 2, 4
	q := flights{first: start, written: start, end: start}
	for i := range int64(6) {
		q.add(1, timing{due: i})
	}
	ack := func(id uint16, due int64, writable int) {
		t.Helper()
		got, ok := q.acknowledge(id)
		if !ok {
			got.due = ackedMark
		}
		if got.due != due || q.writable(quota) != writable {
			t.Errorf("%d: due %d, %d writable; want %d and %d", id, got.due, q.writable(quota), due, writable)
		}
	}
	ack(65534, ackedMark, 4) // not written yet
	q.written += quota
	ack(1, 2, 1)
	ack(1, ackedMark, 1)
	ack(3, ackedMark, 1)
	ack(65534, 0, 2)
	ack(65535, 1, 2)
	if q.first != start+3 || q.open() != 3 {
		t.Errorf("got %+v, want first advanced by 3, and 3 messages unacknowledged", q)
	}
}
