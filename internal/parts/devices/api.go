package devices

import (
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/access/identity"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/feed"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/lookback"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/removed"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/visits"
	"github.com/myelin-mqtt/myelin/internal/parts/history"
	"github.com/myelin-mqtt/myelin/internal/parts/monitor"
	"github.com/myelin-mqtt/myelin/internal/parts/users"
	"github.com/myelin-mqtt/myelin/internal/server/accounts"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// API serves the operations on devices. The zero value works, but lists only the broker's sessions and the devices that
// probes watch.
type API struct {
	// Each of these may be nil.
	monitor *monitor.API
	users   *users.API
	history *history.API
	table   *identity.Table
	visits  *visits.Table
	reach   func() accounts.Reach

	presence bool // the broker publishes presence messages

	started     time.Time
	connectedAs sync.Map // the id of a watched device to its login

	records  lookback.Records
	removed  removed.List
	applying sync.Mutex // held during applyRemovals

	values *feed.Feed // nil without a broker
	joined joined
}

// Extend adds the device operations to an HTTP server.
func (a *API) Extend(o *api.Options) {
	for _, x := range o.Offers {
		if m, ok := x.(*monitor.API); ok {
			a.monitor = m
		}
	}
	const get = http.MethodGet
	for _, x := range []api.Operation{
		api.Op("device-list", get, "/devices", api.Read,
			"List devices, starting with those that have problems. "+
				"The list includes stored users, other clients, and devices behind a gateway or heard by a probe.", a.list),
		api.Op("device", get, "/devices/{device}", api.Read,
			"Show a device's state, clients, queued messages and permissions.", a.device),
		api.Op("device-timeline", get, "/devices/{device}/timeline", api.Read,
			"Show when a device was offline, and its main values over time.", a.timeline),
		api.Op("device-activity", get, "/devices/{device}/activity", api.Read,
			"List a device's messages, commands, connections, refusals and drops, newest first.", a.activity),
		api.Op("device-remove", http.MethodDelete, "/devices/{device}", api.Admin,
			"Remove a device with its user, sessions, watches, rules, values and retained messages, and the devices behind it. "+
				"Only empty discovery messages are published. Its messages stay in the history.", a.removeDevice).With(api.Slow),
		api.Op("watch-device", http.MethodPost, "/monitor/stored-probes/device", api.Admin,
			"Alert when a device goes offline, or when one of its values is out of range or stale. "+
				"This stores a probe, which you can remove like any other.", a.watchDevice),
	} {
		if a.monitor != nil { // only its node knows what the probes hear
			x.Node = a.monitor.NodeOf
		}
		o.Operations = append(o.Operations, x.With(api.Standalone))
	}
	o.Findings = a.findings
	o.ClientsOfDevice = a.clientsOfDevice
	o.Routes = append(o.Routes, a.routeForNodes, a.records.RouteForNodes)
	o.OnClose = append(o.OnClose, a.close)
}

func (a *API) feedOptions(b *broker.Broker) feed.Options {
	filters := func(u *identity.User) []string { return a.users.Accounts.TopicsOf(u).Publish }
	return feed.Options{Broker: b, Users: a.table, PublishFilters: filters, Removed: &a.removed}
}

func (a *API) close() {
	a.joined.forget()
	if a.values != nil {
		a.values.StopFollowing()
	}
}

// isAdmin reports whether the caller may see the stored users, their rights and the stored probes.
func isAdmin(ctx context.Context) bool { return api.SenderOf(ctx).Role == api.Admin }
