package web

import (
	"fmt"
	"html"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Badge returns an SVG badge with a label and a value. state selects the colour: it is a service state such as
// StatusWorks, or empty for a neutral badge.
func Badge(label, value, state string) []byte {
	color, ok := map[string]string{StatusWorks: "#23704e", StatusFails: "#b91f18", StatusMaintenance: "#8f5600", "": "#0b6580"}[state]
	if !ok {
		color = "#4f5b5d"
	}
	label = badgeText(label)
	value = badgeText(value)
	left := badgeWidth(label)
	right := badgeWidth(value)
	return fmt.Appendf(nil, `<svg xmlns="http://www.w3.org/2000/svg" width="%[1]d" height="20" role="img" aria-label="%[4]s: %[5]s">`+
		`<clipPath id="c"><rect width="%[1]d" height="20" rx="4"/></clipPath><g clip-path="url(#c)">`+
		`<path fill="#333d3f" d="M0 0h%[2]dv20H0z"/><path fill="%[6]s" d="M%[2]d 0h%[3]dv20H%[2]dz"/></g>`+
		`<g fill="#fff" font-family="Verdana,DejaVu Sans,sans-serif" font-size="11" text-anchor="middle">`+
		`<text x="%[7]d" y="14" textLength="%[8]d">%[4]s</text><text x="%[9]d" y="14" textLength="%[10]d">%[5]s</text></g></svg>`,
		left+right, left, right, html.EscapeString(label), html.EscapeString(value), color,
		left/2, left-badgePadding, left+right/2, right-badgePadding)
}

const (
	badgePadding = 12
	maxBadge     = 60 // characters
)

// badgeText removes unprintable characters from s, and truncates it to maxBadge characters.
func badgeText(s string) string {
	s = strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) && r != utf8.RuneError {
			return r
		}
		return -1
	}, s)
	if r := []rune(s); len(r) > maxBadge {
		s = string(r[:maxBadge-1]) + "…"
	}
	return s
}

// badgeWidth estimates the width of s in pixels, including padding. The SVG stretches the text to match the estimate.
func badgeWidth(s string) int {
	width := badgePadding * 10
	for _, r := range s {
		switch {
		case strings.ContainsRune("iljtfr .,:;'|!()", r):
			width += 42
		case unicode.IsUpper(r) || strings.ContainsRune("mw%", r):
			width += 82
		case r > 0x2000:
			width += 110
		default:
			width += 68
		}
	}
	return width / 10
}
