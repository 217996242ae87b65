package config

import (
	"fmt"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/fault"
	"go.yaml.in/yaml/v3"
)

// userQuotas reads the quotas of users, or roles: a section for each name.
func (f file) userQuotas(kind string, all *yaml.Node) {
	if isNull(all) {
		return
	}
	f.pairs(all, kind+" in section quotas", func(name, val *yaml.Node) {
		f.users = append(f.users, userSection{kind == "roles", name.Value, f.ownSection("quotas", name, val)})
	})
}

// userSection is a section of one user, or of a role.
type userSection struct {
	role bool
	name string
	own  *section
}

// with returns the configuration with the keys of the given sections applied. Later sections override earlier ones.
func (l *loader) with(own ...*section) Config {
	merged := l.cfg
	for _, s := range own {
		for _, k := range s.keys {
			k.Value(&merged).Set(k.Value(&s.cfg))
		}
	}
	return merged
}

// mergeQuotas merges the quotas of listeners, users and roles with section quotas. The order of precedence is user,
// role, listener, section.
func (l *loader) mergeQuotas() {
	all := section{cfg: l.cfg, places: l.places}
	for _, k := range l.keys {
		if s, _ := k.section(); s == "quotas" && l.set[k.Name] != 0 {
			all.keys = append(all.keys, k)
		}
	}
	l.checkBounds(&all)
	for i, own := range l.own {
		if s := own["quotas"]; s != nil {
			l.checkBounds(s)
			q := l.with(s).Quotas
			l.cfg.Listeners[i].Quotas = &q
		}
	}
	users := slices.DeleteFunc(slices.Clone(l.users), func(u userSection) bool { return u.role })
	roles := slices.DeleteFunc(l.users, func(u userSection) bool { return !u.role })
	for _, u := range append(users, roles...) { // the first match applies
		l.checkBounds(u.own)
		l.checkUser(u)
		q := UserQuotas{User: u.name}
		if u.role {
			q = UserQuotas{Role: u.name}
		}
		for i, own := range l.own {
			if s := own["quotas"]; s != nil {
				q.Listener, q.Quotas = l.cfg.Listeners[i].URL, l.with(s, u.own).Quotas
				l.cfg.UserQuotas = append(l.cfg.UserQuotas, q)
			}
		}
		q.Listener, q.Quotas = "", l.with(u.own).Quotas
		l.cfg.UserQuotas = append(l.cfg.UserQuotas, q)
	}
}

// checkBounds reports quotas that are too small to work, or that have no effect because section limits is lower.
func (l *loader) checkBounds(s *section) {
	for _, k := range s.keys {
		_, name := k.section()
		limit, ok := l.byName("limits."+name, func(k Key) string { return k.Name })
		if !ok {
			continue
		}
		own, all := k.Value(&s.cfg).Int(), limit.Value(&l.cfg).Int()
		switch {
		case own == 0:
		case own < limit.min:
			least, _ := limit.Bounds()
			l.fault(s.places[k.Name], k.Name+": "+k.format(&s.cfg)+" is too little",
				"write "+least+" or more, or 0 to use the value in section limits")
		case own > all && (all > 0 || name == "topic_alias_maximum"):
			l.fault(s.places[k.Name],
				fmt.Sprintf("%s: %s has no effect, because %s is %s", k.Name, k.format(&s.cfg), limit.Name, limit.format(&l.cfg)),
				"raise "+limit.Name+", and limit the other clients in section quotas")
		}
	}
}

// checkUser reports errors in the quotas of a user or role.
func (l *loader) checkUser(u userSection) {
	switch {
	case u.name == "":
		l.fault(u.own.at, "section quotas: a user or role without a name",
			"quotas for clients without a user name belong directly in section quotas")
	case u.role && l.cfg.Authorization.Policy == "":
		l.fault(u.own.at, "section quotas: there is no role "+fault.Quote(u.name)+", as there are no access rules",
			"name their file as policy in section authorization")
	}
	for _, k := range u.own.keys {
		if strings.HasPrefix(k.Name, "quotas.listener_") {
			_, name := k.section()
			l.fault(u.own.places[k.Name], name+" is not for users or roles",
				"write it in section quotas, or in the listener's own: all clients of a listener share it")
		}
	}
}
