package devices

import (
	"bytes"
	"strings"
	"unicode/utf8"
)

// The names, addresses and attributes of a fleet are scattered in memory, so a search would mostly wait for cache
// misses. A roster therefore copies them into one buffer, roster.texts, in lower case and one per line.

// textSpan holds the offsets of a device's searchable text in roster.texts. Anyone may search texts[from:stored], but
// only administrators may search texts[stored:to].
type textSpan struct{ from, stored, to int }

// usualText is the typical size of a device's searchable text in bytes, for preallocating the buffer.
const usualText = 56

func (r *roster) addText(e *entry) (span textSpan) {
	span.from = len(r.texts)
	r.addWord(e.name, '\n')
	for _, word := range [...]string{e.ID, e.User, e.Address} {
		if word != e.name && word != "" {
			r.addWord(word, '\n')
		}
	}
	span.stored = len(r.texts)
	if e.user != nil {
		for _, role := range e.user.Roles {
			r.addWord(role, '\n')
		}
		for _, x := range e.user.Attributes {
			r.addWord(x.Name, '=')
			r.addWord(x.Value, '\n')
		}
	}
	span.to = len(r.texts)
	return span
}

const maxWord = 256 // bytes

func (r *roster) addWord(word string, end byte) {
	from := len(r.texts)
	r.texts = append(r.texts, word[:min(len(word), maxWord)]...)
	for i, c := range r.texts[from:] {
		if c >= utf8.RuneSelf {
			r.texts = append(r.texts[:from], bytes.ToLower(r.texts[from:])...)
			break
		} else if 'A' <= c && c <= 'Z' {
			r.texts[from+i] += 'a' - 'A'
		}
	}
	r.texts = append(r.texts, end)
}

// search finds a text among the devices of a roster.
type search struct {
	texts  []byte
	part   []byte
	stored []byte // what the roles and attributes must have; nil: the caller may not search them
}

func (r *roster) search(text string, admin bool) search {
	s := search{texts: r.texts, part: []byte(strings.ToLower(text))}
	if admin && strings.Contains(text, "=") { // site=1 is not site=10
		s.stored = []byte(strings.ToLower(text) + "\n")
	} else if admin {
		s.stored = s.part
	}
	return s
}

func (s *search) finds(e *entry) bool {
	return bytes.Contains(s.texts[e.text.from:e.text.stored], s.part) ||
		(s.stored != nil && bytes.Contains(s.texts[e.text.stored:e.text.to], s.stored))
}
