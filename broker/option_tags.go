package broker

import (
	"cmp"
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"time"
	"unicode"
)

// eachNumber calls visit for the exported integer fields of a struct, and of the structs in it. Their names look like
// "Queue.MaxBytes".
func eachNumber(prefix string, s reflect.Value, visit func(name string, tag reflect.StructTag, v reflect.Value)) {
	for f, v := range s.Fields() {
		switch {
		case !f.IsExported():
		case v.Kind() == reflect.Struct:
			eachNumber(prefix+f.Name+".", v, visit)
		case v.CanInt() || v.CanUint():
			visit(prefix+f.Name, f.Tag, v)
		}
	}
}

// checkRanges returns an error for each number that is outside the range in its tag.
func checkRanges[T Options | Bounds](prefix string, s *T) (faults []error) {
	eachNumber(prefix, reflect.ValueOf(s).Elem(), func(name string, tag reflect.StructTag, v reflect.Value) {
		least, most, _ := strings.Cut(cmp.Or(tag.Get("range"), "0.."), "..")
		switch n := numberIn(v); {
		case least != "" && n < parseTagNumber(least):
			faults = append(faults, fmt.Errorf("%s: %d is below %s", name, n, least))
		case most != "" && n > parseTagNumber(most):
			faults = append(faults, fmt.Errorf("%s: %d is above %s", name, n, most))
		}
	})
	return faults
}

// setTaggedDefaults sets each number that is 0 to the default in its tag.
func setTaggedDefaults(o *Options) {
	eachNumber("", reflect.ValueOf(o).Elem(), func(_ string, tag reflect.StructTag, v reflect.Value) {
		if text := tag.Get("default"); text != "" && v.IsZero() {
			v.Set(reflect.ValueOf(parseTagNumber(text)).Convert(v.Type()))
		}
	})
}

// parseTagNumber parses a duration, or a number that may end in KiB or MiB. It returns 0 for anything else, which
// TestOptionTags reports.
func parseTagNumber(text string) int64 {
	if d, err := time.ParseDuration(text); err == nil {
		return int64(d)
	}
	digits := strings.TrimRightFunc(text, unicode.IsLetter)
	n, _ := strconv.ParseInt(digits, 10, 64)
	return n * map[string]int64{"": 1, "KiB": 1 << 10, "MiB": 1 << 20}[text[len(digits):]]
}

func numberIn(v reflect.Value) int64 { return v.Convert(reflect.TypeFor[int64]()).Int() }

// optionName returns the name under which a field is reported: "data_dir" for DataDir.
func optionName(field string) string {
	var name []rune
	for i, r := range field {
		if i > 0 && unicode.IsUpper(r) && unicode.IsLower(rune(field[i-1])) {
			name = append(name, '_')
		}
		name = append(name, unicode.ToLower(r))
	}
	return string(name)
}
