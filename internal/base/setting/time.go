package setting

import (
	"strings"
	"time"
)

// ParseLocalTime parses a date, with or without a time of day, that names no time zone. A date alone means midnight.
func ParseLocalTime(text string, zone *time.Location) (_ time.Time, ok bool) {
	for _, layout := range []string{"2006-1-2", "2006-1-2 15:04", "2006-1-2 15:04:05"} {
		if t, err := time.ParseInLocation(layout, strings.TrimSpace(text), zone); err == nil {
			return t, true
		}
	}
	return time.Time{}, false
}

// ParseTime parses a time with a time zone. Besides RFC 3339, it accepts what databases and the date command print: a
// space instead of the T, a space before the zone, and an offset such as +0100 or +01.
func ParseTime(text string) (_ time.Time, ok bool) {
	text = strings.ToUpper(strings.TrimSpace(text))
	for _, dateAndClock := range []string{"2006-01-02T15:04:05", time.DateTime} {
		for _, zone := range []string{"Z07:00", "Z0700", "Z07", " Z07:00", " Z0700", " Z07"} {
			if t, err := time.Parse(dateAndClock+zone, text); err == nil {
				return t, true
			}
		}
	}
	return time.Time{}, false
}
