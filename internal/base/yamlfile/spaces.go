package yamlfile

import (
	"bytes"
	"fmt"
	"regexp"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
)

// lookAlike matches Unicode characters that look like a space but are not white space in YAML, such as the no-break
// spaces in text copied from web pages.
const lookAlike = `[^\P{Zs} ]|[\x{200B}\x{FEFF}]`

// inLine matches a tab or a space look-alike in a line's indentation, or a look-alike after its dash or first colon.
var inLine = regexp.MustCompile(`^ *(\t|` + lookAlike + `)[\t\pZ]*[^#\s\pZ]|^[ -]*(?:-|[\w.-]+:)(` + lookAlike + `)`)

// oddSpace searches for a tab or space look-alike that could explain a YAML syntax error. It returns the line number
// and the character, or zeros if there is none.
//
// The parameter near is the line number that the parser reported. That may be a neighbouring line or the start of the
// block, so the search runs from the preceding line to the end of the file.
func oddSpace(file []byte, near int) (line int, r rune) {
	for l := range bytes.Lines(file) {
		line++
		if line < near-1 {
			continue
		}
		if m := inLine.FindSubmatch(l[:min(len(l), 200)]); m != nil {
			r, _ = utf8.DecodeRune(bytes.Join(m[1:], nil))
			return line, r
		}
	}
	return 0, 0
}

// causes reports whether the character r causes the parse error err, by checking whether the error changes when r is
// replaced with spaces.
func causes(file []byte, r rune, err error) bool {
	d := yaml.NewDecoder(bytes.NewReader(bytes.ReplaceAll(file, []byte(string(r)), []byte("  "))))
	for {
		if other := d.Decode(new(yaml.Node)); other != nil {
			return other.Error() != err.Error()
		}
	}
}

func spaceFault(name string, line int, r rune) fault.Fault {
	what := fmt.Sprintf("an unusual space (%U)", r)
	switch r {
	case '\t':
		what = "a tab"
	case '\u00A0', '\u202F':
		what = fmt.Sprintf("a no-break space (%U)", r)
	}
	return fault.Fault{Where: name, Line: line, What: "not valid YAML: " + what + " found where YAML needs a space",
		Hint: "replace it with plain spaces, here and in the other lines"}
}

// checkSpaces returns a fault for the first unquoted scalar that has a space look-alike where a real space was meant.
// YAML accepts such a character, but as part of the key or value.
func checkSpaces(name string, n *yaml.Node) fault.Faults {
	for i, x := range n.Content {
		// A value on the same line as its key is meant as text. Any other scalar is checked like a line of the file.
		text := n.Kind == yaml.MappingNode && i%2 == 1 && x.Line == n.Content[i-1].Line
		if x.Style == 0 && !text && len(x.Value) != utf8.RuneCountInString(x.Value) {
			if line, r := oddSpace([]byte(x.Value), 0); line == 1 {
				return fault.Faults{spaceFault(name, x.Line, r)}
			}
		}
		if faults := checkSpaces(name, x); faults != nil {
			return faults
		}
	}
	return nil
}
