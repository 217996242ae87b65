package devices

import (
	"bytes"
	"cmp"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/reading"
	recorder "github.com/myelin-mqtt/myelin/internal/forward/history"
)

// noteNulls records the quantities that are null in a message. Tasmota reports a failed sensor in this way.
func (c *chart) noteNulls(m *recorder.Record) {
	if !bytes.Contains(m.Payload, []byte("null")) {
		return
	}
	fields, err := reading.Values(m.Payload)
	if err != nil {
		return
	}
	if c.nullAt == nil {
		c.nullAt = map[reading.Quantity]time.Time{}
	}
	for f, decoded := range fields {
		if decoded != nil || len(c.nullAt) == maxSeries {
			continue
		}
		if q, isValue := reading.QuantityOf(m.Topic, f.Path); isValue && m.Time().After(c.nullAt[q]) {
			c.nullAt[q] = m.Time()
		}
	}
}

// markOutdated marks the newest value of a quantity if null has followed it, or if it says that a device is online
// which has left. A will has no sender in the history, so it does not replace such a value.
func (c *chart) markOutdated(q reading.Quantity, v *DeviceValue) {
	claimsOnline := strings.EqualFold(v.Value, "online") || (v.Name == "online" && v.Value == "true")
	if c.nullAt[q].After(v.At) || (c.hasLeft && claimsOnline) {
		v.Meaning = strings.TrimSpace(cmp.Or(v.Meaning, v.Value+" "+v.Unit)) + " (outdated)"
	}
}
