package dynsec

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/access/acl"
	"github.com/myelin-mqtt/myelin/internal/access/identity"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/packet"
)

// ownPrefix begins the names of the roles that the conversion makes or renames.
const ownPrefix = "dynsec."

// storedName returns the Myelin name for a Mosquitto role. It generates a new name if the original is invalid or starts
// with a reserved prefix, such as the @ of a user's private role.
func storedName(name string) string {
	if identity.CheckName("a role", name) == nil && !strings.HasPrefix(name, "@") && !strings.HasPrefix(name, ownPrefix) {
		return name
	}
	plain := regexp.MustCompile(`[^\w.-]+`).ReplaceAllString(name, "-")
	return ownPrefix + phrase.Cut(plain, 32) + "-" + digest(rule{filter: name})
}

// digest returns a short hash of rules for use in role names, so that converting a file again yields the same names.
func digest(rules ...rule) string {
	h := sha256.New()
	for _, r := range rules {
		h.Write(fmt.Appendf(nil, "%t %q", r.allow, r.filter))
	}
	return fmt.Sprintf("%.8x", h.Sum(nil))
}

// line is a role or a user, as `myelin ctl user import` reads it.
type line struct {
	Role     string          `json:"role,omitempty"`
	Rules    json.RawMessage `json:"rules,omitempty"`
	User     string          `json:"user,omitempty"`
	Roles    []string        `json:"roles,omitempty"`
	ClientID string          `json:"client_id,omitempty"`
	Disabled bool            `json:"disabled,omitempty"`
	Hash     string          `json:"hash,omitempty"`
}

func (c *conversion) write(l line) {
	text, _ := json.Marshal(l) // it has only texts, switches and valid JSON
	c.out = append(append(c.out, text...), '\n')
}

// joined converts rules to Myelin's form, merging consecutive rules that differ only in their topic.
func joined(rules []rule) (all []acl.Rule) {
	seen := map[[2]any]bool{}
	for _, r := range rules {
		publish := r.kind == send
		key := [2]any{publish, r.filter}
		if seen[key] {
			continue // the earlier one decides
		}
		seen[key] = true
		if n := len(all); n == 0 || all[n-1].Allow != r.allow || all[n-1].Publish != publish {
			all = append(all, acl.Rule{Allow: r.allow, Publish: publish, Subscribe: !publish, QoS: packet.ExactlyOnce, Retain: true})
		}
		last := &all[len(all)-1]
		last.Topics = append(last.Topics, r.filter)
	}
	return all
}

// writeRole writes a role to the output, splitting it into several roles if it exceeds the limits of a stored role.
func (c *conversion) writeRole(at *node, name string, rules []rule) {
	for size := len(rules); len(rules) > 0 || c.stored[name] == nil; {
		size = min(size, len(rules))
		text, err := acl.FormatRole(joined(rules[:size]))
		switch {
		case err != nil && size > 1:
			size = (size + 1) / 2
			continue
		case err != nil:
			c.fault(at, "%v", err)
			return
		}
		part := name
		if n := len(c.stored[name]); n > 0 {
			part = fmt.Sprintf("%s%s-%s.%d", ownPrefix, phrase.Cut(name, 32), digest(rule{filter: name}), n+1)
		}
		c.write(line{Role: part, Rules: json.RawMessage(text)})
		c.stored[name] = append(c.stored[name], part)
		rules = rules[size:]
	}
}

// anonymous returns a file of access rules for clients without a user name, or nil if it would allow nothing.
func (c *conversion) anonymous(at *node, roles []*role) []byte {
	roles = append(roles, c.defaults)
	rules := c.receivable(at, roles)
	for _, r := range roles {
		rules = append(append(rules, r.send...), r.subscribe...)
	}
	if !slices.ContainsFunc(rules, func(r rule) bool { return r.allow }) {
		return nil
	}
	b := []byte("# Mosquitto's anonymousGroup and defaultACLAccess, for clients without a user name.\nrules:\n")
	for _, r := range joined(rules) {
		verb := "deny"
		if r.Allow {
			verb = "allow"
		}
		b = fmt.Appendf(b, "  - %s: %s\n    anonymous: true\n    topics:\n", verb, r.Action())
		for _, filter := range r.Topics {
			b = fmt.Appendf(b, "      - %q\n", filter) // YAML has Go's escapes
		}
	}
	return b
}
