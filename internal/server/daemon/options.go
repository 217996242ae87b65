package daemon

import (
	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/core/messagerule"
	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/internal/core/privileged"
	"github.com/myelin-mqtt/myelin/internal/server/config"
)

// options derives the broker's options from a configuration. The caller adds runtime objects, such as the logger.
func options(c config.Config) broker.Options {
	o := c.Broker
	privileged.OptionsOf(&o).Messages = config.Of[messagerule.List](c)
	privileged.OptionsOf(&o).Outcomes = outcome.Limits(c.Outcomes)
	o.DataDir = c.Data
	o.Durability = c.Durability
	o.RefuseEmptyClientID = !c.AllowEmptyClientID
	o.Retain.Disabled = !c.Retain.Enabled
	o.AllowUnauthenticated = true // checkPublicListeners decides
	if !c.Source.QueueLimitsSet.Messages {
		o.Queue.MaxMessages = 0 // the broker has to know that the limit is its default
	}
	if !c.Source.QueueLimitsSet.Bytes {
		o.Queue.MaxBytes = 0
	}
	if !c.Source.QueueLimitsSet.TotalMessages {
		o.Queue.TotalMessages = 0
	}
	for _, l := range c.Listeners {
		own := l.Settings(c)
		own.Access.Origins = origins(l, c, own.Access.Origins)
		o.Listeners = append(o.Listeners, broker.Listener{
			URL: l.URL, Access: own.Access.Access, Socket: own.Socket, UsernameAsClientID: own.Access.UsernameAsClientID,
		})
	}
	return o
}

// origins returns the web origins whose pages may connect to the listener l. The last argument lists the configured
// origins. If that list is empty, origins chooses a default that stops other sites from misusing a visitor's browser.
// Such a site could otherwise reach a loopback listener that has no authentication, or connect with the visitor's
// client certificate.
func origins(l config.Listener, c config.Config, named []string) []string {
	switch {
	case len(named) > 0:
		return named
	case l.Local() && l.AllowsAnonymous(c):
		return []string{"local"}
	case l.TLS != nil && l.TLS.ClientCerts != "none":
		return []string{"same"}
	}
	return nil
}
