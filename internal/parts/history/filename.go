package history

import (
	"cmp"
	"mime"
	"strings"
	"unicode"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
)

// attachment returns the Content-Disposition header for an export. The file name is built from the words in the topic
// filter.
func attachment(filter, extension string) string {
	const maxName = 100 // bytes
	words := strings.FieldsFunc(filter, func(c rune) bool { return c != '-' && !unicode.In(c, unicode.L, unicode.M, unicode.N) })
	name := strings.Trim(phrase.Cut(strings.Join(words, "_"), maxName), "-_")
	return mime.FormatMediaType("attachment", map[string]string{"filename": cmp.Or(name, "messages") + "." + extension})
}
