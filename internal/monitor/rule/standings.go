package rule

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/track"
	"github.com/myelin-mqtt/myelin/internal/payload/reading"
)

// This file lists the values that a rule checks. The rule keeps few good values, so it asks the broker for them.

// maxOtherFields limits Standings.Fields.
const maxOtherFields = 30

// States of a Standing, from the worst to the best.
const (
	StandingAlert      = "alert"
	StandingPending    = "pending" // the value is bad, but not for long enough yet
	StandingUnreadable = "unreadable"
	StandingOK         = "ok"
)

var standingOrder = []string{StandingAlert, StandingPending, StandingUnreadable, StandingOK}

// Standing is the last value of one quantity that a rule checks.
type Standing struct {
	Device   string    `json:"device"`
	DeviceID string    `json:"device_id,omitempty" wide:"1" doc:"ID in the list of devices, if the rule has looked it up."`
	State    string    `json:"state" enum:"alert,pending,unreadable,ok" doc:"Pending: the value is bad, but has raised no alert yet."`
	Value    string    `json:"value,omitempty" doc:"The last value, with its unit."`
	At       time.Time `json:"at,omitzero" doc:"When that value came. Omitted if it is unknown."`
	Above    *float64  `json:"above,omitempty" doc:"The upper limit for this device."`
	Below    *float64  `json:"below,omitempty" doc:"The lower limit for this device."`
	Since    time.Time `json:"since,omitzero" doc:"When the present trouble began."`
	Topic    string    `json:"topic" wide:"1"`
	Field    string    `json:"field,omitempty" wide:"1" doc:"Path of the value in the payload."`

	Key    string  `json:"-"` // see KeyOf
	excess float64 // how far the value is beyond its limit; negative within it
}

// Standings lists what a rule checks.
type Standings struct {
	All        []Standing // the worst first
	IsComplete bool       // false: devices with good values may be missing
	Fields     []string   // if All is empty, the fields that the rule's topics do carry
}

// KeyOf returns the Standing.Key of a value.
func KeyOf(topic, field string) string {
	return keyOf(reading.Quantity{Filter: reading.FilterOf(topic), Field: field})
}

// Standings lists the values that the rule checks. Unless mayReadUsers, it reveals nothing of roles and attributes.
func (r *Rule) Standings(mayReadUsers bool) (x Standings) {
	isDiscreet := r.usesUsers() && !mayReadUsers
	samples := map[string]*valueSample{}
	fields := map[string]bool{}
	if r.Values != nil && !r.probe.Encrypts() && !isDiscreet {
		var known []Known
		filter := (&run{Rule: r, subscribe: r.Subscribe}).filter()
		known, x.IsComplete = r.Values(func(v *reading.Reading) bool {
			if !track.IsDevice(filter, v.Topic) {
				return false
			}
			if v.Path != "" && len(fields) < maxOtherFields {
				fields[v.Path] = true
			}
			return r.covers(v.Quantity, v.Path)
		})
		for _, v := range known {
			samples[keyOf(v.Quantity)] = &valueSample{Reading: v.Reading, at: v.At}
		}
	}
	r.Lock()
	defer r.Unlock()
	for key, last := range r.latest {
		if !isDiscreet && (samples[key] == nil || r.Time != "") { // the broker does not know a reading's own time
			samples[key] = &last.valueSample
		}
	}
	for key, d := range r.All {
		if samples[key] == nil && key != awaitedKey && !d.Over && !d.Gone {
			samples[key] = d.lastSample()
		}
	}
	for key, s := range samples {
		if y, isChecked := r.standingOf(key, s, isDiscreet); isChecked {
			x.All = append(x.All, y)
		}
	}
	slices.SortFunc(x.All, func(a, b Standing) int {
		byState := cmp.Compare(slices.Index(standingOrder, a.State), slices.Index(standingOrder, b.State))
		return cmp.Or(byState, cmp.Compare(b.excess, a.excess), cmp.Compare(a.Device, b.Device), cmp.Compare(a.Key, b.Key))
	})
	if len(x.All) == 0 && !r.usesUsers() {
		x.Fields = slices.Sorted(maps.Keys(fields))
	}
	return x
}

// lastSample returns the last value of an entry.
func (d *entry) lastSample() *valueSample {
	s := &valueSample{item: d.Item}
	s.Reading = reading.Reading{Quantity: d.quantity(), Topic: d.Topic, Path: d.Path, Unit: d.Unit, Device: d.Device}
	s.Text = cmp.Or(d.Bad, d.Good)
	if d.GoodAt != 0 {
		s.Text = d.Good
	} else if d.Heard != 0 {
		s.at = time.UnixMilli(d.Heard)
	}
	return s
}

// standingOf judges a value without recording it. The table is locked.
func (r *Rule) standingOf(key string, s *valueSample, isDiscreet bool) (y Standing, isChecked bool) {
	x := r.termsOf(s.Topic, s.item)
	d := r.All[key]
	isTroubled := d != nil && !d.Over && !d.Gone && (d.Matched || r.Silent == 0)
	if !isTroubled && (!x.isJudged() || r.distrusts(&s.Reading)) {
		return y, false
	}
	own := r.with(x)
	y = Standing{Device: r.checkedName(s), DeviceID: r.DeviceID, State: StandingOK, Topic: s.Topic, Field: s.Path, Key: key}
	y.At = s.at.UTC()
	if s.taken != 0 {
		y.At = time.UnixMilli(s.taken).UTC()
	}
	switch verdict := own.judge(&s.Reading); {
	case isTroubled && d.Matched:
		y.State = StandingAlert
	case isTroubled, verdict == bad:
		y.State = StandingPending
	case verdict < good:
		y.State = StandingUnreadable
	}
	if isTroubled {
		y.Device = d.Device
		y.DeviceID = cmp.Or(r.DeviceID, d.ID)
		y.Since = time.UnixMilli(d.Away).UTC()
	}
	if !r.probe.HidesPayloads() {
		y.Value = (&observation{Topic: s.Topic, Field: s.Field, Unit: s.Unit}).describe(s.Text)
	}
	if isDiscreet {
		own = r.settings
	}
	y.Above = own.Above
	y.Below = own.Below
	y.excess = own.excess(s.Text, y.At)
	return y, true
}

// excess ranks a value: the higher, the worse.
func (c *settings) excess(text string, at time.Time) float64 {
	if c.Silent > 0 {
		return -float64(at.Unix())
	}
	worst := math.Inf(-1)
	x, skipped := reading.Number(text)
	if skipped == "" && c.Above != nil {
		worst = x - *c.Above
	}
	if skipped == "" && c.Below != nil {
		worst = max(worst, *c.Below-x)
	}
	return worst
}
