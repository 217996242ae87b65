package devices

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	recorder "github.com/myelin-mqtt/myelin/internal/forward/history"
	"github.com/myelin-mqtt/myelin/internal/observe/journal"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/activity"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/feed"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/series"
	"github.com/myelin-mqtt/myelin/internal/payload/reading"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

type activityIn struct {
	deviceIn
	Show string `query:"show" def:"all" enum:"all,messages,connections,problems" doc:"messages: messages and commands; connections: connections and their refusals; problems: all refusals, denials and drops."`
	At   string `query:"at" doc:"Start one minute after this time, such as 2026-12-20T14:03:00Z, and go back from there."`
	api.Paging
}

// DeviceEvent is an item of a device's activity or queue.
type DeviceEvent = activity.DeviceEvent

// DeviceActivity is a page of the events of a device.
type DeviceActivity struct {
	api.Page[DeviceEvent]
	History    bool   `json:"history" doc:"The broker keeps a history. Otherwise only the last connection and the messages since the last request are available."`
	Incomplete string `json:"incomplete,omitempty" doc:"Why the result may be incomplete."`
}

// Note returns a remark about the list, or "".
func (l DeviceActivity) Note() string { return l.Incomplete }

// eventOf converts a message from the history into an event of the device.
func (x *subject) eventOf(m *recorder.Record) (e DeviceEvent) {
	switch {
	case strings.HasPrefix(m.Topic, store.PresencePrefix):
		p, _ := store.ReadPresence(m.Payload) // only the broker publishes there
		e = activity.Connection(m.Time(), p.Client, p.IsOnline(), p.Address, p.Reason)
		e.AddTraffic(p.Traffic)
	case x.source == fromZigbee && m.Topic != x.topic:
		e = activity.Connection(m.Time(), "", reading.IsOnline(m.Payload), "", "")
	default:
		e = x.sentEvent(m)
	}
	e.SetNumber(m.Number)
	return e
}

// sentEvent converts a message of the device into an event, with its main values.
func (x *subject) sentEvent(m *recorder.Record) DeviceEvent {
	e := activity.Message(m.Time(), m.Client, &m.Message)
	e.Values = slices.DeleteFunc(series.Brief(x.profile().Ranked(x.reader().ValuesIn(feed.MessageOf(m)))), func(v series.DeviceValue) bool {
		return e.Payload != nil && v.Value == strings.TrimSpace(*e.Payload) // the payload is only this value
	})
	return e
}

func (a *API) activity(request context.Context, s *api.Server, in *activityIn) (page DeviceActivity, _ error) {
	from, wrong := api.ParseCursor[activity.Cursor](in.Cursor)
	at, wrongTime := api.ReadPastTime("at", in.At)
	r, e, err := a.find(request, s, in.Device)
	if err := cmp.Or(wrong, wrongTime, err); err != nil || s.Broker() == nil {
		return page, err
	}
	x := r.subject(e)
	if e.source == fromProbe {
		x = r.valueSubject(e, a.topicOf(r, e))
	}
	period := recorder.Period{Before: from.Number}
	if !at.IsZero() {
		period.To = at.Add(time.Minute)
	}
	h := a.recorded()
	page.History = h != nil
	var recorded, others []DeviceEvent
	if h != nil && in.Show != "problems" {
		recorded, err = a.readActivity(request, h, x, in, period)
		page.Incomplete, err = tooSlow(request, err)
	} else if in.showsMessages() {
		for _, m := range a.follow(x) {
			others = append(others, x.sentEvent(&m))
		}
	}
	if err == nil && in.showsMessages() {
		commands := a.commandsOf(s.Broker(), r, x)
		noLedger := findLedger(request, s.Broker(), commands)
		period.From = x.from(cmp.Or(period.To, time.Now()).Add(-latestWithin))
		recorded, others, err = commands.Add(request, recorded, others, activity.Wanted{Period: period, From: from, N: in.Limit + 1})
		var slow string
		slow, err = tooSlow(request, err)
		page.Incomplete = cmp.Or(page.Incomplete, slow, noLedger)
	}
	if at := cmp.Or(e.connectedAt(), e.reported.lastSeen); in.showsConnections() && !a.recordsPresence() && e.ID != "" && at != 0 {
		last := activity.Connection(timeOf(at), e.ID, e.Connected, e.Address, e.cause)
		if v := a.visits.Last(e.ID, e.User); v != nil {
			last.AddTraffic(v.Traffic)
		}
		others = append(others, last)
	}
	others = slices.DeleteFunc(others, func(e DeviceEvent) bool {
		return (e.Kind != "connected" && e.At.UnixMilli() <= x.removedAt) || (!at.IsZero() && e.At.After(period.To))
	})
	if in.Show != "messages" && (e.source == fromUser || e.source == fromClient) {
		failures, incomplete := a.failures(request, s, x.failuresQuery(in, period.To, from))
		others = append(others, failures...)
		page.Incomplete = cmp.Or(page.Incomplete, incomplete)
	}
	page.Page = activity.Merge(recorded, others, from, in.Limit)
	if h != nil && page.Next == "" && page.Incomplete == "" { // older events may have been deleted
		end := cmp.Or(period.To, time.Now())
		page.Incomplete = a.history.Incomplete(h, end.Add(-latestWithin), end)
	}
	return page, err
}

func (in *activityIn) showsMessages() bool    { return in.Show != "connections" && in.Show != "problems" }
func (in *activityIn) showsConnections() bool { return in.Show != "messages" && in.Show != "problems" }

// readActivity reads a device's events from the history, newest first. It returns up to in.Limit+1 events, so that the
// caller can tell whether another page follows.
func (a *API) readActivity(
	ctx context.Context, h *recorder.Store, x *subject, in *activityIn, period recorder.Period,
) (all []DeviceEvent, _ error) {
	ctx, cancel := context.WithTimeout(ctx, longRead)
	defer cancel()
	if x.source == fromUser { // it may have had other client identifiers
		if err := a.trace(ctx, []*subject{x}, cmp.Or(period.To, time.Now()).Add(-latestWithin)); err != nil {
			return nil, err
		}
	}
	of := newSenders()
	if in.Show != "connections" {
		x.addMessages(of)
	}
	if in.Show != "messages" {
		x.addPresence(of)
	}
	if len(of.Clients)+len(of.Topics)+len(of.Users) == 0 {
		return nil, nil
	}
	period.From = x.from(time.Unix(0, 0))
	err := h.ReadBack(ctx, period, of, func(m *recorder.Record) bool {
		if p, ok := store.ReadPresence(m.Payload); ok && x.isRemovedConnection(&p) {
			return true
		}
		all = append(all, x.eventOf(m))
		return len(all) <= in.Limit
	})
	for i := 0; i+1 < len(all); i++ {
		if all[i].Kind == "connected" && all[i+1].Kind == "disconnected" {
			all[i].OfflineFor = api.Seconds(all[i].At.Sub(all[i+1].At))
		}
	}
	return all, err
}

// failures returns the events for the entries in the journals of all nodes, and a remark if a node is missing.
func (a *API) failures(ctx context.Context, s *api.Server, q journal.Query) (all []DeviceEvent, incomplete string) {
	asked := a.answeringNodes(s)
	found, missing := a.records.Failures(ctx, s, asked, q)
	for _, f := range found {
		f.Text = phrase.Capitalize(f.Text)
		all = append(all, activity.Failure(f.Entry, isAdmin(ctx)))
	}
	for _, node := range s.OtherNodes() {
		if !slices.Contains(asked, node) {
			missing = append(missing, node)
		}
	}
	if missing != nil {
		incomplete = noAnswerFrom(missing...)
	}
	return all, incomplete
}

// failuresQuery selects the device's failures that began by the time to, unless that is zero.
func (x *subject) failuresQuery(in *activityIn, to time.Time, from activity.Cursor) journal.Query {
	q := journal.Query{To: to, Limit: in.Limit + 1}
	if x.ID != "" {
		q.Clients = []string{x.ID}
	}
	if x.source == fromUser {
		q.Users = []string{x.name}
		q.NoOtherUsers = true
	}
	if in.Show == "connections" {
		q.Actions = []journal.Action{journal.Connect}
	}
	if from.Nanos != 0 {
		q.Before = time.Unix(0, from.Nanos)
	}
	return q
}
