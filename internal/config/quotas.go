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

// with is the configuration with what own sections have in place of the same keys;
// the last has the last word.
func (l *loader) with(own ...*section) Config {
	merged := l.cfg
	for _, s := range own {
		for _, k := range s.keys {
			k.Value(&merged).Set(k.Value(&s.cfg))
		}
	}
	return merged
}

// settleQuotas gives listeners and users with sections of their own what those
// leave out. A key comes from the user's section, or else from that of the role, else the
// listener's, else the section's.
func (l *loader) settleQuotas() {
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
	for _, u := range append(users, roles...) { // the first that fits counts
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

// checkBounds finds what never counts, as section limits allows less, and what
// no client could live with.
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
				"write "+least+" or more, or 0 for that of section limits")
		case own > all && (all > 0 || name == "topic_alias_maximum"):
			l.fault(s.places[k.Name],
				fmt.Sprintf("%s: %s never counts, as %s is %s", k.Name, k.format(&s.cfg), limit.Name, limit.format(&l.cfg)),
				"raise "+limit.Name+", and bound everybody else in section quotas")
		}
	}
}

// checkUser finds what a user cannot have.
func (l *loader) checkUser(u userSection) {
	switch {
	case u.name == "":
		l.fault(u.own.at, "section quotas: a user or role without a name",
			"what is for clients without one stands in section quotas itself")
	case u.role && l.cfg.Authorization.Policy == "":
		l.fault(u.own.at, "section quotas: there is no role "+fault.Quote(u.name)+", as there are no access rules",
			"name their file as policy in section authorization")
	}
	for _, k := range u.own.keys {
		if strings.HasPrefix(k.Name, "quotas.listener_") {
			_, name := k.section()
			l.fault(u.own.places[k.Name], name+" is not for users or roles",
				"write it in section quotas, or in the listener's own: whoever comes by a listener shares it")
		}
	}
}
