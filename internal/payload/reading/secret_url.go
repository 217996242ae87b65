package reading

import (
	"bytes"
	"regexp"
	"slices"
	"unicode"
	"unicode/utf8"
)

// These patterns apply to a URL from the colon after its scheme. Both allow for the escapes of JSON.
var (
	// userPassword takes the last @, because people do not escape the ones in their passwords.
	userPassword = regexp.MustCompile(`(:(?:\\?/){2}[^/\\?#:\[]*:)((?:[^/\\]|\\u)+)@`)
	// portAndRest matches what only looks like a password, as in http://host:80?to=a@example.com.
	portAndRest   = regexp.MustCompile(`^\d+[?#,;].*=`)
	queryPassword = regexp.MustCompile(`(?i)((?:[?&_]|\\u0026)(?:password|passwd|passphrase|pwd|psk)=|(?:[?&]|\\u0026)pass=)[^&#\\]+`)
)

// maskURLs returns a text with Mask in place of the passwords in its URLs. It returns a binary payload unchanged,
// because no length may change there.
func maskURLs(payload []byte) []byte {
	var masked []byte
	copied := 0
	for at := 0; ; {
		start, end := nextURL(payload, at)
		if start == end {
			break
		}
		at = end
		url := payload[start:end]
		if clean := maskURL(url, closerOf(payload[:start])); !bytes.Equal(clean, url) {
			masked = append(masked, payload[copied:start]...)
			masked = append(masked, clean...)
			copied = end
		}
	}
	if masked == nil || !(startsAsJSON(payload) || isPlainText(trim(payload))) {
		return payload
	}
	return append(masked, payload[copied:]...)
}

// nextURL finds the first URL at or after an offset, without its scheme. If there is none, start equals end.
func nextURL(text []byte, from int) (start, end int) {
	for {
		slash := bytes.IndexByte(text[from:], '/')
		if slash < 0 {
			return 0, 0
		}
		before := bytes.TrimSuffix(text[from:from+slash], []byte(`\`))
		start = from + len(before) - 1
		from += slash + 1
		if !bytes.HasSuffix(before, []byte(":")) {
			continue
		}
		if length := bytes.IndexAny(text[start:], "\" \t\r\n\x00"); length >= 0 {
			return start, start + length
		}
		return start, len(text)
	}
}

// closerOf returns the character that ends a URL in a table or in markup, given the text up to the colon after its
// scheme. It returns 0 if no such character opens the URL.
func closerOf(before []byte) byte {
	before = bytes.TrimRightFunc(before, unicode.IsLetter)
	if len(before) == 0 {
		return 0
	}
	switch opener := before[len(before)-1]; opener {
	case ',', ';', '|', '\'':
		return opener
	case '<':
		return '>'
	case '>':
		return '<'
	}
	return 0
}

// maskURL masks the passwords in a URL. Digits between a name with a dot and closer are a port.
func maskURL(url []byte, closer byte) []byte {
	if bytes.IndexByte(url, '@') >= 0 {
		url = userPassword.ReplaceAllFunc(url, func(login []byte) []byte {
			parts := userPassword.FindSubmatch(login)
			rest := bytes.TrimLeft(parts[2], "0123456789")
			isHost := bytes.IndexByte(parts[1], '.') >= 0
			endsAtPort := len(rest) > 0 && len(rest) < len(parts[2]) && rest[0] == closer && (isHost || closer == '<')
			if endsAtPort || portAndRest.Match(parts[2]) {
				return login
			}
			return slices.Concat(parts[1], []byte(Mask+"@"))
		})
	}
	if bytes.IndexByte(url, '=') >= 0 {
		url = queryPassword.ReplaceAll(url, []byte("${1}"+Mask))
	}
	return url
}

func isPlainText(payload []byte) bool {
	return utf8.Valid(payload) && !slices.ContainsFunc(payload, func(c byte) bool { return c < ' ' && !isSpace(c) })
}
