package yamlfile

import (
	"fmt"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
)

// Pairs invokes the callback for every key of the mapping m. A duplicate key is reported as a fault but is still
// visited, since its value may have further faults. The third argument describes the mapping in error messages, for
// example "section limits", and may be empty.
func Pairs(name string, m *yaml.Node, what string, each func(key, val *yaml.Node)) (faults fault.Faults) {
	const hint = "write lines such as `key: value`"
	if what != "" {
		what += ": "
	}
	if m.Kind != yaml.MappingNode {
		return at(name, m, what+"expected keys with values, got "+Describe(m), hint)
	}
	seen := map[string]int{}
	for i := 0; i+1 < len(m.Content) && !faults.Enough(); i += 2 {
		key := m.Content[i]
		val := m.Content[i+1]
		if key.Kind != yaml.ScalarNode || key.ShortTag() == "!!merge" {
			faults = append(faults, at(name, key, what+"expected plain keys, got "+Describe(key), hint)...)
			continue
		}
		if line, twice := seen[key.Value]; twice {
			first := fmt.Sprintf("first given at line %d", line)
			faults = append(faults, at(name, key, quoteWithoutValue(key.Value)+" appears twice", first)...)
		} else {
			seen[key.Value] = key.Line
		}
		each(key, val)
	}
	return faults
}

// Describe names the type or value of a node for an error message.
func Describe(n *yaml.Node) string {
	switch n.Kind {
	case yaml.MappingNode:
		return "a section"
	case yaml.SequenceNode:
		return "a list"
	case yaml.AliasNode:
		return "an alias, *" + n.Value
	}
	if hasOwnTag(n) {
		return "a YAML tag (text that begins with ! needs quotes)" // it may be a password, so it is not shown
	}
	switch n.ShortTag() {
	case "!!null":
		return "nothing"
	case "!!str":
		return "the text " + quoteWithoutValue(n.Value)
	case "!!merge":
		return "a merge, <<"
	default:
		return n.Value
	}
}

// gluedValue matches a key and a value that YAML has read as one text, such as password:abc or password = abc.
var gluedValue = regexp.MustCompile(`(?is)^([a-z_-]+ *[:=]|[a-z_]*(?:password|token|secret) ) *(?:[^/]|/[^/]).*`)

const gluedHint = "write a colon and a space between a key and its value"

// quoteWithoutValue quotes text for an error message. If text looks like "key:value", it hides the value, which may be
// a secret.
func quoteWithoutValue(text string) string {
	return fault.Quote(gluedValue.ReplaceAllString(text, "$1..."))
}

// hasOwnTag reports whether a value has a tag that YAML does not define, such as !secret.
func hasOwnTag(n *yaml.Node) bool { return !strings.HasPrefix(n.ShortTag(), "!!") }

// at returns a fault at the line of a node.
func at(name string, n *yaml.Node, what, hint string) fault.Faults {
	return fault.Faults{{Where: name, Line: n.Line, What: what, Hint: hint}}
}
