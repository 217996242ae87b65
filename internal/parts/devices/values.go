package devices

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/base/reading"
	recorder "github.com/myelin-mqtt/myelin/internal/forward/history"
	"github.com/myelin-mqtt/myelin/internal/observe/traffic"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// DeviceValue is the newest value of a quantity that a device reports.
type DeviceValue struct {
	Name  string    `json:"name" doc:"The field, or for a payload that is only a value a level of its topic. Equal names begin with the part in which their topics or fields differ."`
	Value string    `json:"value"`
	Topic string    `json:"topic"`
	At    time.Time `json:"at"`

	Path   string `json:"path,omitempty" show:"json" doc:"Where the payload on this topic has the value."`
	Filter string `json:"filter" show:"json" doc:"For a rule: matches all topics on which the device reports the value."`
	Field  string `json:"field,omitempty" show:"json" doc:"For a rule: the path without a vendor's envelope. Absent if the value is the whole payload."`

	Unit    string `json:"unit,omitempty" show:"json" doc:"Only if the payload or the list of zigbee2mqtt states it, or if it is fixed in Tasmota or Shelly."`
	Meaning string `json:"meaning,omitempty" show:"json" doc:"What the value stands for, such as closed for true."`
	Low     bool   `json:"low,omitempty" show:"json" doc:"The value says that the battery is low."`
	Alarm   bool   `json:"alarm,omitempty" show:"json" doc:"The value says that there is smoke, gas, carbon monoxide or a leak."`
}

// InWords returns the row that a terminal shows.
func (v DeviceValue) InWords() any { return v.spelledOut() }

// InWords returns the row that a terminal shows.
func (s DeviceSeries) InWords() any {
	s.DeviceValue = s.spelledOut()
	return s
}

func (v DeviceValue) spelledOut() DeviceValue {
	v.Value = strings.TrimSpace(cmp.Or(v.Meaning, v.Value+" "+v.Unit))
	var remarks []string
	if v.Alarm {
		remarks = append(remarks, "ALARM")
	}
	if v.Low {
		remarks = append(remarks, "low")
	}
	switch age := time.Since(v.At); {
	case v.At.IsZero():
	case age >= 2*day:
		remarks = append(remarks, phrase.Count(int(age/day), "day")+" ago")
	case age >= time.Hour:
		remarks = append(remarks, phrase.Count(int(age/time.Hour), "hour")+" ago")
	}
	if remarks != nil {
		v.Value += " (" + strings.Join(remarks, ", ") + ")"
	}
	return v
}

// DeviceSeries holds the values of one quantity over time.
type DeviceSeries struct {
	DeviceValue
	Numeric bool        `json:"numeric,omitempty"`
	Min     *float64    `json:"min,omitempty"`
	Max     *float64    `json:"max,omitempty"`
	Points  [][]float64 `json:"points,omitempty" show:"json" doc:"Of a number: up to about 300 pairs of Unix milliseconds and the value, in order."`
	Changes []int64     `json:"changes,omitempty" show:"json" doc:"Of a text: up to about 300 times at which it changed, in Unix milliseconds."`
	Usual   int64       `json:"usual_period,omitempty" show:"json" doc:"The time between its updates in seconds, if they are regular. Absent behind zigbee2mqtt, which repeats old values."`

	updates  []time.Time // the latest, newest first
	mayBeLow bool        // a low battery, if its level is in percent
	rank     int         // the lowest matters most
	older    string      // the text of the oldest message so far
	last     int64       // the time of the oldest message so far
}

const (
	maxSeries     = 200 // of a device
	maxPoints     = 300
	unthinned     = 30 // the latest points or changes are all kept, so that a new device has a chart at once
	maxUpdates    = 50
	maxValueBytes = 100
)

// chart collects a series for each quantity in a device's messages. If it has a step, the messages must be added newest
// first.
type chart struct {
	step      int64 // between two points, in milliseconds; 0: only the latest values are kept
	series    map[reading.Quantity]*DeviceSeries
	messages  int
	newest    time.Time                      // of all values
	nullAt    map[reading.Quantity]time.Time // when each was last null
	busReadAt map[string]time.Time           // by filter: when a Tasmota last listed its DS18x20 thermometers
	hasLeft   bool                           // the device is offline
}

// isAnnouncement reports whether a topic carries discovery data or debug output, rather than values.
func isAnnouncement(topic string) bool {
	isHomeAssistantConfig := strings.HasPrefix(topic, "homeassistant/") && strings.HasSuffix(topic, "/config")
	return isHomeAssistantConfig || strings.HasSuffix(topic, "/debug") ||
		strings.Contains(topic, "/discover") || strings.HasSuffix(topic, "/announce")
}

func (c *chart) add(m *recorder.Record) {
	c.messages++
	if len(m.Payload) > traffic.MaxJSON || isAnnouncement(m.Topic) {
		return
	}
	values, err := reading.Report(m.Topic, m.Payload)
	if err != nil {
		return
	}
	if c.series == nil {
		c.series = map[reading.Quantity]*DeviceSeries{}
	}
	c.noteNulls(m)
	c.noteThermometers(m, values)
	at := m.Time()
	for v := range values {
		s := c.series[v.Quantity]
		if s == nil && len(c.series) == maxSeries {
			continue
		}
		// Retained messages come in the order of their topics. Those of the history have a number, and come newest
		// first, whatever a wrong clock has made of their times.
		if s == nil || (c.step == 0 && m.Number == 0 && at.After(s.At)) {
			s = newSeries(v, m)
			c.series[v.Quantity] = s
		}
		if at.After(c.newest) {
			c.newest = at
		}
		if c.step > 0 && len(s.updates) < maxUpdates {
			s.updates = append(s.updates, at)
		}
		if c.step > 0 && v.Numeric == s.Numeric {
			s.add(m.Millis, c.step, v.Text, v.Number)
		}
	}
}

func (s *DeviceSeries) add(at, step int64, text string, number float64) {
	switch n := len(s.Points); {
	case !s.Numeric:
		if text != s.older && (len(s.Changes) < unthinned || s.Changes[len(s.Changes)-1]-s.last >= step) {
			s.Changes = append(s.Changes, s.last)
		}
		s.older = text
		s.last = at
	case n == 0:
		s.Points = [][]float64{{float64(at), number}}
		s.Min = new(number)
		s.Max = new(number)
	default:
		*s.Min = min(*s.Min, number)
		*s.Max = max(*s.Max, number)
		distance := int64(s.Points[n-1][0]) - at
		clockJumped := -distance >= step && n < maxPoints
		if n < unthinned || distance >= step || clockJumped {
			s.Points = append(s.Points, []float64{float64(at), number})
		}
	}
}

// valueSubject returns what to search the history for in order to find the values of device e. For a zigbee2mqtt
// gateway it selects only the state topic, because the gateway's other messages belong to its Zigbee devices. For a
// device known only through a probe of this broker, it selects the given topic.
func (r *roster) valueSubject(e *entry, topic string) *subject {
	x := r.subject(e)
	if e.rare != nil && e.rare.gateway != "" {
		x.topic = e.rare.gateway + gatewayState
	} else if e.source == fromProbe && e.probe.local {
		x.topic = topic
	}
	return x
}

// readLatest adds to each chart the last messages that its device sent before the given time: those of an hour, but no
// more than 200. A zero time selects the latest messages of all.
func (a *API) readLatest(ctx context.Context, charts map[*subject]*chart, before time.Time) error {
	const enough = 200
	h := a.recorded()
	of := newSenders()
	byClient := map[string]*subject{}
	byTopic := map[string]*subject{}
	for x := range charts {
		x.addMessages(of)
		if x.topic != "" {
			byTopic[x.topic] = x
			continue
		}
		for id := range x.clients {
			byClient[id] = x
		}
	}
	if h == nil || len(of.Clients)+len(of.Topics) == 0 {
		return nil
	}
	now := time.Now()
	period := recorder.Period{From: cmp.Or(before, now).Add(-latestWithin), To: before}
	return h.ReadBack(ctx, period, of, func(m *recorder.Record) bool {
		for _, x := range []*subject{byClient[m.Client], byTopic[m.Topic]} {
			if c := charts[x]; c != nil && c.messages < enough {
				c.add(m)
				// Messages that are much older than its latest are not worth further files.
				if c.messages == enough || notAfter(c.newest, now).Sub(m.Time()) > time.Hour {
					x.removeMessages(of)
				}
			}
		}
		return len(of.Clients)+len(of.Topics) > 0
	})
}

// addValues fills in each row with the device's latest values and its availability over the last 24 hours. The returned
// string is a remark if the data is incomplete, and otherwise "".
func (a *API) addValues(request context.Context, s *api.Server, r *roster, entries []*entry, rows []DeviceRow) (string, error) {
	if s.Broker() == nil {
		return "", nil
	}
	now := time.Now().UTC()
	subjects := make([]*subject, len(entries))
	charts := map[*subject]*chart{}
	var all []*subject
	for i, e := range entries {
		if !e.group {
			subjects[i] = r.valueSubject(e, rows[i].Topic)
			charts[subjects[i]] = &chart{hasLeft: e.hasLeft()}
			all = append(all, subjects[i])
		}
	}
	ctx, cancel := context.WithTimeout(request, shortRead)
	defer cancel()
	traced := a.trace(ctx, all, now.Add(-day))
	ctx, cancel = context.WithTimeout(request, shortRead)
	defer cancel()
	incomplete, err := tooSlow(request, cmp.Or(a.readLatest(ctx, charts, time.Time{}), traced))
	recent := a.recentTopics(s.Broker())
	for i, x := range subjects {
		if x == nil {
			continue
		}
		if len(charts[x].series) == 0 {
			a.addRetained(s.Broker(), x, charts[x], recent)
		}
		rows[i].Latest = charts[x].brief(x.definition())
		rows[i].Day = x.line(now.Add(-day), now)
	}
	return incomplete, err
}
