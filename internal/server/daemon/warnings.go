package daemon

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/myelin-mqtt/myelin/internal/access/acl"
	"github.com/myelin-mqtt/myelin/internal/access/auth"
	"github.com/myelin-mqtt/myelin/internal/base/budget"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/setting"
	"github.com/myelin-mqtt/myelin/internal/server/accounts"
	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/internal/server/part"
)

// Warnings returns the settings in c that are valid but probably unintended. c must have passed Check. Most of
// the warnings are also logged at startup and at each reload.
func Warnings(c config.Config, parts []part.Part) fault.Faults {
	rules, _ := loadRules(c) // Check has reported the errors
	all := slices.Concat(emptyFile(c), openListeners(c), needlessPermission(c), doubtfulRules(c, rules), serviceWithoutTopics(c))
	if c.Source.File != "" {
		all = append(all, fault.Of(checkData(c))...)
	}
	for _, p := range parts {
		if p.Warnings != nil {
			all = append(all, p.Warnings(c)...)
		}
	}
	return append(all, oversizedRetain(c, budget.Memory(c.Broker.MaxMemory))...)
}

// emptyFile returns a fault if the configuration file has no settings, because it was probably truncated.
func emptyFile(c config.Config) fault.Faults {
	if c.Source.EmptyFile == "" {
		return nil
	}
	return fault.Faults{{Where: c.Source.EmptyFile, What: "the file has no settings", Hint: "restore it, or write `{}` for the defaults"}}
}

// openListeners returns a warning for each listener without authentication that other machines can reach, and that
// checkPublicListeners permits for another reason than allow_unauthenticated.
func openListeners(c config.Config) (all fault.Faults) {
	for i, at := range c.Source.Listeners {
		if l := c.Listeners[i]; !l.Local() && l.Unguarded(c) && !c.AllowUnauthenticated {
			all = append(all, publicListener(at, l))
		}
	}
	return all
}

// needlessPermission returns a warning if allow_unauthenticated is set, but applies to no listener.
func needlessPermission(c config.Config) fault.Faults {
	if !c.AllowUnauthenticated || hasUnguardedListener(c) {
		return nil
	}
	return fault.Faults{{
		Where: "allow_unauthenticated",
		What:  "every listener has authentication, which still applies",
		Hint:  "remove the setting, because it would open the broker if the authentication settings were lost",
	}}
}

// serviceWithoutTopics returns a warning if a service admits clients, and no setting gives them a topic.
func serviceWithoutTopics(c config.Config) fault.Faults {
	if !c.StoredUsers || c.Authorization.Policy != "" || !c.UsesMethod(auth.Service) || c.Authentication.Service.GivesTopics() {
		return nil
	}
	return fault.Faults{{
		Where: c.Source.File,
		What:  "the auth_http service only authenticates, so its clients cannot use any topic unless its response includes rules",
		Hint: "set authorization.policy to a file with a rule such as `rules: [{allow: both, topics: [\"devices/%u/#\"]}]`, " +
			"which also applies to stored users; `rules: []` silences this warning",
	}}
}

// doubtfulRules returns a warning for each deny rule in p that seems to match nothing. p may be nil.
func doubtfulRules(c config.Config, p *acl.Policy) fault.Faults {
	if p == nil {
		return nil
	}
	if c.Authentication.PasswordFile == "" || c.StoredUsers || c.UsesMethod(auth.JWT, auth.Service) ||
		slices.ContainsFunc(c.Listeners, config.Listener.NamesUsers) {
		return p.Lint(nil) // no file lists all users
	}
	return p.Lint(auth.InFile(c.Authentication.PasswordFile))
}

// oversizedRetain returns a warning for each limit of retained messages that allows more than the memory has room for.
func oversizedRetain(c config.Config, memory budget.Memory) (all fault.Faults) {
	room := memory.ForRetained()
	if room == 0 {
		return nil
	}
	warn := func(key, value, fits string) {
		all = append(all, fault.Fault{
			Where: c.Source.File,
			What:  key + " is " + value + ", but the memory limit allows only about " + fits,
			Hint:  "remove " + key + ", so that it follows limits.memory, or raise that limit",
		})
	}
	r := c.Broker.Retain
	if r.MaxBytes > room {
		warn("retain.max_bytes", setting.Size(r.MaxBytes).String(), setting.Size(cmp.Or(room&^(1<<20-1), room)).String())
	}
	if most := budget.RetainedMessages(room); r.MaxMessages > most {
		warn("retain.max_messages", strconv.Itoa(r.MaxMessages), strconv.Itoa(most))
	}
	return all
}

// warnOfRetainLimits logs a warning if the limits for retained messages exceed the effective memory limit, which may
// come from a container.
func (d *daemon) warnOfRetainLimits(c config.Config) {
	memory := cmp.Or(budget.Memory(c.Broker.MaxMemory), budget.OfProgram())
	oversizedRetain(c, memory).Log(d.Log.Warn, "retained messages may exceed the memory limit")
}

// warnOfQuotaRoles logs the quotas whose role is neither stored nor in the ACL file. That is no error, because the role
// may be added later. The role of a kind counts as known, because its first device adds it.
func (d *daemon) warnOfQuotaRoles(c config.Config) {
	if d.Identities == nil { // loadRules refuses such a quota
		return
	}
	var known []string
	for r := range d.Identities.Roles() {
		known = append(known, r.Name)
	}
	for _, k := range accounts.Kinds() {
		known = append(known, k.Name)
	}
	var all fault.Faults
	for _, q := range c.Broker.Quotas {
		if q.Roles == nil || q.Listeners != nil {
			continue
		}
		if role := q.Roles[0]; !slices.Contains(known, role) && d.Rules.Policy().PlaceOfRole(role) == "" {
			hint := fault.Suggest(role, known, "`myelin ctl role list` lists the roles")
			all = append(all, fault.Fault{Where: "quotas.roles." + role, What: "there is no such role", Hint: hint})
		}
	}
	all.Log(d.Log.Warn, "a quota may apply to nobody")
}

// warnOfOpenListeners logs the listeners that lack authentication. It also warns of an empty configuration file, which
// may have lost its authentication settings.
func (d *daemon) warnOfOpenListeners(c config.Config) {
	emptyFile(c).Log(d.Log.Warn, "the defaults apply")
	openListeners(c).Log(d.Log.Warn, "other machines may connect without authentication")
	needlessPermission(c).Log(d.Log.Warn, "a setting has no effect")
}
