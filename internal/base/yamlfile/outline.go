package yamlfile

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"regexp"

	"go.yaml.in/yaml/v3"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/setting"
)

// Parsing takes thirty times a file's size in memory. These limits refuse another kind of file before that, and no
// valid file reaches them.
const (
	maxTopKeys = 1000
	maxKeys    = 28_000   // of one mapping; weights.of charges more than maxExpanded for them
	smallFile  = 64 << 10 // bytes that are always parsed, because that gives the more exact message
	largeFile  = 1 << 20  // bytes above which a file must be a mapping that begins with a known key
)

// firstKey matches the beginning of a document in YAML or JSON, up to the colon after a simple key.
var firstKey = regexp.MustCompile(`^\x{FEFF}?(?:\s*#.*\n|\s*---\s)*\s*(?:([\w-]+):\s|\{\s*"([\w-]+)"\s*:)`)

// CheckFirstKey returns a fault if a large file begins with a key that the tagged struct T lacks. Call it before
// parsing a kind of file that may be large.
func CheckFirstKey[T any](name string, text []byte) fault.Faults {
	if len(text) <= largeFile {
		return nil
	}
	m := firstKey.FindSubmatch(text)
	if m == nil {
		return nil
	}
	line := 1 + bytes.Count(bytes.TrimRight(m[0], " \r\n"), []byte("\n"))
	key := &yaml.Node{Kind: yaml.ScalarNode, Value: string(m[1]) + string(m[2]), Line: line}
	root := &yaml.Node{Kind: yaml.MappingNode, Content: []*yaml.Node{key, {Kind: yaml.MappingNode}}}
	return Walk(name, root, setting.Keys(reflect.TypeFor[T]()), "", func(setting.Key, *yaml.Node, *yaml.Node) {})
}

// checkOutline returns a fault if the outline of a file exceeds a limit. A fleet may have mappings of any size.
func checkOutline(name string, text []byte, isFleet bool) fault.Faults {
	if len(text) <= smallFile {
		return nil
	}
	o := outlineOf(text)
	what := ""
	switch {
	case o.isList && len(text) > largeFile:
		what = fmt.Sprintf("the file is a list, and larger than %dMiB", largeFile>>20)
	case o.topKeys > maxTopKeys:
		what = fmt.Sprintf("the file has more than %d keys at the top level", maxTopKeys)
	case o.keys > maxKeys && !isFleet:
		what = fmt.Sprintf("the file has a mapping with more than %d keys", maxKeys)
	default:
		return nil
	}
	return fault.Faults{{Where: name, What: what, Hint: "is it the right file?"}}
}

// outline describes the first document of a file. Its counts may be too low, unless the file is JSON.
type outline struct {
	isList  bool
	topKeys int
	keys    int // of the largest mapping
}

func outlineOf(text []byte) outline {
	if json.Valid(text) {
		return outlineOfJSON(text)
	}
	return outlineOfLines(text)
}

// outlineOfJSON returns the outline of valid JSON.
func outlineOfJSON(text []byte) (o outline) {
	var open []int // the colons so far, for each open bracket
	isQuoted := false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\':
			i++
		case c == '"':
			isQuoted = !isQuoted
		case isQuoted:
		case c == '{', c == '[':
			o.isList = o.isList || (len(open) == 0 && c == '[')
			open = append(open, 0)
		case c == '}', c == ']':
			open = open[:len(open)-1]
		case c == ':':
			open[len(open)-1]++
			o.keys = max(o.keys, open[len(open)-1])
			o.topKeys = open[0]
		}
	}
	return o
}

var blockIndicator = regexp.MustCompile(`\s[|>][-+\d]*(\s+#.*)?$`)

func outlineOfLines(text []byte) (o outline) {
	type mapping struct{ indent, keys int }
	var open []mapping
	hasBegun := false
	blockParent := -1 // the indentation of the line that began the current block of text
	for line := range bytes.Lines(text) {
		content := bytes.TrimSpace(line)
		indent := len(line) - len(bytes.TrimLeft(line, " "))
		isSeparator := bytes.HasPrefix(line, []byte("---"))
		if isSeparator && hasBegun {
			break
		}
		if isSeparator || len(content) == 0 || content[0] == '#' || (blockParent >= 0 && indent > blockParent) {
			continue
		}
		blockParent = -1
		if bytes.ContainsAny(content, "|>") && blockIndicator.Match(content) {
			blockParent = indent
		}
		o.isList = o.isList || (!hasBegun && bytes.HasPrefix(content, []byte("- ")))
		hasBegun = true
		for len(open) > 0 && open[len(open)-1].indent > indent {
			open = open[:len(open)-1]
		}
		if len(open) == 0 || open[len(open)-1].indent < indent {
			open = append(open, mapping{indent: indent})
		}
		m := &open[len(open)-1]
		if !isKeyLine(content) {
			m.keys = 0
			continue
		}
		m.keys++
		o.keys = max(o.keys, m.keys)
		if indent == 0 {
			o.topKeys = max(o.topKeys, m.keys)
		}
	}
	return o
}

// isKeyLine reports whether a trimmed line begins with a key, and seems not to be inside brackets.
func isKeyLine(content []byte) bool {
	last := content[len(content)-1]
	beforeComment, _, _ := bytes.Cut(content, []byte(" #"))
	isInBrackets := bytes.ContainsAny(content[:1], "{}[],") || bytes.HasSuffix(bytes.TrimSpace(beforeComment), []byte(","))
	return content[0] != '-' && !isInBrackets && (last == ':' || bytes.Contains(content, []byte(": ")))
}
