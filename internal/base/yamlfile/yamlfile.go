// Package yamlfile reads YAML files that people write. It reports each fault with its line and a hint.
package yamlfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"sort"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/myelin-mqtt/myelin/internal/base/budget"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/readable"
)

// Parse parses a file with a single YAML document and returns its root, or nil if the file is empty or has only
// comments. The text may be UTF-8, or UTF-16 with a byte-order mark. limit is the maximum size in MiB.
func Parse(name string, text []byte, limit int) (*yaml.Node, fault.Faults) {
	return parse(name, text, limit, maxValues, "", budget.Ceiling())
}

// ParseFleet parses a YAML file that may have a line for each device in a large fleet. It has a higher limit on values
// than Parse, and allows any number of keys in the section named by table. The caller must read that section with
// Pairs.
func ParseFleet(name string, text []byte, limit int, table string) (*yaml.Node, fault.Faults) {
	return parse(name, text, limit, maxExpanded, table, budget.Ceiling())
}

func parse(name string, text []byte, limit, valueLimit int, table string, ceiling budget.Memory) (*yaml.Node, fault.Faults) {
	if len(text) > limit<<20 {
		return nil, fault.Faults{{Where: name, What: fmt.Sprintf("the file is larger than %dMiB", limit), Hint: "is it the right file?"}}
	}
	text, err := readable.Text(text)
	if e, ok := errors.AsType[*readable.Encoding](err); ok {
		return nil, fault.Faults{{Where: name, Line: e.Line, What: e.Error(), Hint: e.Hint()}}
	}
	marks, nodes := estimateValues(text)
	if marks > valueLimit || nodes > maxExpanded {
		what := fmt.Sprintf("the file has more than %d values", valueLimit)
		return nil, fault.Faults{{Where: name, What: what, Hint: "is it the right file?"}}
	}
	if faults := checkOutline(name, text, table != ""); faults != nil {
		return nil, faults
	}
	if faults := checkMemory(name, nodes, ceiling); faults != nil {
		return nil, faults
	}
	if bytes.Count(text, []byte(" #"))+bytes.Count(text, []byte("\t#")) > maxComments {
		what := fmt.Sprintf("the file has more than %d comments", maxComments)
		return nil, fault.Faults{{Where: name, What: what, Hint: "is it the right file?"}}
	}
	d := yaml.NewDecoder(bytes.NewReader(text))
	var doc, second yaml.Node
	if err := d.Decode(&doc); errors.Is(err, io.EOF) {
		return nil, nil
	} else if err != nil {
		return nil, fault.Faults{syntaxFault(name, text, err)}
	}
	faults := Repeated(name, flatten(&doc, table), 1)
	if faults == nil {
		faults = checkSpaces(name, &doc)
	}
	if faults != nil {
		return nil, faults
	}
	err = d.Decode(&second)
	for n := 0; err == nil && IsNull(second.Content[0]) && n < 1000; n++ { // a line `---` at the end of the file
		second = yaml.Node{}
		err = d.Decode(&second)
	}
	if err == nil {
		faults = fault.Faults{{
			Where: name,
			Line:  second.Line,
			What:  "a second document",
			Hint:  "keep one document: everything from the line `---` on is ignored",
		}}
	} else if !errors.Is(err, io.EOF) {
		faults = fault.Faults{syntaxFault(name, text, err)}
	}
	if root := doc.Content[0]; !IsNull(root) {
		return root, faults
	}
	return nil, faults
}

// IsNull reports whether a value is missing.
func IsNull(n *yaml.Node) bool { return n.Kind == yaml.ScalarNode && n.ShortTag() == "!!null" }

var yamlLine = regexp.MustCompile(`^line (\d+): `)

// syntaxFault converts an error from the YAML parser to a fault with a line and a hint.
func syntaxFault(name string, file []byte, err error) fault.Fault {
	f := fault.Fault{
		Where: name,
		Hint:  "check the indentation and the colons near this line; text that begins with #, %, @ or * needs quotes",
	}
	text := strings.TrimPrefix(err.Error(), "yaml: ")
	if m := yamlLine.FindStringSubmatch(text); m != nil {
		f.Line, _ = strconv.Atoi(m[1]) // it is digits
		text = text[len(m[0]):]
	}
	f.What = "not valid YAML: " + text
	if line, r := oddSpace(file, f.Line); line > 0 && causes(file, r, err) {
		return spaceFault(name, line, r)
	}
	if line := unquotedBraces(file, err); line > 0 {
		f.Line = line
		f.What = "not valid YAML: text containing { must be quoted"
		f.Hint = BracesHint
	}
	return f
}

// BracesHint is the hint for an unquoted placeholder, such as {room}, that YAML parses as a mapping.
const BracesHint = `an unquoted { begins keys with values in YAML: put the whole text in quotes, such as "home/{room}"`

var placeholder = regexp.MustCompile(`\{[A-Za-z][\w.]*\}`)

// unquotedBraces returns the line of a placeholder such as {room} that causes the error, or 0.
func unquotedBraces(file []byte, err error) (line int) {
	all := placeholder.FindAllIndex(file, 1000)
	cures := func(last int) bool { // whether the error changes or disappears without the braces of all[:last+1]
		text := bytes.Clone(file)
		for _, m := range all[:last+1] {
			text[m[0]] = '_'
			text[m[1]-1] = '_'
		}
		then := yaml.Unmarshal(text, new(yaml.Node))
		return then == nil || then.Error() != err.Error()
	}
	if len(all) == 0 || cures(-1) || !cures(len(all)-1) { // cures(-1) means that the error is in a later document
		return 0
	}
	return 1 + bytes.Count(file[:all[sort.Search(len(all), cures)][0]], []byte("\n"))
}
