package daemon

import (
	"io/fs"
	"net/netip"
	"net/url"
	"reflect"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/auth"
	"github.com/myelin-mqtt/myelin/internal/config"
)

// options translates a configuration. Most fields of broker.Options name their setting in a tag; only those that need
// more than a copy appear here. The caller adds what does not come from a file.
func options(c config.Config) broker.Options {
	o := broker.Options{
		RefuseEmptyClientID: !c.AllowEmptyClientID,
		Quotas:              quotas(c),
		Shared:              strategies()[c.Shared.Strategy],
		Queue:               broker.QueueOptions{Policy: policies()[c.Queue.Policy]},
		Retain:              broker.RetainOptions{Disabled: !c.Retain.Enabled},
	}
	copySettings(reflect.ValueOf(&o).Elem(), config.Keys(), &c)
	if c.Durability != "fsync" { // the broker's default if there is a directory
		o.Durability = c.Durability
	}
	for _, l := range c.Listeners {
		own := l.Settings(c)
		o.Listeners = append(o.Listeners, broker.Listener{
			URL:                l.URL,
			Access:             access(l, c),
			Socket:             broker.Socket{Mode: fs.FileMode(own.Socket.FileMode()), Owner: own.Socket.Owner},
			UsernameAsClientID: own.Access.UsernameAsClientID,
		})
	}
	return o
}

// copySettings fills the fields of a struct that name a setting in their tag.
func copySettings(to reflect.Value, keys []config.Key, c *config.Config) {
	for f, option := range to.Fields() {
		name := f.Tag.Get("setting")
		if name == "" {
			if f.IsExported() && option.Kind() == reflect.Struct {
				copySettings(option, keys, c)
			}
			continue
		}
		k := keys[slices.IndexFunc(keys, func(k config.Key) bool { return k.Name == name })]
		convert(option, k.Value(c))
		if option.CanInt() && option.IsZero() && f.Tag.Get("default") != "" {
			option.SetInt(-1) // 0 means "none" or "no limit" in a file, but would select the broker's default
		}
	}
}

// convert sets an option to the value of a setting. A duration becomes seconds if the option is a plain number.
func convert(option, setting reflect.Value) {
	if d, ok := setting.Interface().(time.Duration); ok && option.Type() != setting.Type() {
		setting = reflect.ValueOf(d / time.Second)
	}
	option.Set(setting.Convert(option.Type()))
}

func policies() map[string]broker.QueuePolicy {
	return map[string]broker.QueuePolicy{"drop_oldest": broker.DropOldest, "drop_new": broker.DropNew, "refuse": broker.Refuse}
}

func strategies() map[string]broker.Strategy {
	return map[string]broker.Strategy{
		"round_robin": broker.RoundRobin, "random": broker.Random, "sticky": broker.Sticky, "least_inflight": broker.LeastInflight,
	}
}

// access translates a listener's section access. Package config has validated the lists.
func access(l config.Listener, c config.Config) broker.Access {
	a := l.Settings(c).Access
	list := func(texts []string) (ps []netip.Prefix) {
		for _, s := range texts {
			if p, err := config.ParsePrefix(s); err == nil {
				ps = append(ps, p)
			}
		}
		return ps
	}
	return broker.Access{
		Allow:                list(a.Allow),
		Deny:                 list(a.Deny),
		MaxConns:             a.MaxConnections,
		MaxConnsPerAddr:      a.MaxConnectionsPerAddr,
		MaxConnectingPerAddr: a.MaxConnectingPerAddr,
		Rate:                 float64(a.Rate),
		RatePerAddr:          float64(a.RatePerAddr),
		Proxies:              list(a.Proxies),
		Origins:              origins(l, c, a.Origins),
		Paths:                a.Paths,
	}
}

// origins returns the origins whose pages may connect. The default keeps other sites from using a visitor's browser to
// reach a loopback listener without authentication, or to present the visitor's client certificate.
func origins(l config.Listener, c config.Config, named []string) []string {
	methods := l.Authentication
	if len(methods) == 0 {
		methods = c.Authentication.Methods
	}
	u, err := url.Parse(l.URL)
	if err != nil || len(named) > 0 {
		return named
	}
	a, err := netip.ParseAddr(u.Hostname())
	switch here := u.Hostname() == "localhost" || err == nil && a.IsLoopback(); {
	case here && (len(methods) == 0 || slices.Contains(methods, auth.Anonymous)):
		return []string{"local"}
	case l.TLS != nil && l.TLS.ClientCerts != "none":
		return []string{"same"}
	}
	return nil
}
