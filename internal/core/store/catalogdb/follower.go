package catalogdb

import (
	"slices"

	"github.com/myelin-mqtt/myelin/internal/core/store"
)

type follower struct {
	prefix string
	emit   func([]store.Record)
}

// emitDifference passes the follower the records that differ between two versions of the catalog.
func (f follower) emitDifference(before, after *rows) {
	p := portion{emit: f.emit}
	last := after.find(KindVersion, "").Version
	was, hadMore := before.first(f.prefix)
	is, hasMore := after.first(f.prefix)
	for (hadMore || hasMore) && before.err == nil && after.err == nil {
		switch {
		case !hasMore || (hadMore && was.Key < is.Key):
			p.add(store.Record{Key: was.Key, Version: last})
			was, hadMore = before.next(f.prefix)
		case !hadMore || is.Key < was.Key:
			p.add(is)
			is, hasMore = after.next(f.prefix)
		default:
			if is.Version != was.Version {
				p.add(is)
			}
			was, hadMore = before.next(f.prefix)
			is, hasMore = after.next(f.prefix)
		}
	}
	p.flush()
}

// portion collects copies of records for one call of a follower.
type portion struct {
	emit    func([]store.Record)
	records []store.Record
	values  []byte
}

// A portion is full when it reaches either of these limits.
const (
	portionRecords = 1024
	portionBytes   = 256 << 10
)

func (p *portion) add(r store.Record) {
	if n := len(p.values); len(r.Value) > 0 {
		p.values = append(p.values, r.Value...)
		r.Value = slices.Clip(p.values[n:])
	}
	if p.records = append(p.records, r); len(p.records) == portionRecords || len(p.values) >= portionBytes {
		p.flush()
	}
}

func (p *portion) flush() {
	if len(p.records) > 0 {
		p.emit(p.records)
	}
	p.records = p.records[:0]
	p.values = p.values[:0]
}
