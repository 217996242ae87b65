package devices

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/base/reading"
	recorder "github.com/myelin-mqtt/myelin/internal/forward/history"
	"github.com/myelin-mqtt/myelin/internal/observe/traffic"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// DeviceValue is the latest value of a field in the messages of a device.
type DeviceValue struct {
	Name  string    `json:"name" doc:"The field, or for a payload that is only a value a level of its topic."`
	Value string    `json:"value"`
	Topic string    `json:"topic"`
	At    time.Time `json:"at"`

	Unit    string `json:"unit,omitempty" show:"json" doc:"Only if the payload or the list of zigbee2mqtt states it."`
	Meaning string `json:"meaning,omitempty" show:"json" doc:"What true or false stands for, such as closed."`
	Low     bool   `json:"low,omitempty" show:"json" doc:"The value says that the battery is low."`
}

// InWords returns the row that a terminal shows.
func (v DeviceValue) InWords() any { return v.spelledOut() }

// InWords returns the row that a terminal shows.
func (s DeviceSeries) InWords() any {
	s.DeviceValue = s.spelledOut()
	return s
}

func (v DeviceValue) spelledOut() DeviceValue {
	v.Value = strings.TrimSpace(cmp.Or(v.Meaning, v.Value) + " " + v.Unit)
	if v.Low {
		v.Value += " (low)"
	}
	return v
}

// DeviceSeries holds the values over time of one field in a device's messages.
type DeviceSeries struct {
	DeviceValue
	Numeric bool        `json:"numeric,omitempty"`
	Min     *float64    `json:"min,omitempty"`
	Max     *float64    `json:"max,omitempty"`
	Points  [][]float64 `json:"points,omitempty" show:"json" doc:"Of a number: up to about 300 pairs of Unix milliseconds and the value, in order."`
	Changes []int64     `json:"changes,omitempty" show:"json" doc:"Of a text: up to about 300 times at which it changed, in Unix milliseconds."`

	field string // the path in the payload
	count int
	rank  int    // the lowest matters most
	older string // the text of the oldest message so far
	last  int64  // the time of the oldest message so far
}

const (
	maxSeries     = 200 // of a device
	maxPoints     = 300
	maxValueBytes = 100
)

// chart collects a series for each field in a device's messages. The messages of each topic must be added newest first.
type chart struct {
	step     int64 // between two points, in milliseconds; 0: only the latest values are kept
	series   map[[2]string]*DeviceSeries
	messages int
}

// isAnnouncement reports whether a topic carries discovery data or debug output, rather than values.
func isAnnouncement(topic string) bool {
	isHomeAssistantConfig := strings.HasPrefix(topic, "homeassistant/") && strings.HasSuffix(topic, "/config")
	return isHomeAssistantConfig || strings.HasSuffix(topic, "/debug") ||
		strings.Contains(topic, "/discover") || strings.HasSuffix(topic, "/announce")
}

// isCommand reports whether a topic carries commands to a device. Commands are not shown as values of their sender.
func isCommand(topic string) bool {
	levels := strings.Split(topic, "/")
	isVerb := func(level string) bool { return level == "set" || level == "get" || level == "command" }
	isCall := strings.HasSuffix(topic, "/rpc") && !strings.HasSuffix(topic, "/events/rpc")
	return isCall || slices.Contains(levels, "cmnd") || slices.ContainsFunc(levels[max(1, len(levels)-2):], isVerb)
}

func (c *chart) add(m *recorder.Record) {
	c.messages++
	if len(m.Payload) == 0 || len(m.Payload) > traffic.MaxJSON || isAnnouncement(m.Topic) || isCommand(m.Topic) {
		return
	}
	fields, err := reading.Values(m.Payload)
	if err != nil {
		return
	}
	for f, value := range fields {
		text, numeric := textOf(f, value)
		if text == "" {
			continue
		}
		s := c.series[[2]string{m.Topic, f.Path}]
		if s == nil && len(c.series) < maxSeries {
			latest := DeviceValue{Name: nameOf(m.Topic, f.Path), Value: text, Topic: m.Topic, At: m.Time()}
			latest.Unit = statedUnit(fields, f.Path)
			s = &DeviceSeries{DeviceValue: latest, Numeric: numeric, field: f.Path, older: text}
			if c.series == nil {
				c.series = map[[2]string]*DeviceSeries{}
			}
			c.series[[2]string{m.Topic, f.Path}] = s
		}
		if s != nil {
			s.count++
		}
		if s != nil && c.step > 0 && numeric == s.Numeric {
			s.add(m.Millis, c.step, text, f.Number)
		}
	}
}

// textOf formats a field's value for display, or returns "" if it cannot be displayed. numeric reports whether the
// value is a number.
func textOf(f reading.Field, value any) (text string, numeric bool) {
	switch v := value.(type) {
	case nil:
		return "", false
	case bool:
		return strconv.FormatBool(v), false
	case int, int64, json.Number: // a float would change the last digits of an identifier
		return phrase.Shorten(fmt.Sprint(v), maxValueBytes), f.Skipped == ""
	case string:
		v = strings.TrimSpace(v)
		if !utf8.ValidString(v) || len(v) > reading.MaxName {
			return "", false
		}
		_, err := strconv.ParseFloat(v, 64) // ON and OFF stand for numbers, too
		return phrase.Shorten(v, maxValueBytes), f.Skipped == "" && err == nil
	}
	return phrase.Shorten(strconv.FormatFloat(f.Number, 'f', -1, 64), maxValueBytes), f.Skipped == ""
}

// nameOf returns the display name of a value: the last element of the field's path or, if there is no path, the last
// meaningful level of the topic.
func nameOf(topic, path string) string {
	if path != "" {
		last := path[strings.LastIndexByte(path, '.')+1:]
		if _, err := strconv.Atoi(last); err == nil {
			return path
		}
		return last
	}
	levels := strings.Split(topic, "/")
	last := len(levels) - 1
	if last > 1 && (levels[last] == "state" || levels[last] == "value") {
		last--
	}
	if _, err := strconv.Atoi(levels[last]); err == nil && last > 0 { // a channel, as in relay/0
		return phrase.Shorten(levels[last-1]+"/"+levels[last], maxValueBytes)
	}
	return phrase.Shorten(cmp.Or(levels[last], topic), maxValueBytes)
}

func (s *DeviceSeries) add(at, step int64, text string, number float64) {
	switch n := len(s.Points); {
	case !s.Numeric:
		if text != s.older && (len(s.Changes) == 0 || s.Changes[len(s.Changes)-1]-s.last >= step) {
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
		if n < maxPoints/10 || int64(s.Points[n-1][0])-at >= step { // a new device has a chart at once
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

// readLatest adds to each chart the last few messages that its device sent before the given time.
func (a *API) readLatest(ctx context.Context, charts map[*subject]*chart, before time.Time) error {
	const enough = 30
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
	return h.ReadBack(ctx, recorder.Period{From: before.Add(-latestWithin), To: before}, of, func(m *recorder.Record) bool {
		for _, x := range []*subject{byClient[m.Client], byTopic[m.Topic]} {
			if c := charts[x]; c != nil && c.messages < enough {
				c.add(m)
				// Messages that are much older than its latest are not worth further files.
				if c.messages == enough || (len(c.series) > 0 && c.messages > 1 && c.spans(m) > time.Hour) {
					x.removeMessages(of)
				}
			}
		}
		return len(of.Clients)+len(of.Topics) > 0
	})
}

// spans returns how much older m is than the newest value in the chart.
func (c *chart) spans(m *recorder.Record) (d time.Duration) {
	for _, s := range c.series {
		d = max(d, s.At.Sub(m.Time()))
	}
	return d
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
			charts[subjects[i]] = new(chart)
			all = append(all, subjects[i])
		}
	}
	ctx, cancel := context.WithTimeout(request, shortRead)
	defer cancel()
	traced := a.trace(ctx, all, now.Add(-day))
	ctx, cancel = context.WithTimeout(request, shortRead)
	defer cancel()
	incomplete, err := tooSlow(request, cmp.Or(a.readLatest(ctx, charts, now), traced))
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
