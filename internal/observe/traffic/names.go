package traffic

import (
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
)

// Pattern replaces the variable parts of a client identifier with stars: digits, hexadecimal numbers, UUIDs and random
// text. Clients of the same kind therefore have the same pattern, such as "sensor-*".
func Pattern(name string) string {
	const limit = 1 << 10 // the rest of a longer name is ignored
	name = phrase.Cut(name, limit)
	var out []byte
	star := -1 // where out ends if nothing but separators has followed a star
	for i := 0; i < len(name); {
		end := i
		for end < len(name) && alphanumeric(name[end]) {
			end++
		}
		if end == i {
			out = append(out, name[i])
			if !strings.ContainsRune("-:._", rune(name[i])) {
				star = -1
			}
			i++
			continue
		}
		for _, part := range parts(name[i:end]) {
			if part == "*" && star >= 0 { // 1-2-3 is one star
				out = out[:star]
				continue
			}
			out = append(out, part...)
			star = -1
			if part == "*" {
				star = len(out)
			}
		}
		i = end
	}
	return string(out)
}

func alphanumeric(c byte) bool {
	return digit(c) || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z')
}

func digit(c byte) bool { return c >= '0' && c <= '9' }

// parts splits an alphanumeric word into runs of letters, with "*" for each run of digits. A word that looks
// hexadecimal or random becomes a single "*".
func parts(word string) []string {
	hex := true
	digits := 0
	runs := 0
	for i := range len(word) {
		c := word[i] | 0x20
		if digit(word[i]) {
			digits++
			if i == 0 || !digit(word[i-1]) {
				runs++
			}
		} else if c < 'a' || c > 'f' {
			hex = false
		}
	}
	switch {
	case digits == 0 && !(hex && len(word) >= 8):
		return []string{word}
	case hex && (digit(word[0]) || runs >= 2 || len(word) >= 6), runs >= 3, runs == 2 && len(word) >= 10:
		return []string{"*"}
	}
	var all []string
	for i := 0; i < len(word); {
		end := i
		for end < len(word) && digit(word[end]) == digit(word[i]) {
			end++
		}
		if digit(word[i]) {
			all = append(all, "*")
		} else {
			all = append(all, word[i:end])
		}
		i = end
	}
	return all
}

// general turns a topic into a filter by replacing each level that contains a number with +.
func general(topic string) string {
	if !strings.ContainsAny(topic, "0123456789") {
		return topic
	}
	levels := strings.Split(topic, "/")
	for i, level := range levels {
		if strings.ContainsAny(level, "0123456789") && strings.Contains(Pattern(level), "*") {
			levels[i] = "+"
		}
	}
	return strings.Join(levels, "/")
}
