package extract

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/itchyny/timefmt-go"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/payload/reading"
)

// padding lists what devices send around a value.
const padding = " \t\r\n\x00"

// parseTime implements the expression function parseTime(text, format), whose format is that of strptime. The result is
// a text for ReadTime. It has an offset only if the format has one, so that the setting time_zone applies otherwise.
func parseTime(a ...any) (any, error) {
	if slices.ContainsFunc(a, IsMissing) {
		return nil, nil
	}
	text, err := Text(a[0]) // a payload such as 20270104140300 is a number
	if err != nil {
		return nil, err
	}
	format, _ := a[1].(string)
	directives := strings.ReplaceAll(format, "%%", "")
	has := func(some ...string) bool {
		return slices.ContainsFunc(some, func(d string) bool { return strings.Contains(directives, d) })
	}
	switch {
	case has("%Z", "%+"):
		return nil, errors.New("parseTime() cannot read the name of a time zone, which is ambiguous; use %z or time_zone")
	case !has("%Y", "%y", "%G", "%g", "%F", "%D", "%x", "%c", "%v", "%s"):
		return nil, errors.New(`parseTime() needs a format with a year, such as "%d.%m.%Y %H:%M:%S"`)
	}
	text = strings.Trim(text, padding)
	plainText := singleSpaced(text)
	plainFormat := singleSpaced(spaceDirectives.Replace(format))
	at, err := timefmt.Parse(plainText, plainFormat)
	mayHaveOverflowed := at.Day() <= 3 && !has("%s") // the library turns 31 April into 1 May
	if err != nil || (mayHaveOverflowed && statedDay(plainText, plainFormat) > 28) {
		return nil, fmt.Errorf("parseTime() finds no time of the format %s in %s", fault.Quote(format), fault.Quote(text))
	}
	if has("%z", ":z", "%s") {
		return at.Format(time.RFC3339Nano), nil
	}
	return at.Format("2006-01-02T15:04:05.999999999"), nil
}

// spaceDirectives replaces the directives that stand for white space.
var spaceDirectives = strings.NewReplacer("%%", "%%", "%n", " ", "%t", " ")

// singleSpaced replaces each run of white space with one space. The library, unlike strptime, compares them exactly.
func singleSpaced(text string) string { return strings.Join(strings.Fields(text), " ") }

// statedDay returns the day of the month in a text that has the format. It reads the text as one of January and without
// a leap second, so that no day overflows.
func statedDay(text, format string) int {
	at, _ := timefmt.Parse(text+" 1 0", format+" %m %S") // the last month and second count
	return at.Day()
}

// fromJSON replaces the library's function of that name, which rounds large integers. It has the numbers and the
// limits of a payload.
func fromJSON(a ...any) (any, error) {
	text, isText := a[0].(string)
	if !isText {
		return nil, errors.New("fromJSON() needs text")
	}
	data := []byte(text)
	if err := reading.Unmarshal(data, new(json.RawMessage)); err != nil { // Decode would return other text unchanged
		return nil, err
	}
	return reading.Decode(data)
}

// parseHex implements the expression function parseHex(text).
func parseHex(a ...any) (any, error) { return readHex("parseHex", a[0], false) }

// parseSignedHex implements the expression function parseSignedHex(text). The first bit of the digits is the sign.
func parseSignedHex(a ...any) (any, error) { return readHex("parseSignedHex", a[0], true) }

func readHex(function string, v any, signed bool) (any, error) {
	if IsMissing(v) {
		return nil, nil
	}
	text, isText := v.(string)
	if !isText { // digits such as 0010 or 1E10 cannot be restored from a number
		return nil, errors.New(function + `() needs text; for a whole payload, use the variable text`)
	}
	digits := strings.TrimPrefix(strings.ToLower(strings.Trim(text, padding)), "0x")
	bits, err := strconv.ParseUint(digits, 16, 64)
	if err != nil || len(digits) > 16 {
		return nil, fmt.Errorf("%s() needs 1 to 16 hexadecimal digits, not %s", function, fault.Quote(text))
	}
	number := int64(bits)
	if signed {
		unused := 64 - 4*len(digits)
		number = number << unused >> unused
	} else if number < 0 {
		return json.Number(strconv.FormatUint(bits, 10)), nil // as in a payload
	}
	if int64(int(number)) != number { // on a 32-bit machine
		return number, nil
	}
	return int(number), nil
}
