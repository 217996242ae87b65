package reading

import "time"

// IsClockUnset reports whether a time is in 1970, or in the hours before 1970 that a time zone can account for.
func IsClockUnset(at time.Time) bool {
	return at.UTC().Year() == 1970 || at.UTC().Add(14*time.Hour).Year() == 1970
}
