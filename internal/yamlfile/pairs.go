package yamlfile

import (
	"fmt"

	"go.yaml.in/yaml/v3"

	"github.com/myelin-mqtt/myelin/internal/fault"
)

// Pairs calls each for every key of a mapping. That includes repeated keys, whose values may have further faults. what
// names the mapping in faults, such as "section limits".
func Pairs(name string, m *yaml.Node, what string, each func(key, val *yaml.Node)) (faults fault.Faults) {
	const hint = "write lines such as `key: value`"
	wrong := func(n *yaml.Node, what, hint string) {
		faults = append(faults, fault.Fault{Where: name, Line: n.Line, What: what, Hint: hint})
	}
	if m.Kind != yaml.MappingNode {
		wrong(m, fmt.Sprintf("%s: expected keys with values, got %s", what, Describe(m)), hint)
		return faults
	}
	seen := map[string]int{}
	for i := 0; i+1 < len(m.Content); i += 2 {
		key, val := m.Content[i], m.Content[i+1]
		if key.Kind != yaml.ScalarNode || key.ShortTag() == "!!merge" {
			wrong(key, fmt.Sprintf("%s: expected plain keys, got %s", what, Describe(key)), hint)
			continue
		}
		if line, twice := seen[key.Value]; twice {
			wrong(key, fault.Quote(key.Value)+" appears twice", fmt.Sprintf("first given at line %d", line))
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
	switch n.ShortTag() {
	case "!!null":
		return "nothing"
	case "!!str":
		return "the text " + fault.Quote(n.Value)
	case "!!merge":
		return "a merge, <<"
	default:
		return n.Value
	}
}
