package monitor

import (
	"context"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/monitor/alert"
	"github.com/myelin-mqtt/myelin/internal/monitor/series"
	"github.com/myelin-mqtt/myelin/internal/monitor/track"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// DeviceInfo is the state of a device for a probe at a location.
type DeviceInfo struct {
	Device   string    `json:"device"`
	Probe    string    `json:"probe"`
	Location string    `json:"location"`
	State    string    `json:"state" doc:"heard or silent, online or offline, matching (for a probe of the kind value), or gone (removed by forget-device or forget_after and no longer counted)."`
	Heard    time.Time `json:"heard,omitzero" doc:"Time of the device's last message, excluding retained copies."`
	Offline  time.Time `json:"offline_since,omitzero" doc:"When the device went offline, or when the monitor first noticed."`
	Usual    int64     `json:"usual_period,omitempty" unit:"seconds" doc:"Median interval between the device's recent messages, in seconds."`
	Limit    int64     `json:"limit,omitempty" unit:"seconds" doc:"Maximum time silent or offline, in seconds."`
	Topic    string    `json:"topic,omitempty" wide:"1" doc:"Topic that the device publishes to. Absent if only an agent knows it."`
	Words    string    `json:"words,omitempty" doc:"For the state matching: the device's values and their limits."`
}

func deviceInfo(d *monitor.Device) DeviceInfo {
	x := DeviceInfo{
		Device:   d.Device,
		Probe:    d.Probe,
		Location: d.Location,
		State:    d.State,
		Heard:    d.Heard,
		Offline:  d.Since,
		Usual:    api.Seconds(d.Usual + time.Second/2),
		Limit:    api.Seconds(d.Limit),
		Topic:    d.Topic,
		Words:    d.Words,
	}
	if d.State == track.DeviceMatching {
		x.Offline = time.Time{}
	}
	return x
}

type devicesIn struct {
	Probe    string `query:"probe" doc:"Only devices of this probe; * is a wildcard. Empty: all."`
	Location string `query:"location" doc:"Only devices at this location."`
	Match    string `query:"match" doc:"Only devices whose name contains this text, ignoring case."`
	Silent   bool   `query:"silent" doc:"Only silent or offline devices."`
	api.Paging
}

func devices(_ context.Context, m Monitoring, in *devicesIn) (page api.Page[DeviceInfo], err error) {
	from, err := api.ParseCursor[[3]string](in.Cursor)
	if err != nil {
		return page, err
	}
	var behind monitor.Device
	behind.Probe = from[0]
	behind.Location = from[1]
	behind.Device = from[2]
	match := strings.ToLower(in.Match)
	all := m.Monitor.DevicesAndMatches(behind, in.Limit+1, func(of series.Series, d *track.DeviceState) bool {
		switch {
		case in.Probe != "" && !alert.Like(in.Probe, of.Probe),
			in.Location != "" && in.Location != of.Location,
			in.Silent && !d.Missing():
			return false
		}
		return match == "" || strings.Contains(strings.ToLower(d.Device), match)
	})
	if len(all) > in.Limit { // one more shows whether there is a next page
		all = all[:in.Limit]
		last := all[in.Limit-1]
		page.Next = api.FormatCursor([3]string{last.Probe, last.Location, last.Device})
	}
	for i := range all {
		page.Items = append(page.Items, deviceInfo(&all[i]))
	}
	return page, nil
}

type forgetDeviceIn struct {
	Probe  string `path:"probe" doc:"Name of the probe."`
	Device string `query:"device" doc:"Device name, as listed by devices."`
}

// ForgottenDevice names a device that a probe has stopped monitoring.
type ForgottenDevice struct {
	Device string `json:"device"`
	Probe  string `json:"probe"`
}

func (a *API) forgetDevice(_ context.Context, m Monitoring, in *forgetDeviceIn) (ForgottenDevice, error) {
	if in.Device == "" {
		return ForgottenDevice{}, api.BadRequest("device: a name is required",
			"`myelin ctl probe devices --silent` lists missing devices")
	}
	for _, rule := range m.Monitor.Rules() {
		for _, x := range rule.Matches {
			if rule.Probe == in.Probe && x.Device == in.Device && a.ForgetAlarm != nil {
				a.ForgetAlarm(rule.Target, x.Topic, x.Quantity().Field)
			}
		}
	}
	return ForgottenDevice{in.Device, in.Probe}, m.Monitor.ForgetDevice(in.Probe, in.Device)
}
