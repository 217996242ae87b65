package show

import (
	"fmt"
	"strings"
	"time"

	"github.com/itchyny/timefmt-go"
)

// timeVerbs are the letters that may follow @ in a format.
const timeVerbs = "aAbBcCdDeFgGhHIjklmMnNpPrRsStTuUVwWxXyYzZ"

// AppendTime appends one part of the time t to b. The parameter verb is a conversion letter of strftime, such as 'Y'
// for the year, or 'N' for nanoseconds. The C locale is used. An unknown letter is appended literally after a '%', as
// strftime does.
func AppendTime(b []byte, verb byte, t time.Time) []byte {
	switch {
	case verb == 'N':
		return fmt.Appendf(b, "%09d", t.Nanosecond())
	case verb == '%' || strings.IndexByte(timeVerbs, verb) >= 0:
		return timefmt.AppendFormat(b, t, string([]byte{'%', verb}))
	}
	return append(b, '%', verb)
}
