package feed

import (
	"os"
	"slices"
	"strings"
	"time"

	recorder "github.com/myelin-mqtt/myelin/internal/forward/history"
	"github.com/myelin-mqtt/myelin/internal/observe/current"
	"github.com/myelin-mqtt/myelin/internal/payload/reading"
	"github.com/myelin-mqtt/myelin/packet"
)

const day = 24 * time.Hour

// Writes between the daily ones take at most valueBytesPerDay, to spare SD cards. Each costs writeOverhead beyond the
// size of the file.
const (
	valueBytesPerDay = 1 << 20
	writeOverhead    = 16 << 10
)

// saveValuesIfDue saves the table once a day. It does so sooner if the file has values that were removed, or if the
// history does not reach back to the file.
func (f *Feed) saveValuesIfDue() {
	file := &f.file
	isOutdated := file.Failed() || file.hasExcluded || f.Removals() != file.removals || f.history.Begin().After(file.saved)
	isDue := isOutdated || time.Since(file.saved).Abs() >= day
	if isDue && !time.Now().Before(file.next) {
		f.saveValues()
	}
}

func (f *Feed) saveValues() {
	file := &f.file
	if !file.isLoaded || !f.hasHistory() {
		return
	}
	now := time.Now()
	file.next = now.Add(time.Hour)
	if err := f.history.Prepare(f.Size()); err != nil {
		file.Report(err)
		return
	}
	file.hasExcluded = false
	file.removals = f.Removals()
	head := []valueLine{{SavedAt: now.UnixMilli(), LostUntil: f.lostUntil.Load()}}
	for _, signs := range f.networks.Save(f.zigbeeSource()) {
		head = append(head, valueLine{Zigbee: &signs})
	}
	file.write(func(yield func(valueLine) bool) {
		for _, line := range head {
			if !yield(line) {
				return
			}
		}
		for s := range f.Save(f.lastingValues()) {
			if !yield(valueLine{Saved: s}) {
				return
			}
		}
	})
	if info, err := os.Stat(file.Name); err == nil && !file.Failed() {
		file.saved = now.Round(0)
		file.next = now.Add(day / valueBytesPerDay * time.Duration(min(info.Size()+writeOverhead, valueBytesPerDay)))
	}
}

// lastingValues returns the test for the values that are saved and loaded.
func (f *Feed) lastingValues() func(*current.Value) bool {
	var topic string
	var isKept bool
	var field []byte
	return func(v *current.Value) bool {
		if v.Topic != topic {
			topic = v.Topic
			isKept = f.Keeps(topic)
		}
		// An old history or file may have secrets that today's would leave out or mask.
		field = append(append(field[:0], '"'), v.Path[strings.LastIndexByte(v.Path, '.')+1:]...)
		field = append(append(field, `":`...), v.Text...)
		if !isKept || f.isRemovedValue(v) || v.IsSecret() || recorder.Hides(&packet.Message{Topic: topic, Payload: field}, "", nil) {
			return false
		}
		if !reading.IsDeclared(v.Field) {
			return !f.isOrphan(v)
		}
		x := f.Index()
		e := x.Entity(v.Field)
		return e != nil && v.At.UnixMilli() >= e.Since && slices.Contains(x.On(topic), e) && !x.IsOutranked(v)
	}
}
