package devices

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/core/privileged"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/activity"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// commandFilters returns the topic filters on which a device takes commands. These are its subscriptions, and the
// topics with its name to which its user may subscribe, because a clean session ends with its subscriptions.
func (a *API) commandFilters(b *broker.Broker, x *subject) (filters []string) {
	if x.topic != "" {
		return []string{x.topic + "/set/#", x.topic + "/get/#"}
	}
	if x.source == fromUser && a.users != nil {
		for _, f := range a.users.Accounts.TopicsOf(x.user).Subscribe {
			if slices.Contains(strings.Split(f, "/"), x.name) {
				filters = append(filters, f)
			}
		}
	}
	_ = b.SubscriptionsOf(x.ID, func(s broker.SubscriptionInfo) bool { // it fails without a session
		if s.Filter != "#" { // a client that listens to everything is not the addressee
			filters = append(filters, s.Filter)
		}
		return len(filters) < maxSubscriptions
	})
	return filters
}

// commandsOf returns the search for the commands of a device, without the ledger.
func (a *API) commandsOf(b *broker.Broker, r *roster, x *subject) *activity.Commands {
	c := &activity.Commands{
		History: a.recorded(), Clients: maps.Clone(x.clients), Filters: a.commandFilters(b, x), IsOwn: privileged.Of(b).IsOwnClient,
		IsTracked: privileged.Of(b).IsTracked,
	}
	if x.gateway != nil {
		c.Gateway = x.gateway.clients
	}
	for _, i := range x.children() {
		if id := r.all[i].ID; x.group && id != "" { // x.clients has only the first members
			c.Clients[id] = true
		}
	}
	return c
}

// findLedger gives the search the ledger, or returns why that is not possible. A node without a quorum still shows
// its history.
func findLedger(ctx context.Context, b *broker.Broker, c *activity.Commands) (incomplete string) {
	ctx, cancel := context.WithTimeout(ctx, shortRead)
	defer cancel()
	ledger, err := privileged.Of(b).Outcomes(ctx)
	if err != nil {
		return "the outcomes of commands are unavailable now, so tracked commands may be missing"
	}
	c.Ledger = ledger
	return ""
}

// clientsOfDevice implements api.Hooks.ClientsOfDevice. A gateway takes the commands of the devices behind it.
func (a *API) clientsOfDevice(ctx context.Context, s *api.Server, name string) (clientIDs []string, isKnown bool) {
	r, e, err := a.find(ctx, s, name)
	if err != nil {
		return nil, false
	}
	x := r.subject(e)
	if x.gateway != nil {
		x = x.gateway
	} else if e.details != nil && e.details.gatewayClient != 0 {
		x = r.subject(&r.all[e.details.gatewayClient-1])
	}
	return slices.Sorted(maps.Keys(x.clients)), true
}
