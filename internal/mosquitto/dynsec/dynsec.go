// Package dynsec converts the file of Mosquitto's plugin for dynamic security into stored users and roles.
//
// Mosquitto checks a subscription by its filter, and each message again by its topic. Myelin has one list of rules for
// both, which `subscribe: filter` applies to each message. After the conversion a client receives a topic only if
// Mosquitto lets it subscribe to some filter that matches the topic, and lets it receive the topic. A note names
// whatever becomes narrower. test/interop compares the result with Mosquitto.
//
// Start with Convert here. Then see json.go (the file), roles.go (one role), receive.go (all roles of a client) and
// write.go.
package dynsec

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/access/auth"
	"github.com/myelin-mqtt/myelin/internal/access/identity"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/readable"
)

// Mosquitto versions, which differ in how they interpret a dynamic security file.
const (
	V20 = "2.0"
	V21 = "2.1"
)

const versionHint = "give --mosquitto-version 2.0 or 2.1; `mosquitto -h` shows it"

// Note is a remark about a part of the file that has another effect in Myelin.
type Note struct {
	Line  int
	About string // such as `role "sensor"`
	Do    string // it begins with "narrower" if a client may lose access
}

// Result is a converted file.
type Result struct {
	Users     []byte // users and roles, for `myelin ctl user import`
	Anonymous []byte // a file of access rules for clients without a user name; nil: they may do nothing
	NoShared  bool   // not every client may have shared subscriptions, so the broker must refuse them
	Lines     int
	Notes     []Note
}

// conversion is the state of Convert.
type conversion struct {
	file, version string
	faults        fault.Faults
	notes         map[Note]bool

	roots    []string // filters that together match all topics that a client can be allowed
	roles    map[string]*role
	defaults *role
	chains   map[string][]string // the stored roles for a list of roles
	stored   map[string][]string // the names of the parts of each role that is written
	work     int
	out      []byte
}

// Convert converts a dynamic security file to Myelin users and roles. version is V20, V21, or empty if unknown. The
// error is a fault.Faults.
func Convert(file string, text []byte, version string) (Result, error) {
	text, err := readable.Text(text)
	if wrong, ok := errors.AsType[*readable.Encoding](err); ok {
		return Result{}, fault.Faults{{Where: file, Line: wrong.Line, What: wrong.Error(), Hint: wrong.Hint()}}
	}
	root, lines, err := parse(text)
	if err != nil {
		return Result{}, fault.Faults{{Where: file, Line: lines, What: err.Error()}}
	}
	c := &conversion{
		file: file, version: version, notes: map[Note]bool{}, roles: map[string]*role{},
		chains: map[string][]string{}, stored: map[string][]string{},
	}
	if root.find("changeIndex") != nil { // only 2.1 writes it
		c.version = cmp.Or(version, V21)
	}
	clients := c.named(root, "clients", "username")
	if len(clients) == 0 && len(c.faults) == 0 {
		c.fault(root, "the `clients` list is missing or empty: is this a Mosquitto dynamic security file?")
	}
	c.readRoles(root)
	groups, anonymous := c.readGroups(root)
	for _, name := range slices.Sorted(maps.Keys(clients)) {
		c.client(name, clients[name], slices.Concat(c.rolesOf(clients[name]), flatten(groups[name])))
	}
	r := Result{Users: c.out, Anonymous: c.anonymous(root, anonymous), Lines: lines, NoShared: len(c.defaults.subscribe) == 0}
	c.faults.Sort()
	if len(c.faults) > 0 {
		return Result{}, c.faults
	}
	r.Notes = slices.SortedFunc(maps.Keys(c.notes), func(a, b Note) int {
		return cmp.Or(a.Line-b.Line, strings.Compare(a.About, b.About), strings.Compare(a.Do, b.Do))
	})
	return r, nil
}

func (c *conversion) fault(at *node, format string, args ...any) {
	if !c.faults.Enough() {
		c.faults = append(c.faults, fault.Fault{Where: c.file, Line: at.line, What: fmt.Sprintf(format, args...)})
	}
}

// needVersion adds a fault if the version is not known.
func (c *conversion) needVersion(at *node, why string) {
	if c.version == "" && !c.faults.Enough() {
		c.faults = append(c.faults, fault.Fault{Where: c.file, Line: at.line, What: why, Hint: versionHint})
	}
}

func (c *conversion) narrower(at *node, about, why string) {
	c.notes[Note{at.line, about, "narrower: " + why}] = true
}

// named indexes a JSON array of objects by their names. The arguments are the parent object, the name of the array
// within it, and the field that holds each object's name. Missing and duplicate names are recorded as faults.
func (c *conversion) named(in *node, list, key string) map[string]*node {
	all := map[string]*node{}
	for _, n := range c.objects(in, list) {
		switch name, _ := field[string](c, n, key); {
		case name == "":
			c.fault(n, "an entry of %s has no %s", list, key)
		case all[name] != nil:
			c.fault(n, "%s is also in line %d", fault.Quote(name), all[name].line)
		default:
			all[name] = n
		}
	}
	return all
}

// priority returns the "priority" field of n. The second argument is the default for a missing field.
func (c *conversion) priority(n *node, usual int) int {
	const limit = 100_000
	p, ok := field[float64](c, n, "priority")
	switch {
	case !ok:
		return usual
	case p != math.Trunc(p) || math.Abs(p) >= 1<<30: // Mosquitto subtracts them in 32 bits
		c.fault(n, "priority must be a whole number of at most nine digits")
	case math.Abs(p) > limit && c.version != V20:
		c.needVersion(n, "Mosquitto 2.1 limits priorities to 100000, and 2.0 does not")
		return int(math.Copysign(limit, p))
	}
	return int(p)
}

// ranked is one of a client's roles or groups, with its priority.
type ranked struct {
	name     string
	priority int
	roles    []*role
}

// flatten returns the roles in the order in which Mosquitto checks them.
func flatten(list []ranked) (all []*role) {
	slices.SortFunc(list, func(a, b ranked) int {
		return cmp.Or(cmp.Compare(b.priority, a.priority), strings.Compare(a.name, b.name))
	})
	for _, x := range list {
		all = append(all, x.roles[:min(len(x.roles), max(maxChain+1-len(all), 0))]...)
	}
	return all
}

// rolesOf returns the roles of a client or a group. Like Mosquitto, it skips roles that do not exist.
func (c *conversion) rolesOf(n *node) []*role {
	var list []ranked
	for name, x := range c.named(n, "roles", "rolename") {
		if r := c.roles[name]; r != nil {
			list = append(list, ranked{name, c.priority(x, -1), []*role{r}})
		}
	}
	return flatten(list)
}

// readGroups returns the groups of each client, and the roles of clients without a user name.
func (c *conversion) readGroups(root *node) (groups map[string][]ranked, anonymous []*role) {
	groups = map[string][]ranked{}
	unnamed, _ := field[string](c, root, "anonymousGroup")
	for name, n := range c.named(root, "groups", "groupname") {
		roles := c.rolesOf(n)
		for user, x := range c.named(n, "clients", "username") {
			groups[user] = append(groups[user], ranked{name, c.priority(x, -1), roles})
		}
		if name == unnamed {
			anonymous = roles
		}
	}
	return groups, anonymous
}

// client converts a Mosquitto client to a Myelin user, and writes it to the output.
func (c *conversion) client(name string, n *node, roles []*role) {
	about := "client " + fault.Quote(name)
	u := &identity.User{Name: name, Password: c.hash(n), Profile: &identity.Profile{Roles: c.chain(n, roles)}}
	u.Disabled, _ = field[bool](c, n, "disabled")
	id, bound := field[string](c, n, "clientid")
	u.ClientID = id
	if err := u.Check(); err != nil {
		c.narrower(n, about, "it is left out: "+err.Error())
		return
	}
	if !u.Disabled && (u.Password == "" || (bound && id == "")) {
		u.Disabled = true
		c.notes[Note{n.line, about, "it is disabled, because it cannot log in without a password, or with an empty clientid"}] = true
	}
	c.write(line{User: name, Roles: u.Roles, ClientID: id, Disabled: u.Disabled, Hash: u.Password})
}

// hash returns the hash of a client's password, or "" if it has none.
func (c *conversion) hash(n *node) string {
	hash, encoded := field[string](c, n, "encoded_password")
	if !encoded || c.version == V20 {
		sum, hasSum := field[string](c, n, "password")
		salt, hasSalt := field[string](c, n, "salt")
		iterations, counted := field[float64](c, n, "iterations")
		if !hasSum || !hasSalt || !counted {
			return ""
		}
		hash = fmt.Sprintf("$7$%.0f$%s$%s", iterations, salt, sum)
		if c.version == V20 && len(salt) != 16 {
			c.fault(n, "Mosquitto 2.0 reads only a salt of 12 bytes")
		}
	}
	if !slices.ContainsFunc([]string{"$6$", "$7$", "$argon2id$"}, func(kind string) bool { return strings.HasPrefix(hash, kind) }) {
		c.fault(n, "encoded_password is not one of Mosquitto's hashes")
	} else if err := auth.CheckHash(hash); err != nil {
		c.fault(n, "the password: %v", err)
	}
	return hash
}

// object returns the JSON object stored under key, or an empty object if there is none.
func (c *conversion) object(in *node, key string) *node {
	n := in.find(key)
	if n != nil && n.value == json.Delim('{') {
		return n
	} else if n != nil {
		c.fault(n, "%s must be an object", key)
	}
	return &node{line: in.line}
}
