package daemon

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/access/acl"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// access answers the API's questions about users and access rules.
func (d *daemon) access() *api.Access {
	return &api.Access{Rules: d.accessRules, Users: d.accessUsers, Explain: d.explainAccess}
}

func (d *daemon) accessRules() api.AccessRules {
	c := *d.Current.Load()
	all := api.AccessRules{
		Page:           api.Page[api.AccessRule]{Items: []api.AccessRule{}},
		Subscribe:      cmp.Or(c.Authorization.Subscribe, "refuse"),
		Authentication: []api.AccessCheck{},
		Stored:         d.Identities != nil,
	}
	for _, l := range c.Listeners {
		all.Authentication = append(all.Authentication, api.AccessCheck{Listener: l.URL, Methods: d.Authenticator.Methods(l.URL)})
	}
	p := d.Rules.Policy()
	if p == nil {
		return all
	}
	all.File = p.Name
	for _, r := range p.Rules() {
		x := api.AccessRule{
			Name:      r.Name,
			Place:     fmt.Sprintf("%s:%d", r.File, r.Line),
			Effect:    "deny",
			Action:    r.Action(),
			Topics:    r.Topics,
			Users:     r.Users,
			Roles:     r.Roles,
			Anonymous: r.Anonymous,
			QoS:       int(r.QoS),
			Retain:    r.Retain,
			When:      r.When,
		}
		if r.Allow {
			x.Effect = "allow"
		}
		all.Items = append(all.Items, x)
	}
	return all
}

// accessUsers returns the users named in the password file or in the access rules, sorted by name.
func (d *daemon) accessUsers() []api.AccessUser {
	all := map[string]api.AccessUser{}
	for _, name := range d.Authenticator.Users() {
		all[name] = api.AccessUser{Name: name, Password: true}
	}
	if p := d.Rules.Policy(); p != nil {
		for _, name := range p.Users() {
			all[name] = api.AccessUser{Name: name, Password: all[name].Password}
		}
		for name, u := range all {
			u.Roles = d.Rules.Roles(name)
			all[name] = u
		}
	}
	return slices.SortedFunc(maps.Values(all), func(a, b api.AccessUser) int { return strings.Compare(a.Name, b.Name) })
}

func (d *daemon) explainAccess(q api.AccessQuestion) api.Explanation {
	got, before := d.Rules.Explain(&acl.Query{
		User:     q.User,
		Client:   q.ClientID,
		Publish:  q.Publish,
		Receive:  q.Receive,
		Topic:    q.Topic,
		QoS:      q.QoS,
		Retain:   q.Retain,
		Address:  q.Address,
		Listener: q.Listener,
		TLS:      acl.Encrypted(q.Listener),
	}, q.Grant)
	denied := got.Matched && !got.Allow
	if service := d.Authenticator.TopicService(); service != "" && !q.Connected && !denied && d.Authenticator.MayAskService(q.User) {
		got = acl.Decision{Delegated: true, Rule: service + " decides, if it admits the client"}
	}
	e := api.Explanation{
		Allowed: got.Allow,
		QoS:     int(got.QoS),
		Rule:    got.Rule,
		Before:  []api.RuleMismatch{},
		User:    q.User,
		Address: q.Address,

		ServiceDecides: got.Delegated,
	}
	for _, s := range before {
		e.Before = append(e.Before, api.RuleMismatch(s))
	}
	return e
}
