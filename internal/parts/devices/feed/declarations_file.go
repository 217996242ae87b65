package feed

import (
	"context"
	"maps"
	"math"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	recorder "github.com/myelin-mqtt/myelin/internal/forward/history"
	"github.com/myelin-mqtt/myelin/internal/observe/current"
	"github.com/myelin-mqtt/myelin/internal/observe/declared"
)

// Many gateways do not retain their declarations, so a file keeps them. The history has what a crash has kept from it.

// readPeriod is the time whose declarations were read with their senders, in Unix milliseconds.
type readPeriod struct {
	Began   int64 `json:"began"`
	Until   int64 `json:"until"`
	Lasting bool  `json:"lasting,omitempty"` // none was removed for its age; see recoverForgotten
}

// declarationLine is a line of the file. The first line has only the period.
type declarationLine struct {
	Period *readPeriod `json:"period,omitempty"`
	*declared.Declaration
}

// declarationRest is the least time between two writes of the file.
const declarationRest = time.Minute

// load reads the file. It returns the time from which the history may have further declarations.
func (d *declarations) load(file *lineFile[declarationLine]) (from int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.period = readPeriod{Began: time.Now().UnixMilli(), Lasting: true}
	file.load(context.Background(), func(line *declarationLine) bool {
		if line.Period != nil {
			d.period = *line.Period
		} else if line.Declaration != nil {
			d.registry.Restore(line.Declaration)
		}
		return *line != declarationLine{}
	})
	d.saved = d.registry.Revision()
	return d.period.Until + 1
}

// replay reads the declarations that the history has from a time on.
func (d *declarations) replay(ctx context.Context, from int64) {
	ctx, cancel := context.WithTimeout(ctx, refillTime)
	defer cancel()
	d.recoverForgotten(time.Now().Add(-forgottenAfter))
	if err := d.readHistory(ctx, from); err != nil && ctx.Err() != context.Canceled {
		d.feed.o.Log.Warn("cannot read all declarations in the history; devices appear when they declare themselves again", "err", err)
	}
	d.apply()
	d.beforeRefill.Store(false)
}

// readHistory reads the declarations from a time on, each with the user whom its client had then.
func (d *declarations) readHistory(ctx context.Context, from int64) error {
	h := d.feed.history
	q := recorder.Query{Filter: declared.Prefix + "#", From: from, To: math.MaxInt64}
	presence := recorder.TopicSet{}
	err := h.Read(ctx, q, func(r *recorder.Record) bool {
		if declared.IsTopic(r.Topic) {
			presence[store.PresenceTopic(r.Client)] = true
		}
		return true
	})
	if err != nil || len(presence) == 0 {
		return err
	}
	then := new(logins)
	missing := &recorder.Senders{Topics: maps.Clone(presence)}
	err = h.ReadBack(ctx, recorder.Period{To: time.UnixMilli(from - 1)}, missing, func(r *recorder.Record) bool {
		then.hear(r)
		delete(missing.Topics, r.Topic)
		return len(missing.Topics) > 0
	})
	if err != nil {
		return err
	}
	q.Also = &presence
	return h.Read(ctx, q, func(r *recorder.Record) bool {
		if presence[r.Topic] {
			then.hear(r)
		} else if declared.IsTopic(r.Topic) && d.feed.Keeps(r.Topic) {
			d.hearRecorded(MessageOf(r), then)
		}
		return true
	})
}

// hearRecorded takes a declaration from the history. It reports an error unless this process has done so before.
func (d *declarations) hearRecorded(m current.Message, then *logins) {
	if user, _ := then.userOf(m.Client); d.feed.WasUserRemoved(user) {
		d.skipUntil(m.Millis) // the removal of a user removes its declarations
		return
	}
	isFirstReading := d.beforeRefill.Load() && m.Millis < d.feed.started
	if err := d.put(&m, then); err != nil && isFirstReading {
		d.reportIgnored(&m, err)
	}
}

// skipUntil stores that the history has been read up to a time, although no declaration has changed.
func (d *declarations) skipUntil(millis int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.period.Until = max(d.period.Until, millis)
	d.saved = math.MaxUint64 // no revision
	background.Wake(d.arrived)
}

// keep applies and stores the changes, until ctx ends.
func (d *declarations) keep(ctx context.Context, file *lineFile[declarationLine]) {
	var due <-chan time.Time
	var rested time.Time
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-due:
			due = nil
			rested = time.Now().Add(declarationRest)
			d.save(file)
			if !file.Failed() && d.feed.filled.Load() {
				continue
			}
		case <-d.arrived:
			_ = clock.Sleep(ctx, time.Second) // a device sends many at once
		}
		d.apply()
		d.finishReading(ctx)
		if due == nil {
			due = time.After(time.Until(rested))
		}
	}
	d.save(file)
}

func (d *declarations) save(file *lineFile[declarationLine]) {
	d.mu.Lock()
	isDue := file.Failed() || d.registry.Revision() != d.saved
	if !isDue || !d.feed.filled.Load() {
		d.mu.Unlock()
		return
	}
	d.saved = d.registry.Revision()
	lines := []declarationLine{{Period: new(d.period)}}
	for _, x := range d.registry.All() {
		lines = append(lines, declarationLine{Declaration: new(*x)})
	}
	d.mu.Unlock()
	file.save(lines)
}
