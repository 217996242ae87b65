package sink

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"

	"github.com/myelin-mqtt/myelin/internal/forward"
)

// InfluxDB keeps one point for each series and timestamp, and a later write replaces it. So a reading must get the same
// timestamp each time that it is written, and two readings must get different timestamps. Most times are whole
// milliseconds, and the digits below a millisecond tell their readings apart:
//
//   - With the time of arrival, each message is a reading. The digits come from its first position in the queue.
//   - With a time that the device states, equal values are the same reading, in whichever message they come. The
//     digits come from a hash of the values.
//   - A finer time stays as it is, unless an earlier element of the message has that time and series.

const (
	nanosInMilli = 1_000_000
	// placeStep is the distance in nanoseconds between the points of consecutive messages that have several records. It
	// exceeds maxRecords, and is prime so that its multiples spread over the whole millisecond.
	placeStep = 10_007
)

// slot is a series and a timestamp. InfluxDB keeps only one point for each slot.
type slot struct {
	series uint64 // a hash of the topic and the tags
	nanos  int64
}

// point is the identity of a record in InfluxDB.
type point struct {
	slot
	reading uint64 // a hash of the values; 0 unless the timestamp comes from that hash
}

// placePoints assigns an InfluxDB timestamp to each record of one message. The parameter several is true if the sink
// has the setting `each`, with which a message can yield several records.
func placePoints(all []*record, several bool) {
	var order []slot
	sharing := map[slot][]*record{}
	for _, r := range all {
		r.point.nanos = r.at.UnixNano()
		if !r.ownTime && r.point.nanos%nanosInMilli == 0 {
			place := forward.FirstPosition(r.Message)
			if several || r.unsetClock || len(all) > 1 {
				place = place*placeStep + uint64(r.index)
			}
			r.point.nanos += int64(place % nanosInMilli)
			continue
		}
		r.point.series = hashOf(0, []byte(r.seriesTopic()), r.tags)
		if sharing[r.point.slot] == nil {
			order = append(order, r.point.slot)
		}
		sharing[r.point.slot] = append(sharing[r.point.slot], r)
	}
	for _, at := range order {
		if at.nanos%nanosInMilli == 0 {
			placeByValues(sharing[at])
			continue
		}
		for _, r := range sharing[at][1:] {
			for sharing[at] != nil {
				at.nanos++
			}
			sharing[at] = []*record{r}
			r.point.slot = at
		}
	}
}

// placeByValues gives consecutive timestamps to records that share a series and a millisecond, so their order stays.
func placeByValues(group []*record) {
	var sum uint64
	for _, r := range group {
		sum = hashOf(sum, r.Payload, r.texts)
	}
	for i, r := range group {
		r.point.nanos += int64(sum%(nanosInMilli-maxRecords)) + int64(i)
		r.point.reading = sum + uint64(i)
	}
}

// hashOf combines an earlier hash with data and texts into a new hash. The timestamps of stored points depend on the
// result, so the algorithm must be the same in every release.
func hashOf(before uint64, data []byte, texts []string) uint64 {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, 256), before)
	for _, text := range texts {
		b = binary.AppendUvarint(b, uint64(len(text)))
		b = append(b, text...)
	}
	h := sha256.New()
	h.Write(b)
	h.Write(data)
	return binary.BigEndian.Uint64(h.Sum(b[:0]))
}

// recentPoints remembers which reading occupies each recently written slot, to resolve hash collisions. Without it, a
// device that sends hundreds of messages with the same timestamp would occasionally lose a reading.
type recentPoints struct {
	newer, older map[slot]uint64
}

// maxRecentPoints limits the size of recentPoints.newer and of recentPoints.older.
const maxRecentPoints = 14_000

// claim reserves a timestamp for p and returns it. If a different recent reading has p's timestamp, claim picks a free
// one within the same millisecond.
func (x *recentPoints) claim(p point) int64 {
	if p.reading == 0 {
		return p.nanos
	}
	for cmp.Or(x.newer[p.slot], x.older[p.slot], p.reading) != p.reading {
		// The step leads past all points of the other message, and stays within the millisecond.
		digits := (p.nanos%nanosInMilli + nanosInMilli) % nanosInMilli
		p.nanos += (digits+placeStep)%nanosInMilli - digits
	}
	if x.newer == nil || len(x.newer) >= maxRecentPoints {
		x.older = x.newer
		x.newer = map[slot]uint64{}
	}
	x.newer[p.slot] = p.reading
	return p.nanos
}
