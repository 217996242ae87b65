package daemon

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"

	"github.com/myelin-mqtt/myelin/internal/access/identity"
	"github.com/myelin-mqtt/myelin/internal/base/atomicfile"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/core/store/catalogdb"
	"github.com/myelin-mqtt/myelin/internal/core/store/disk"
	"github.com/myelin-mqtt/myelin/internal/server/config"
)

// A missing setting must not open the broker. This file refuses a configuration that would: one that lets other
// machines in unchecked, and one that lacks a safeguard which the broker had before.

// Empty files in the data directory record the safeguards that it has ever been served with.
const (
	hadAuthenticationName = "had-authentication"
	hadACLName            = "had-acl"
)

// chooseOpen ends the hint of each refusal that the setting allow_unauthenticated overrides.
const chooseOpen = "to accept every client, set `allow_unauthenticated: true` (--allow-unauthenticated)"

// safeguards says how a broker is, or was, protected.
type safeguards struct{ authentication, acl bool }

func safeguardsOf(c config.Config) safeguards {
	return safeguards{authentication: c.Authenticates(), acl: hasAccessRules(c)}
}

// RestrictsAccess reports whether c has authentication or an ACL.
func RestrictsAccess(c config.Config) bool { return safeguardsOf(c) != safeguards{} }

// OpenByDefault reports whether c accepts every client only because it has no setting for authentication.
func OpenByDefault(c config.Config) bool {
	return !c.AllowUnauthenticated && !c.Authenticates() && hasUnguardedListener(c)
}

func hasUnguardedListener(c config.Config) bool {
	return slices.ContainsFunc(c.Listeners, func(l config.Listener) bool { return l.Unguarded(c) })
}

// checkPublicListeners returns an error if c opens the broker to other machines although its user has not said so.
func checkPublicListeners(c config.Config) error {
	var faults fault.Faults
	for i, at := range c.Source.Listeners {
		if l := c.Listeners[i]; !l.Local() && !mayBePublic(l, c) {
			faults = append(faults, publicListener(at, l))
		}
	}
	return faults.Err()
}

// checkRecord returns an error if c lacks a safeguard that its data directory has been served with. It is no part of
// Check, because users also check single settings, and files that are meant for another machine.
func checkRecord(c config.Config) error {
	return checkKept(recordedSafeguards(c), c, "the data directory "+c.Data)
}

// mayBePublic reports whether the user has said who may connect to l from other machines.
func mayBePublic(l config.Listener, c config.Config) bool {
	allow := l.Settings(c).Access.Allow
	onlySome := len(allow) > 0 && !slices.ContainsFunc(allow, func(p netip.Prefix) bool { return p.Bits() == 0 })
	return !l.Unguarded(c) || c.AllowUnauthenticated || onlySome || c.Source.EarlierImport
}

// publicListener returns the fault of a listener that other machines can reach without authentication.
func publicListener(at fault.Fault, l config.Listener) fault.Fault {
	return at.With("listener "+l.URL+" is open to other machines, and has no authentication",
		"to require passwords, set `identity: {enabled: true}` (--identity-enabled); "+chooseOpen)
}

// checkKept returns an error if c lacks a safeguard that the broker had, and does not say that this is intended. The
// error begins with subject.
func checkKept(had safeguards, c config.Config, subject string) error {
	// Giving up the users includes their rules. For a broker that was open before, the ACL is the only safeguard.
	givesUpUsers := had.authentication && !c.Authenticates() && c.AllowUnauthenticated
	switch {
	case had.authentication && OpenByDefault(c):
		return fault.New(subject+" has had users, but the configuration has no authentication",
			"restore the settings, or name their file with --config; "+chooseOpen)
	case had.acl && !hasAccessRules(c) && !c.Authorization.AllowAll && !givesUpUsers:
		return fault.New(subject+" has had an ACL, but the configuration has none",
			"restore `authorization.policy` or `identity.enabled`; "+
				"to let every client use every topic, set `authorization: {allow_all: true}` (--authorization-allow-all)")
	}
	return nil
}

// recordedSafeguards returns the safeguards that the data directory has been served with. A directory that cannot be
// read has none, because the broker cannot open it either.
func recordedSafeguards(c config.Config) safeguards {
	if c.Durability == "memory" {
		return safeguards{}
	}
	has := func(name string) bool {
		_, err := os.Lstat(filepath.Join(c.Data, name))
		return err == nil
	}
	return safeguards{authentication: has(hadAuthenticationName), acl: has(hadACLName)}
}

// recordSafeguards adds the safeguards of c to the record in the data directory. The broker runs even if that fails, as
// it may on a full disk.
func (d *daemon) recordSafeguards(c config.Config) {
	if d.Started.Durability == "memory" {
		return
	}
	has := safeguardsOf(c)
	recorded := recordedSafeguards(d.Started)
	var err error
	if has.authentication && !recorded.authentication {
		err = atomicfile.Write(filepath.Join(d.Started.Data, hadAuthenticationName), nil)
	}
	if has.acl && !recorded.acl {
		err = errors.Join(err, atomicfile.Write(filepath.Join(d.Started.Data, hadACLName), nil))
	}
	if err != nil {
		d.Log.Warn("the next start cannot tell whether authentication or the ACL is missing", "err", err,
			"hint", "check the free disk space, and reload the configuration")
	}
}

// checkStoredUsers returns an error if the broker would serve a store with users to every client. It covers the stores
// whose directory has no record: those from a dump, from a cluster and from an earlier release.
func checkStoredUsers(c config.Config, catalog identity.Follower) error {
	if catalog == nil || !OpenByDefault(c) {
		return nil
	}
	hasUsers, err := identity.HasUsers(catalog)
	if err != nil {
		return fmt.Errorf("look for stored users: %w", err)
	}
	return checkKept(safeguards{authentication: hasUsers}, c, "the data directory "+c.Data)
}

// checkData returns the error with which a start would refuse the data directory, even while another broker uses it.
func checkData(c config.Config) error {
	err := checkRecord(c)
	if err == nil && OpenByDefault(c) && c.Durability != "memory" {
		disk.PeekCatalog(c.Data, func(catalog *catalogdb.Table) { err = checkStoredUsers(c, catalog) })
	}
	return err
}
