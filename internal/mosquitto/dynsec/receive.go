package dynsec

import (
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/topic"
)

// Limits for the comparison of rules with each other.
const (
	maxChain = 1000       // roles of one client, with repetitions
	maxWork  = 20_000_000 // rules and pairs of rules, for all clients
)

// chain returns the names of the Myelin roles for a client with the given Mosquitto roles. If the client is restricted
// in what it may receive, the list starts with a generated role that enforces this.
func (c *conversion) chain(at *node, roles []*role) []string {
	if len(roles) > maxChain {
		c.fault(at, "a client may have at most %d roles, including its groups' roles", maxChain)
		return nil
	}
	var key strings.Builder
	var own []*role
	for _, r := range append(roles, c.defaults) {
		if !slices.Contains(own, r) {
			own = append(own, r)
			key.WriteString(r.name + " ")
		}
	}
	names, known := c.chains[key.String()]
	if known {
		return names
	}
	if first := c.receivable(at, own); len(first) > 0 {
		name := ownPrefix + "receive-" + digest(first...)
		if c.stored[name] == nil {
			c.writeRole(at, name, first)
		}
		names = slices.Clone(c.stored[name])
	}
	for _, r := range own {
		names = append(names, c.stored[r.name]...)
	}
	c.chains[key.String()] = names
	return names
}

// spend adds work to the running total, and reports whether the total is still within maxWork.
func (c *conversion) spend(at *node, work int) bool {
	if c.work <= maxWork {
		c.work += work
		if c.work > maxWork {
			c.fault(at, "the clients have too many rules to compare them: convert the file in parts")
		}
	}
	return c.work <= maxWork
}

// receivable translates the rules about which messages a client may receive. Mosquitto checks subscribing and receiving
// separately, whereas Myelin has a single list in which the first match wins. To get the same effect, the caller puts
// the returned rules in front of the client's subscribe rules.
//
// A rule that denies receiving is kept as it is. A rule that allows receiving only exempts its topics from later
// denials, so it is replaced by its intersection with each subscribe rule.
func (c *conversion) receivable(at *node, roles []*role) (all []rule) {
	var subscribe, receive, denials []rule
	for _, r := range roles {
		if !c.spend(at, len(r.subscribe)+len(r.receive)) {
			return nil
		}
		subscribe = append(subscribe, r.subscribe...)
		receive = append(receive, r.receive...)
	}
	if rest := c.reachable(subscribe); len(rest) < len(subscribe) { // these rules then decide in place of the roles
		subscribe = rest
		receive = append(receive, rule{filter: "#", allow: true}, rule{filter: "#"})
	}
	c.noteDenials(at, subscribe)
	for _, r := range slices.Backward(receive) {
		if !r.allow {
			all = append(all, r)
			denials = append(denials, r)
			continue
		}
		if !c.spend(at, len(denials)) || !slices.ContainsFunc(denials, r.overlaps) || !c.spend(at, 10*len(subscribe)) {
			continue
		}
		for _, s := range slices.Backward(subscribe) {
			filter, sure := common(r.filter, s.filter)
			if filter != "" && !sure {
				c.narrower(r.at, r.about, "what it has in common with "+fault.Quote(s.filter)+
					" depends on the client's name, and may be denied")
			}
			if filter != "" && (sure || !s.allow) {
				all = append(all, s.with(filter))
			}
		}
	}
	slices.Reverse(all)
	return all
}

// reachable returns the subscribe rules that can take effect. In Mosquitto 2.0, a rule that denies the pattern "/#"
// also denies subscribing to "#". A later subscribeLiteral rule that allows "#" then has no effect, and is dropped.
func (c *conversion) reachable(subscribe []rule) (rest []rule) {
	denied := false
	for _, r := range subscribe {
		if c.version != V21 && r.kind == pattern && !r.allow && r.filter == "/#" {
			denied = true
		}
		if denied && r.kind == literal && r.allow && r.filter == "#" {
			c.narrower(r.at, r.about, "it has no effect after a denial of /#, as in Mosquitto 2.0")
		} else {
			rest = append(rest, r)
		}
	}
	return rest
}

// noteDenials adds a note for each subscribe denial that becomes stricter in Myelin. In Mosquitto, the client may still
// get the denied messages by subscribing with another filter. Myelin blocks the messages themselves.
func (c *conversion) noteDenials(at *node, subscribe []rule) {
	for i, d := range subscribe {
		if d.allow || !c.spend(at, len(subscribe)-i) {
			continue
		}
		if slices.ContainsFunc(subscribe[i:], func(a rule) bool {
			filter, sure := common(d.filter, a.filter)
			if !a.allow || filter == "" {
				return false
			}
			return filter != a.filter || !sure || (d.kind == literal && topic.HasWildcard(d.filter))
		}) {
			c.narrower(d.at, d.about, "Myelin delivers no message with these topics. Mosquitto delivers them to a client "+
				"that subscribes with another filter, which a later rule allows")
		}
	}
}

// overlaps reports whether a topic may match both rules.
func (r rule) overlaps(other rule) bool {
	filter, _ := common(r.filter, other.filter)
	return filter != ""
}

func isName(level string) bool { return level == "%u" || level == "%c" }

// common returns a filter for the topics that match both a and b, or "" if there are none. sure is false if the exact
// result depends on the client's user name or identifier; the filter may then match too much.
func common(a, b string) (filter string, sure bool) {
	if (a[0] == '$') != (b[0] == '$') {
		return "", true
	}
	var levels []string
	sure = true
	for moreA, moreB := true, true; moreA || moreB; {
		switch {
		case moreA && a == "#" && moreB:
			return strings.Join(append(levels, b), "/"), sure
		case moreB && b == "#" && moreA:
			return strings.Join(append(levels, a), "/"), sure
		case !moreA && b == "#", !moreB && a == "#": // x/# matches x, too
			return strings.Join(levels, "/"), sure
		case !moreA || !moreB:
			return "", true
		}
		var x, y string
		x, a, moreA = topic.Cut(a)
		y, b, moreB = topic.Cut(b)
		switch {
		case x == y, y == "+":
		case x == "+":
			x = y
		case isName(x):
			x = y
			sure = false
		case isName(y):
			sure = false
		default:
			return "", true
		}
		levels = append(levels, x)
	}
	return strings.Join(levels, "/"), sure
}
