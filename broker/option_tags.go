package broker

import (
	"cmp"
	"fmt"
	"reflect"
	"unicode"

	"github.com/myelin-mqtt/myelin/internal/base/setting"
)

// checkRanges returns an error for each exported integer field of s that is outside the range in its "go" tag.
func checkRanges(prefix string, s reflect.Value) (faults []error) {
	for f, v := range s.Fields() {
		lowest, highest := setting.Key{Kind: setting.Count}.Range(cmp.Or(f.Tag.Get("go"), "0.."))
		switch name := prefix + f.Name; {
		case !f.IsExported():
		case v.Kind() == reflect.Struct:
			faults = append(faults, checkRanges(name+".", v)...)
		case v.CanInt() && v.Int() < lowest:
			faults = append(faults, fmt.Errorf("%s: %d is below %d", name, v.Int(), lowest))
		case v.CanInt() && v.Int() > highest:
			faults = append(faults, fmt.Errorf("%s: %d is above %d", name, v.Int(), highest))
		}
	}
	return faults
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
