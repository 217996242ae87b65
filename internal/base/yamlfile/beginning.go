package yamlfile

import (
	"bytes"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/myelin-mqtt/myelin/internal/base/readable"
)

// Beginning parses only the first 64 KiB of a file larger than 1 MiB, so that a caller can reject the wrong kind of
// file without spending seconds on parsing it. The last values in the result may be incomplete. The result is nil if
// the file is small, or does not begin with a list or a mapping.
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

// closers returns the brackets needed to close all open brackets in text. Brackets inside quotes or comments can
// mislead it, in which case the completed text simply fails to parse.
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
