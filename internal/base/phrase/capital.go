package phrase

import (
	"unicode"
	"unicode/utf8"
)

// Capitalize returns the text with its first letter in upper case.
func Capitalize(text string) string {
	if text == "" {
		return ""
	}
	first, size := utf8.DecodeRuneInString(text)
	return string(unicode.ToUpper(first)) + text[size:]
}
