package devices

import (
	"context"
	"time"

	"github.com/myelin-mqtt/myelin/internal/access/acl"
	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/core/privileged"
	"github.com/myelin-mqtt/myelin/internal/forward"
	recorder "github.com/myelin-mqtt/myelin/internal/forward/history"
	"github.com/myelin-mqtt/myelin/internal/observe/current"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/feed"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/lookback"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/visits"
	"github.com/myelin-mqtt/myelin/internal/parts/diagnosis"
	"github.com/myelin-mqtt/myelin/internal/parts/history"
	"github.com/myelin-mqtt/myelin/internal/parts/users"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/internal/server/metrics"
	"github.com/myelin-mqtt/myelin/internal/server/part"
	"github.com/spf13/cobra"
)

// Part describes the devices feature for the list of parts in package main. It must come after the monitor's part,
// whose API it uses.
func Part() part.Part {
	return part.Part{
		Name: "devices", New: newService, Operations: func(o *api.Options) { new(API).Extend(o) },
		Metrics: new(service).metrics,
		Ctl:     map[string]part.Ctl{"device-list": listCommand, "watch-device": watchCommand, "device-remove": removeCommand},
	}
}

// listCommand makes `ctl device list` request a flat list. A nested list hides some children, and a terminal has no
// button to show them.
func listCommand(c *cobra.Command, o api.Operation, params map[string]any) part.Around {
	params["flat"] = true
	c.Flags().Lookup("flat").Hidden = true
	return func(_ *api.Caller, call part.Call) error { return call(c.Context(), o) }
}

// watchCommand hides the flag --user of `ctl device watch`, whose argument names a user just as well.
func watchCommand(c *cobra.Command, o api.Operation, _ map[string]any) part.Around {
	c.Flags().Lookup("user").Hidden = true
	return func(_ *api.Caller, call part.Call) error { return call(c.Context(), o) }
}

type service struct {
	*part.Host
	API
	removals <-chan struct{} // see removed.List.Follow
}

func newService(h *part.Host) part.Service {
	s := &service{Host: h}
	return part.Service{
		Name: "the list of devices", UseCatalog: s.useCatalog, Start: s.start, Extend: s.extend, Metrics: s.metrics,
		Reloaded: func(c config.Config) { s.values.Reloaded(config.Of[history.Settings](c)) },
	}
}

// extend adds the API operations, and lets the monitor ask about watched devices.
func (s *service) extend(o *api.Options) {
	s.Extend(o)
	part.Find[diagnosis.API](s.Host).Records = &s.records
	s.answerMonitor(func() *api.Server { return s.Web })
	if s.monitor != nil {
		s.monitor.Users = s.values.UsersForRules()
	}
}

func (s *service) useCatalog() (err error) {
	if s.Catalog != nil {
		s.removals, err = s.removed.Follow(s.Catalog, s.Log)
	}
	return err
}

// start begins to record when clients connect and disconnect, and to save these records periodically.
func (s *service) start(ctx context.Context) (stop func(), err error) {
	s.users = &part.Find[users.Service](s.Host).API
	s.history = part.Find[history.API](s.Host)
	s.table = s.Identities
	s.reach = s.Reach
	s.presence = s.Started.Broker.SysClients
	dir := ""
	if s.Started.Durability != "memory" {
		dir = s.Started.Data
	}
	s.started = time.Now()
	var stopVisits func()
	s.visits, stopVisits = visits.Start(s.Broker, s.table, &s.removed, dir, s.Log)
	s.records = lookback.Records{
		History: s.history, Visits: s.visits, Removed: &s.removed, Users: s.table,
		InFile: func(user string) bool { return s.Authenticator.PlaceOf(user) != "" },
	}
	stopJournal := s.records.Start(s.Broker, dir, s.Log)
	stopFeed := s.startFeed()
	stopHearing := func() {}
	if s.Started.Node == "" {
		stopHearing = s.values.HearDetectors(ctx)
	}
	s.users.Remove = s.removeUser
	privileged.Of(s.Broker).DiscardWillsOf(s.removed.IsLeaving)
	stopFollowing := background.Start(ctx, s.followRemovals)
	return func() {
		stopFollowing()
		stopHearing()
		stopFeed()
		stopJournal()
		stopVisits()
	}, nil
}

// followRemovals applies the removals of other nodes, until ctx ends.
func (s *service) followRemovals(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.removals:
			s.applyRemovals()
		}
	}
}

// startFeed makes the table of current values.
func (s *service) startFeed() (stop func()) {
	o := s.feedOptions(s.Broker)
	o.Log = s.Log
	o.MayPublish = s.rulesAllow
	s.values = feed.New(o)
	if s.history.Store == nil {
		return func() {}
	}
	queue := forward.SessionOf(recorder.Name, s.Started.Node)
	return s.values.Start(s.history.Store, queue, config.Of[history.Settings](s.Started), s.Started.Data)
}

// rulesAllow implements feed.Options.MayPublish.
func (s *service) rulesAllow(who current.Sender, topic string) bool {
	q := acl.Query{User: who.User, Client: who.Client, Publish: true, Topic: topic}
	var grant any
	if c, ok := s.Broker.ConnectedClient(who.Client); ok && c.Username == who.User {
		grant = c.Grant
		q.Address = c.Address
		q.Listener = c.Listener
		q.TLS = acl.Encrypted(c.Listener)
	} else if who.User != "" && s.Authenticator.MayAskService(who.User) { // its rights come with its login
		return false
	}
	decision, _ := s.Rules.Explain(&q, grant)
	return decision.Allow
}

func (s *service) metrics(to *metrics.Scrape) {
	to.Value("activity_omitted_total", float64(s.records.Journal.Omitted()), "Refusals and drops that came too fast for device activity.")
	ignored := to.Metric("declarations_ignored_total", "Discovery messages that were invalid or exceeded the capacity limit.")
	if s.values != nil {
		ignored.Add(float64(s.values.IgnoredDeclarations()))
	}
}
