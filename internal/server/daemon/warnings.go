package daemon

import (
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/access/acl"
	"github.com/myelin-mqtt/myelin/internal/access/auth"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/server/config"
)

// Warnings returns what is valid in a configuration that has passed Check, but probably not meant. The start and a
// reload log the same.
func Warnings(c config.Config) fault.Faults {
	p, _ := loadRules(c) // Check has reported the errors
	return slices.Concat(emptyFile(c), openListeners(c), doubtfulRules(c, p), doubtfulForwards(c))
}

// emptyFile returns a fault if the configuration file has no settings, because it was probably truncated.
func emptyFile(c config.Config) fault.Faults {
	if c.Source.EmptyFile == "" {
		return nil
	}
	return fault.Faults{{Where: c.Source.EmptyFile, What: "the file has no settings", Hint: "restore it, or write `{}` for the defaults"}}
}

// openListeners returns a warning for each listener that other machines can reach, if it has no method and requires no
// certificate. The method anonymous says that this is meant.
func openListeners(c config.Config) (all fault.Faults) {
	for i, at := range c.Source.Listeners {
		l := c.Listeners[i]
		if !l.Local() && !c.Identity.Enabled && len(l.Settings(c).Authentication.Methods) == 0 &&
			(l.TLS == nil || l.TLS.ClientCerts != "required") {
			all = append(all, at.With("listener "+l.URL+" accepts clients from other machines without authentication",
				"write `methods` in section authentication: password_file (see `myelin passwd`), or anonymous if this is meant"))
		}
	}
	return all
}

// doubtfulRules returns a warning for each denial that seems to match nothing. p may be nil.
func doubtfulRules(c config.Config, p *acl.Policy) fault.Faults {
	if p == nil {
		return nil
	}
	if c.Authentication.PasswordFile == "" || c.Identity.Enabled || usesMethod(c, auth.JWT, auth.Service) ||
		slices.ContainsFunc(c.Listeners, namesUsers) {
		return p.Doubts(nil) // no file lists all users
	}
	return p.Doubts(auth.InFile(c.Authentication.PasswordFile))
}

// doubtfulForwards returns a warning for each filter of a forward that seems to be mistyped, and for a history that
// keeps less than it seems to.
func doubtfulForwards(c config.Config) (all fault.Faults) {
	filters := func(at fault.Fault, who string, named bool, lists ...[]string) {
		for _, f := range slices.Compact(slices.Concat(lists...)) {
			what, hint := acl.DoubtFilter(f)
			if what == "" && !named && strings.Contains(f, "{") {
				what, hint = "takes the braces in "+fault.Quote(f)+" for ordinary characters", "write +; only sinks name levels"
			}
			if what != "" {
				all = append(all, at.With(who+" "+what, hint))
			}
		}
	}
	for _, b := range c.Bridges {
		var rules []string
		for _, r := range slices.Concat(b.Out, b.In, b.Both) {
			rules = append(rules, r.Local, r.Remote)
		}
		filters(b.At, "bridge "+b.Name, false, rules, b.Except)
	}
	for _, s := range c.Sinks {
		filters(s.At(), "sink "+s.Name, true, s.Topics, s.Except)
	}
	file, h := fault.Fault{Where: c.Source.File}, c.History
	filters(file, "the leaf", false, c.Leaf.Out, c.Leaf.In)
	filters(file, "the history", false, h.Topics, h.Except)
	switch usual := config.Default().History; {
	case len(h.Topics) == 0 && (h.Keep != usual.Keep || h.MaxSize != usual.MaxSize || len(h.Except) > 0):
		all = append(all, file.With("the history has settings but no topics, so it keeps nothing", `write history.topics, such as ["#"]`))
	case h.Keep < time.Hour:
		all = append(all, file.With("history.keep is only "+h.Keep.String(), "m means minutes; for a year write 365d"))
	}
	return all
}

// warnOfOpenListeners logs the listeners that lack authentication, and a file that may have lost it.
func (d *daemon) warnOfOpenListeners(c config.Config) {
	for _, f := range emptyFile(c) {
		d.log.Warn("the defaults apply", "err", f.String(), "hint", f.Hint)
	}
	for _, f := range openListeners(c) {
		d.log.Warn("other machines may connect without authentication", "err", f.String(), "hint", f.Hint)
	}
}

func (d *daemon) warnOfForwards(c config.Config) {
	for _, f := range doubtfulForwards(c) {
		d.log.Warn("a setting of a forward may be mistyped", "err", f.String(), "hint", f.Hint)
	}
}
