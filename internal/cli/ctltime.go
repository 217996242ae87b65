package cli

import (
	"io"
	"reflect"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/setting"
)

// zoneOf returns the time zone for output to out: the local one on a terminal, and otherwise UTC.
func zoneOf(out io.Writer, env []string) *time.Location {
	if screenOf(out, env) != nil {
		return time.Local
	}
	return time.UTC
}

// setZone converts the times in the fields and lists of v to zone. Texts, such as payloads, stay as they are.
func setZone(v reflect.Value, zone *time.Location) {
	switch {
	case v.CanSet() && v.Type() == reflect.TypeFor[time.Time]():
		if t := v.Interface().(time.Time); !t.IsZero() {
			v.Set(reflect.ValueOf(t.In(zone)))
		}
	case v.Kind() == reflect.Pointer:
		setZone(v.Elem(), zone)
	case v.Kind() == reflect.Slice:
		for i := range v.Len() {
			setZone(v.Index(i), zone)
		}
	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			setZone(v.Field(i), zone)
		}
	}
}

// absoluteTime completes a date or a time of day with the zone of now, and with its date if text has none. The broker
// cannot do that, because it may be in another zone. Any other text is returned unchanged.
func absoluteTime(text string, now time.Time) string {
	if strings.TrimSpace(text) == "" {
		return text
	}
	for _, dated := range []string{strings.Replace(text, "T", " ", 1), now.Format(time.DateOnly) + " " + text} {
		if t, ok := setting.ParseLocalTime(dated, now.Location()); ok {
			return t.UTC().Format(time.RFC3339Nano)
		}
	}
	return text
}
