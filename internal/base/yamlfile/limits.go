package yamlfile

import (
	"fmt"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/myelin-mqtt/myelin/internal/base/budget"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
)

// Limits on the content of a file. Limiting its size is not enough: a two-byte value takes hundreds of bytes in memory,
// and an alias can repeat any number of values.
const (
	maxValues   = 1_000_000 // keys and values that are written in a file
	maxExpanded = 3_000_000 // the same with every alias replaced, see weights.of
	maxComments = 1_000_000 // at the ends of lines; the parser keeps each in memory
)

// valueCost is the least memory that the parser needs for a key or value, in bytes.
const valueCost = 200

// checkMemory returns a fault if parsing this many keys and values would make the system kill the program. The
// ceiling is not limits.memory, which the program may exceed for the moment that parsing takes.
func checkMemory(name string, values int, ceiling budget.Memory) fault.Faults {
	if budget.Memory(values)*valueCost <= ceiling {
		return nil
	}
	what := fmt.Sprintf("the file has too many values for the %dMiB of memory of this machine or container", ceiling>>20)
	return fault.Faults{{Where: name, What: what, Hint: "is it the right file?"}}
}

// Repeated returns a fault if reading n the given number of times would be too much work. That can happen when defaults
// are applied to every item of a list.
func Repeated(name string, n *yaml.Node, times int) fault.Faults {
	anchors := weights{}
	if anchors.of(n) <= maxExpanded/max(times, 1) {
		return nil
	}
	if len(anchors) == 0 && times <= 1 {
		return at(name, n, fmt.Sprintf("this counts as more than %d values", maxExpanded),
			"is it the right file? Long texts and mappings with thousands of keys count more")
	}
	return at(name, n, fmt.Sprintf("with all its repetitions, this has more than %d values", maxExpanded),
		"an alias or a default counts at each use, and long texts and mappings with thousands of keys count more")
}

// flatten exempts one top-level section of doc from the quadratic cost that Repeated charges for large mappings. It
// returns a copy of doc in which that section is a list instead of a mapping. The parameter table is the section's
// name.
func flatten(doc *yaml.Node, table string) *yaml.Node {
	root := *doc.Content[0]
	i := slices.Index(root.Content, At(&root, table)) + 1
	if table == "" || i == 0 || root.Content[i].Kind != yaml.MappingNode {
		return doc
	}
	root.Content = slices.Clone(root.Content)
	root.Content[i] = &yaml.Node{Kind: yaml.SequenceNode, Content: root.Content[i].Content}
	return &root
}

// estimateValues estimates the size of a YAML document without parsing it. The first result counts the punctuation
// marks that introduce a key or value. The second result estimates the total number of keys and values, with or without
// such a mark.
func estimateValues(text []byte) (marks, nodes int) {
	var last, bracket byte // the latest mark, and the latest bracket
	for i, c := range text {
		switch c {
		case '[', '{':
			bracket = c
		case ']', '}':
			bracket = c
			continue
		case ',':
			if bracket == '{' && last != ':' { // {a, b}
				nodes++
			}
		case '-', '?', ':':
			if i+1 < len(text) && text[i+1] > ' ' && text[i+1] < 0x80 { // neither a space nor any kind of line break
				if c == ':' && i > 0 && (text[i-1] == '"' || text[i-1] == '\'') { // {"a":1}
					nodes++
					last = c
				}
				continue
			}
			if c != '-' && last != ',' && last != '{' { // the key has no mark of its own
				nodes++
			}
		default:
			continue
		}
		marks++
		nodes++
		last = c
	}
	return marks, nodes
}

// weights caches the cost of reading each YAML node that has an anchor.
type weights map[*yaml.Node]int

// of estimates the cost of reading n, as a number of values, capped at maxExpanded+1. The parser's depth limit bounds
// the recursion.
func (w weights) of(n *yaml.Node) int {
	const tooMuch = maxExpanded + 1
	if n.Alias != nil {
		n = n.Alias
	}
	if known, ok := w[n]; ok {
		return known
	}
	if n.Anchor != "" {
		w[n] = tooMuch // for an alias inside its own anchor
	}
	sum := 1 + len(n.Value)/64
	if n.Kind == yaml.MappingNode { // the YAML library compares each key with every other one
		keys := min(len(n.Content)/2, 40_000)
		sum += keys * keys / 256
	}
	for _, x := range n.Content {
		sum = min(sum+w.of(x), tooMuch)
	}
	if n.Anchor != "" {
		w[n] = sum
	}
	return sum
}
