package yamlfile

import (
	"bytes"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/myelin-mqtt/myelin/internal/base/readable"
)

// Beginning returns the root of the first 64 KiB of a file that is larger than 1 MiB. With it a caller can refuse
// another kind of file without the seconds that parsing all of it takes. Its last values may be incomplete.
// The result is nil if the file is small, or if its beginning is not a list or a mapping.
func Beginning(file []byte) *yaml.Node {
	if len(file) <= 1<<20 {
		return nil
	}
	text, _ := readable.Text(file[:64<<10]) // the last character may be cut
	for _, end := range []byte{'\n', ','} {
		var doc yaml.Node
		part := text[:max(0, bytes.LastIndexByte(text, end))]
		if yaml.Unmarshal(slices.Concat(part, closers(part)), &doc) == nil && len(doc.Content) > 0 && len(doc.Content[0].Content) > 0 {
			return doc.Content[0]
		}
	}
	return nil
}

// closers returns the brackets that close the open ones in a text. Brackets in quotes or comments can make it wrong.
// Then the text does not parse.
func closers(text []byte) (b []byte) {
	for _, c := range text {
		switch {
		case c == '[':
			b = append(b, ']')
		case c == '{':
			b = append(b, '}')
		case len(b) > 0 && c == b[len(b)-1]:
			b = b[:len(b)-1]
		}
	}
	if len(b) > 0 {
		b = append(b, '\n')
	}
	slices.Reverse(b)
	return b
}
