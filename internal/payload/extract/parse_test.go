package extract

import (
	"fmt"
	"strings"
	"testing"
)

func TestParseTimeRefusesADayThatTheMonthLacks(t *testing.T) {
	f := func(text, format string, want any) {
		t.Helper()
		if got, err := parseTime(text, format); got != want {
			t.Errorf("%s as %s: got %v and %v, want %v", text, format, got, err, want)
		}
	}
	f("31.04.2027", "%d.%m.%Y", nil)
	f("20270229", "%Y%m%d", nil)
	f("Sun Feb 31 10:00:00 2027", "%c", nil)
	f("2027-06-31 +02", "%F %z", nil)
	f("2028-02-29", "%F", "2028-02-29T00:00:00")
	f("1.5.2027", "%d.%m.%Y", "2027-05-01T00:00:00")
	f("2027-02-28 23:59:60", "%F %T", "2027-03-01T00:00:00")
	f("2027 060", "%Y %j", "2027-03-01T00:00:00")
	f("1803855600 +0200", "%s %z", "2027-03-01T01:00:00+02:00")
}

func FuzzParse(f *testing.F) {
	f.Add("31.04.2027", "%d.%m.%Y")
	f.Add("0x00fF", "%")
	f.Fuzz(func(t *testing.T, text, format string) {
		if v, err := parseTime(text, format); (v == nil) == (err == nil) {
			t.Errorf("got %v and %v, want a time or an error", v, err)
		}
		v, _ := parseHex(text)
		if n, ok := v.(int); ok && !strings.Contains(strings.ToLower(text), fmt.Sprintf("%x", n)) {
			t.Errorf("got %x for %q", n, text)
		}
	})
}
