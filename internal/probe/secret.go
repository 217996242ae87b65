package probe

import (
	"bytes"
	"unicode"
	"unicode/utf8"

	"github.com/myelin-mqtt/myelin/internal/readable"
)

// maxSecret limits the size of a file with a secret, in bytes.
const maxSecret = 64 << 10

// ReadSecret reads a file with a password or another secret. It converts text that begins with a byte-order mark to
// plain UTF-8. Other content stays as it is, because a password may be binary. The caller removes the final line break.
func ReadSecret(name string) (string, error) {
	file, err := readable.File(name, maxSecret)
	if err != nil {
		return "", err
	}
	utf16 := len(file)%2 == 0 && (bytes.HasPrefix(file, []byte("\xFF\xFE")) || bytes.HasPrefix(file, []byte("\xFE\xFF")))
	if utf16 || bytes.HasPrefix(file, []byte("\xEF\xBB\xBF")) {
		// Binary data can begin like a mark by chance.
		if text, err := readable.Text(file); err == nil && !bytes.ContainsFunc(text, unprintable) {
			return string(text), nil
		}
	}
	return string(file), nil
}

func unprintable(r rune) bool {
	return r == utf8.RuneError || !unicode.IsGraphic(r) && !unicode.IsSpace(r)
}
