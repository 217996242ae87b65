package devices

import (
	"bytes"
	"cmp"
	"iter"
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

// isOnBus reports whether a quantity belongs to one of Tasmota's DS18x20 thermometers.
func isOnBus(q reading.Quantity) bool { return strings.HasPrefix(q.Field, "DS18") }

// noteThermometers records a message that lists all working DS18x20 thermometers. Tasmota leaves a failed one out, and
// sends only the time if no sensor is left. Other messages on the topic may be events, which say nothing about them.
func (c *chart) noteThermometers(m *recorder.Record, values iter.Seq[reading.Value]) {
	if !strings.HasSuffix(m.Topic, "/SENSOR") {
		return
	}
	var hasThermometer, hasSensor bool
	for v := range values {
		hasThermometer = hasThermometer || isOnBus(v.Quantity)
		hasSensor = hasSensor || v.Field != "Time"
	}
	if c.busReadAt == nil {
		c.busReadAt = map[string]time.Time{}
	}
	filter := reading.FilterOf(m.Topic)
	if (hasThermometer || !hasSensor) && len(c.busReadAt) < maxSeries && m.Time().After(c.busReadAt[filter]) {
		c.busReadAt[filter] = m.Time()
	}
}

// markOutdated marks the newest value of a quantity if its sensor has failed since, or if it says that a device is
// online which has left. A will has no sender in the history, so it does not replace such a value.
func (c *chart) markOutdated(q reading.Quantity, v *DeviceValue) {
	claimsOnline := strings.EqualFold(v.Value, "online") || (v.Name == "online" && v.Value == "true")
	isMissing := isOnBus(q) && c.busReadAt[q.Filter].After(v.At)
	if c.nullAt[q].After(v.At) || isMissing || (c.hasLeft && claimsOnline) {
		v.Meaning = strings.TrimSpace(cmp.Or(v.Meaning, v.Value+" "+v.Unit)) + " (outdated)"
	}
}
