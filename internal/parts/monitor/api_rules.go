package monitor

import (
	"cmp"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/rule"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// MatchInfo is a value of a device that a rule objects to.
type MatchInfo struct {
	Device   string    `json:"device" doc:"Device name under this rule, as accepted by forget-device."`
	DeviceID string    `json:"device_id,omitempty" doc:"ID in the device list, if known."`
	Topic    string    `json:"topic"`
	Field    string    `json:"field,omitempty" doc:"Path of the value. Absent if the value is the whole payload."`
	Key      string    `json:"key,omitempty" doc:"Identifies a discovered value."`
	Value    string    `json:"value,omitempty"`
	Words    string    `json:"words" doc:"The value and the limit, as a sentence."`
	Text     string    `json:"text" doc:"The same sentence with a readable label and value, as the web UI shows it."`
	Since    time.Time `json:"since"`
	Notified []string  `json:"notified,omitempty" doc:"Receivers that were told of this match, by name or in a count."`
}

// Concerned names the devices that a probe or an alert is about.
type Concerned struct {
	DeviceID string      `json:"device_id,omitempty" show:"json" doc:"Device ID, if only one device is concerned."`
	Matching int         `json:"matching,omitempty" show:"json" doc:"For the kind value: the number of devices that match."`
	Matches  []MatchInfo `json:"matches,omitempty" show:"json" doc:"The 20 most recent matches."`
}

// concerned describes the devices of a probe.
func (m Monitoring) concerned(name string, devices int, matches []probe.Match) Concerned {
	id := m.Alerts.Device(name)
	c := Concerned{DeviceID: id, Matching: devices}
	for _, x := range matches {
		c.Matches = append(c.Matches, MatchInfo{
			x.Device, x.DeviceID, x.Topic, x.Field, x.Key, x.Value, x.Words, x.Readable(), x.Since, m.Alerts.Notified(name, x),
		})
	}
	if id == "" && devices == 1 && len(matches) > 0 {
		c.DeviceID = matches[0].DeviceID
	}
	return c
}

// concernedBy describes the devices of a probe with the finding of its alert, which may be nil.
func (m Monitoring) concernedBy(name string, f *probe.Finding) Concerned {
	f = cmp.Or(f, new(probe.Finding))
	return m.concerned(name, f.Devices, f.Matches)
}

// RuleStatus is the state of a probe of the kind value. For a watch it has only the device.
type RuleStatus struct {
	Condition string `json:"condition,omitempty" wide:"1" doc:"For the kind value, and from watch-device: the alert condition, in words."`
	Title     string `json:"title,omitempty" show:"json" doc:"For the kind value: the rule with a readable label and value, as the web UI shows it."`
	Status    string `json:"status,omitempty" wide:"1" doc:"For the kind value: no value seen yet, ok, matches or failing."`
	Problem   string `json:"problem,omitempty" wide:"1" doc:"For the kind value: why the last run failed. From watch-device: what can still go unnoticed."`
	Checked   int    `json:"checked,omitempty" show:"json" doc:"For the kind value: the number of devices whose values it has checked here since it was started or changed."`
	Concerned
}

// ruleStatuses returns a function that looks up the RuleStatus of a probe.
func (m Monitoring) ruleStatuses() func(name string) RuleStatus {
	rules := map[string]monitor.RuleState{}
	for _, r := range m.Monitor.RulesUpTo(probe.MaxListed) {
		rules[r.Probe] = r
	}
	return func(name string) RuleStatus {
		r := rules[name]
		devices := m.concerned(name, r.Devices, r.Matches)
		return RuleStatus{r.Condition, m.Monitor.RuleTitle(name), r.Status, r.Problem, r.Checked, devices}
	}
}

// limit parses the limit of a rule. An empty text means none.
func limit(name, text string) (x *float64, err error) {
	if text == "" {
		return x, nil
	}
	number, err := rule.ParseLimit(text)
	if err != nil {
		return nil, api.BadRequest(name+": "+fault.Quote(text)+" "+err.Error(), "for example -15, 0.5 or 1500, without a unit")
	}
	return &number, nil
}
