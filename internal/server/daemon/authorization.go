package daemon

import (
	"time"

	"github.com/myelin-mqtt/myelin/internal/access/acl"
	"github.com/myelin-mqtt/myelin/internal/access/auth"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/follow"
	"github.com/myelin-mqtt/myelin/internal/server/config"
)

// loadRules reads the file of access rules, and runs its tests. It returns nil if no file is configured.
func loadRules(c config.Config) (*acl.Policy, error) {
	if c.Authorization.Policy == "" {
		return nil, nil
	}
	p, faults := acl.Load(c.Authorization.Policy, c.Authorization.Format)
	if len(faults) == 0 && c.StoredUsers {
		faults = p.RunMatched() // readRules runs the remaining tests with the stored roles
	} else if len(faults) == 0 {
		faults = p.Run()
	}
	if len(faults) == 0 {
		faults = unknownRoles(p, c)
	}
	if len(faults) > 0 {
		return nil, faults
	}
	return p, nil
}

// unknownRoles returns a fault for each quota whose role is not in the access rules.
func unknownRoles(p *acl.Policy, c config.Config) (faults fault.Faults) {
	for _, q := range c.Broker.Quotas {
		if q.Roles != nil && q.Listeners == nil && !p.Knows(q.Roles[0]) && !c.StoredUsers {
			faults = append(faults, fault.Fault{
				Where: "quotas.roles." + q.Roles[0],
				What:  "there is no such role in " + c.Authorization.Policy,
				Hint:  "add it to the `roles` list there and assign it to users",
			})
		}
	}
	return faults
}

// hasAccessRules reports whether there can be access rules: in a file, in stored roles, in tokens, or from an
// authentication service.
func hasAccessRules(c config.Config) bool {
	inTokens := c.Authentication.JWT.Rules != "" && c.UsesMethod(auth.JWT)
	return c.Authorization.Policy != "" || c.StoredUsers || inTokens || c.UsesMethod(auth.Service)
}

// openRules makes the broker's Authorizer.
func (d *daemon) openRules(c config.Config) error {
	d.Rules = acl.NewAuthorizer(nil)
	take, err := d.readRules(c)
	if err == nil {
		take()
	}
	return err
}

// checkRulesEvery is how often the file of access rules is checked for changes.
const checkRulesEvery = 2 * time.Second

// followRules reads the file of access rules again when it has changed. A file with an error changes nothing, and is
// tried again at the next check.
func (d *daemon) followRules() {
	if d.rulesFile.Name == "" || !d.rulesFile.Changed() {
		return
	}
	take, err := d.readRules(*d.Current.Load())
	if err == nil {
		take()
		d.Broker.Reauthorize()
		return
	}
	if err.Error() == d.loggedRulesFault {
		return
	}
	d.loggedRulesFault = err.Error()
	fault.Of(err).Log(d.Log.Error, "access rules not reloaded")
}

// readRules reads the file of access rules, and returns a function that puts the rules into effect. After calling that
// function, call Broker.Reauthorize.
func (d *daemon) readRules(c config.Config) (take func(), err error) {
	file := follow.File{Name: c.Authorization.Policy}
	file.Read()
	p, err := loadRules(c)
	if err != nil {
		return nil, err
	}
	if d.Identities != nil {
		if failed := acl.NewAuthorizer(p).With(d.Identities).RunTests(); len(failed) > 0 {
			return nil, failed
		}
	}
	doubts := doubtfulRules(c, p)
	return func() {
		doubts.Log(d.Log.Warn, "an access rule is probably wrong")
		d.rulesFile = file
		d.loggedRulesFault = ""
		file.WarnIfStale(d.Log)
		if file.Loose() {
			d.Log.Warn("the access rules can be changed by every user of this machine", "file", file.Name)
		}
		if before := d.Rules.Ruled(); p != nil || before || c.StoredUsers {
			d.Rules.Set(p, c.Authorization.Subscribe == "filter")
			if d.Broker != nil && (p != nil || !c.StoredUsers) {
				d.Log.Info("access rules reloaded", "file", file.Name)
			}
		}
	}, nil
}
