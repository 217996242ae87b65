package mosquitto

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/access/acl"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// rulesFile returns the path of a listener's acl_file, or "".
func (c *conversion) rulesFile(l *listener) string {
	if at := l.applied["acl_file"]; at.key != "" {
		return c.path(at.text())
	}
	return ""
}

// finishRules translates acl_file. If the listeners differ in it, the result is a new policy with the rules of each.
func (c *conversion) finishRules(o Options) []File {
	i := slices.IndexFunc(c.open, func(l *listener) bool { return c.rulesFile(l) != "" })
	if i < 0 {
		return nil
	}
	first := c.open[i]
	at := first.applied["acl_file"]
	c.set("authorization.subscribe", "filter", at)
	if slices.ContainsFunc(c.open, func(l *listener) bool { return c.rulesFile(l) != c.rulesFile(first) }) {
		policies, err := c.loadRules(o)
		if err == nil {
			file := File{Name: o.beside("-rules.yaml"), Text: c.mergeRules(policies)}
			c.set("authorization.policy", scalar(file.Name), at)
			c.note(at, "the listeners have different rules, which are now all in %s. Myelin does not read the old files. "+
				"If you change the URL of a listener, change it there, too", phrase.Printable(file.Name))
			return []File{file}
		}
		c.keepOnlyRulesOf(first, err)
	}
	c.set("authorization.policy", scalar(c.file(at)), at)
	c.set("authorization.format", "mosquitto", at)
	if c.empty(at) {
		c.note(at, "Myelin does not start with an empty file: add a comment to it to deny everything")
	}
	if c.implicit(first) && c.perListener {
		c.note(at, "Mosquitto ignores this line without a `listener`; Myelin does not")
	}
	return nil
}

// loadRules reads the files of all listeners, by their paths. An error says what a new policy needs.
func (c *conversion) loadRules(o Options) (map[string]*acl.Policy, error) {
	if o.Output == "" {
		return nil, errors.New("import again with --output")
	}
	all := map[string]*acl.Policy{}
	for _, l := range c.open {
		switch file := c.rulesFile(l); {
		case file == "" || all[file] != nil:
		case c.empty(l.applied["acl_file"]):
			all[file] = new(acl.Policy)
		default:
			p, faults := acl.Load(file, acl.Mosquitto)
			if len(faults) > 0 {
				return nil, errors.New("correct this and import again: " + phrase.Printable(faults[0].String()))
			}
			all[file] = p
		}
	}
	return all, nil
}

// keepOnlyRulesOf leaves out the listeners that the rules of first could make more open.
func (c *conversion) keepOnlyRulesOf(first *listener, remedy error) {
	file := scalar(c.rulesFile(first))
	c.open = slices.DeleteFunc(c.open, func(l *listener) bool {
		switch c.rulesFile(l) {
		case c.rulesFile(first):
		case "":
			c.note(l.at, "the rules of %s apply to this listener, too. To keep it open, %v", file, remedy)
		default:
			c.leaveOut(l, &obstacle{l.applied["acl_file"], fmt.Sprintf("its rules are not those of %s. To keep it, %v", file, remedy)})
			return true
		}
		return false
	})
}

// mergeRules returns a policy in which each rule applies only to the listeners that had it.
func (c *conversion) mergeRules(policies map[string]*acl.Policy) []byte {
	b := []byte("# Created by `myelin config import`. The first matching rule decides; see docs/tasks/authorization.md.\n" +
		"# A session from `store import` has the listener mosquitto:PORT until its client returns.\nrules:\n")
	everything := allTopics(policies)
	isWritten := map[string]bool{}
	for _, l := range c.open {
		file := c.rulesFile(l)
		if isWritten[file] {
			continue
		}
		isWritten[file] = true
		when := c.conditionFor(file)
		if file == "" {
			c.note(l.at, "it has no rules, so its clients may use %s. Other topics that begin with $ need a rule", quoteAll(everything))
			b = appendRule(b, acl.Rule{Allow: true, Publish: true, Subscribe: true, Topics: everything, When: when}, "no acl_file")
			continue
		}
		rules, narrowed := policies[file].AsYAMLRules(when)
		for _, r := range rules {
			b = appendRule(b, r, fmt.Sprint(filepath.Base(file), ":", r.Line))
		}
		for _, n := range narrowed {
			c.note(l.applied["acl_file"], "narrower: line %d has %%u or %%c as text, or two placeholders in a level. "+
				"It now allows nothing, or denies its whole branch", n)
		}
	}
	return b
}

// conditionFor returns the condition that selects the listeners with a file of rules.
func (c *conversion) conditionFor(file string) string {
	var urls []string
	for _, l := range c.open {
		if c.rulesFile(l) != file {
			continue
		}
		urls = append(urls, l.url)
		if l.port != "0" && !slices.ContainsFunc(c.open, func(other *listener) bool { return other != l && other.port == l.port }) {
			urls = append(urls, store.ImportedListener+l.port)
		}
	}
	return "listener in " + quoteAll(urls)
}

// allTopics returns filters for all ordinary topics, for $SYS, and for the other first levels with $ that a rule names.
func allTopics(policies map[string]*acl.Policy) []string {
	all := []string{"#", "$SYS/#"}
	for _, p := range policies {
		for _, r := range p.Rules() {
			if level, _, _ := strings.Cut(r.Topics[0], "/"); strings.HasPrefix(level, "$") && !strings.Contains(level, "%") {
				all = append(all, level+"/#")
			}
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func appendRule(b []byte, r acl.Rule, comment string) []byte {
	verb := "deny"
	if r.Allow {
		verb = "allow"
	}
	b = fmt.Appendf(b, "  - %s: %s # %s\n    topics: %s\n", verb, r.Action(), phrase.Printable(comment), quoteAll(r.Topics))
	if r.Anonymous {
		b = append(b, "    anonymous: true\n"...)
	} else if r.Users != nil {
		b = fmt.Appendf(b, "    users: %s\n", quoteAll(r.Users))
	}
	return fmt.Appendf(b, "    when: '%s'\n", strings.ReplaceAll(r.When, "'", "''"))
}

// quoteAll returns a list that is valid in YAML and in a condition.
func quoteAll(texts []string) string {
	quoted := make([]string, len(texts))
	for i, text := range texts {
		quoted[i] = strconv.Quote(text)
	}
	return "[" + strings.Join(quoted, ", ") + "]"
}
