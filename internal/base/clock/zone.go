package clock

import (
	"runtime"
	"strings"
	"time"
)

// CheckZone returns an error if Go does not know the value of the variable TZ. Go then uses UTC without an error.
func CheckZone(tz string) error {
	name := strings.TrimPrefix(tz, ":")
	isFile := strings.HasPrefix(name, "/")
	if runtime.GOOS == "windows" || isFile || name == "UTC0" { // Windows ignores TZ, and UTC0 is UTC in the form of POSIX
		return nil
	}
	_, err := time.LoadLocation(name)
	return err
}
