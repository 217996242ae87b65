package series

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"time"

	"go.etcd.io/bbolt"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

// Latest describes the last run of a probe at a location.
type Latest struct {
	// Result is the result without packets.
	Result *probe.Result
	// Since is the start of the current sequence of successes or failures.
	Since time.Time
}

// latest is the stored form of Latest.
type latest struct {
	since int64 // Unix time in microseconds
	hour  uint32
	row
}

const latestHead = 8 + 4 + 4

func (x *latest) append(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(b, uint64(x.since))
	b = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(b, x.hour), x.at)
	return append(b, x.b...)
}

func (x *latest) parse(b []byte) error {
	if len(b) < latestHead {
		return errRow
	}
	*x = latest{int64(binary.BigEndian.Uint64(b)), binary.BigEndian.Uint32(b[8:]), row{binary.BigEndian.Uint32(b[12:]), b[latestHead:]}}
	return nil
}

// updateLatest updates a series' latest run from the new rows of a slot. It ignores rows that are older than the stored
// latest run.
func updateLatest(tx *bbolt.Tx, at slot, fresh []row) error {
	var x latest
	key := binary.BigEndian.AppendUint32(nil, at.series)
	b := tx.Bucket(bucketLatest).Get(key)
	known := b != nil
	changed := false
	if known {
		if err := x.parse(b); err != nil {
			return err
		}
	}
	for _, w := range slices.SortedFunc(slices.Values(fresh), func(a, b row) int { return cmp.Compare(a.at, b.at) }) {
		if w.missed() || (known && !x.time(x.hour).Before(w.time(at.hour))) {
			continue
		}
		if !known || x.failed() != w.failed() {
			x.since = w.time(at.hour).UnixMicro()
		}
		x.hour = at.hour
		x.row = w
		known = true
		changed = true
	}
	if !changed {
		return nil
	}
	if x.failed() {
		if err := x.edit(x.hour, func(r *probe.Result) { r.Packets = nil }); err != nil {
			return err
		}
	}
	return tx.Bucket(bucketLatest).Put(key, x.append(nil))
}

// findLatest fills bucketLatest from the stored results, to upgrade a history that an earlier release wrote. It skips
// the hours whose successful results have expired, because these hours do not show when the state changed.
func (s *Store) findLatest(tx *bbolt.Tx) error {
	return scan(tx.Bucket(bucketResults), number(tx, metaThinned), math.MaxUint32, func(at slot, val []byte) error {
		rows, err := s.zip.unpack(val)
		if err == nil {
			err = updateLatest(tx, at, rows)
		}
		if errors.Is(err, errRow) {
			s.o.Logger.Warn("the history is damaged: some results cannot be read", "hour", startOf(at.hour), "err", err)
			return nil
		}
		return err
	})
}

// sweepLatest removes the entries of bucketLatest whose run is older than the given hour.
func sweepLatest(tx *bbolt.Tx, end uint32) error {
	var old [][]byte
	err := tx.Bucket(bucketLatest).ForEach(func(k, v []byte) error {
		var x latest
		err := x.parse(v)
		if err == nil && x.hour < end {
			old = append(old, bytes.Clone(k))
		}
		return err
	})
	for _, k := range old {
		if err == nil {
			err = tx.Bucket(bucketLatest).Delete(k)
		}
	}
	return err
}

// Latest returns the last run of each series, as of the last Checkpoint.
func (s *Store) Latest() (map[Series]Latest, error) {
	all := map[Series]Latest{}
	return all, s.view(Query{}, func(v *view) error {
		return v.tx.Bucket(bucketLatest).ForEach(func(k, val []byte) error {
			var x latest
			if err := x.parse(val); err != nil {
				return err
			}
			id := binary.BigEndian.Uint32(k)
			if id >= uint32(len(v.names)) {
				return nil // added in the meantime
			}
			r, err := x.decode(x.hour, v.names[id])
			if err == nil {
				all[v.names[id]] = Latest{Result: r, Since: time.UnixMicro(x.since).UTC()}
			}
			return err
		})
	})
}
