package show

import (
	"fmt"
	"strings"
	"time"

	"github.com/itchyny/timefmt-go"
)

// timeVerbs are the letters that may follow @ in a format.
const timeVerbs = "aAbBcCdDeFgGhHIjklmMnNpPrRsStTuUVwWxXyYzZ"

// AppendTime appends the result of strftime for %verb in the C locale, or the nanoseconds for N. Like strftime, it
// appends an unknown conversion as it is.
func AppendTime(b []byte, verb byte, t time.Time) []byte {
	switch {
	case verb == 'N':
		return fmt.Appendf(b, "%09d", t.Nanosecond())
	case verb == '%' || strings.IndexByte(timeVerbs, verb) >= 0:
		return timefmt.AppendFormat(b, t, string([]byte{'%', verb}))
	}
	return append(b, '%', verb)
}
