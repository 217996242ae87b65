package daemon

import (
	"reflect"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/config"
)

// clientLimits translates the limits of a quota. The fields of both structs have the same names.
func clientLimits(l config.ClientLimits) (b broker.Bounds) {
	for f, setting := range reflect.ValueOf(l).Fields() {
		convert(reflect.ValueOf(&b).Elem().FieldByName(f.Name), setting)
	}
	return b
}

// quotas returns the quotas of users, roles, listeners and all other clients, in this order. The first match applies.
func quotas(c config.Config) []broker.Quota {
	var all []broker.Quota
	for _, u := range c.UserQuotas {
		q := quotaOf(u.Quotas)
		if u.User != "" {
			q.Users = []string{u.User}
		} else {
			q.Roles = []string{u.Role}
		}
		if u.Listener != "" {
			q.Listeners = []string{u.Listener}
		}
		all = append(all, q)
	}
	for _, l := range c.Listeners {
		if l.Quotas != nil {
			q := quotaOf(*l.Quotas)
			q.Listeners = []string{l.URL}
			all = append(all, q)
		}
	}
	if c.Quotas != config.Default().Quotas {
		all = append(all, quotaOf(c.Quotas))
	}
	return all
}

func quotaOf(q config.Quotas) broker.Quota {
	rates := func(r config.Rates) broker.Rates {
		return broker.Rates{
			MessagesIn:  float64(r.MessagesIn),
			BytesIn:     float64(r.BytesIn),
			MessagesOut: float64(r.MessagesOut),
			BytesOut:    float64(r.BytesOut),
		}
	}
	over := map[string]broker.OverQuota{"slow": broker.Slow, "refuse": broker.RefuseMessages, "disconnect": broker.Disconnect}
	return broker.Quota{
		Client: rates(q.Client), User: rates(q.User), Listener: rates(q.Listener), Over: over[q.Over],
		Bounds: clientLimits(q.ClientLimits),
	}
}
