package activity

import (
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// Cursor is where a page has ended.
type Cursor struct {
	Number  uint64     // the history continues below it
	Tracked outcome.ID `json:",omitzero"` // tracked commands continue before it
	Nanos   int64      // other events continue before it
}

// Merge merges events from the history with events from other sources into one page, newest first. The events
// from the history keep their order. The tracked commands among the others have already been selected by the cursor.
func Merge(recorded, others []DeviceEvent, from Cursor, limit int) (page api.Page[DeviceEvent]) {
	others = slices.DeleteFunc(others, func(e DeviceEvent) bool {
		return e.MessageID == "" && from.Nanos != 0 && e.At.UnixNano() >= from.Nanos
	})
	slices.SortStableFunc(others, func(a, b DeviceEvent) int { return b.At.Compare(a.At) })
	for len(page.Items) < limit && len(recorded)+len(others) > 0 {
		if len(others) == 0 || (len(recorded) > 0 && isLater(&recorded[0], &others[0])) {
			from.Number = recorded[0].number
			page.Items = append(page.Items, recorded[0])
			recorded = recorded[1:]
		} else {
			from.pass(&others[0])
			page.Items = append(page.Items, others[0])
			others = others[1:]
		}
	}
	if len(recorded)+len(others) > 0 {
		page.Next = api.FormatCursor(from)
	}
	return page
}

// pass moves the cursor past an event that is not from the history.
func (c *Cursor) pass(e *DeviceEvent) {
	if e.MessageID != "" {
		c.Tracked = e.tracked
	} else {
		c.Nanos = e.At.UnixNano()
	}
}

// isLater reports whether an event from the history, whose time is rounded down to milliseconds, follows another event.
func isLater(recorded, other *DeviceEvent) bool {
	at := other.At.Truncate(time.Millisecond)
	switch {
	case !recorded.At.Equal(at):
		return recorded.At.After(at)
	case other.number != 0: // a tracked command that the history has too
		return recorded.number > other.number
	}
	return recorded.Kind == "disconnected"
}
