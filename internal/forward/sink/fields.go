package sink

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// field is a number of a payload.
type field struct {
	name  string
	value float64
}

// Limits of one payload. Without them a small one could have names of many gigabytes.
const (
	maxFields    = 10_000
	maxFieldName = 256
)

// fields returns the numbers in a payload, sorted by name. The name joins the keys and indices with _. If two are the
// same, the number that is less deeply nested wins.
func fields(payload []byte) (all []field, _ error) {
	type node struct {
		name  string
		value any
	}
	add := func(name string, x float64) { all = append(all, field{cmp.Or(name, "value"), x}) }
	for todo := []node{{"", decode(payload)}}; len(todo) > 0; todo = todo[1:] {
		n := todo[0]
		if len(n.name) > maxFieldName || len(all)+len(todo) > maxFields {
			return nil, reject("the payload has over %d values, or a name of over %d bytes", maxFields, maxFieldName)
		}
		below := func(key string, v any) {
			if n.name != "" {
				key = n.name + "_" + key
			}
			if len(todo) <= maxFields+1 {
				todo = append(todo, node{key, v})
			}
		}
		switch v := n.value.(type) {
		case map[string]any:
			for _, key := range slices.Sorted(maps.Keys(v)) {
				below(key, v[key])
			}
		case []any:
			for i, x := range v {
				below(strconv.Itoa(i), x)
			}
		default:
			text, _ := v.(string)
			if x, ok := number(v); ok {
				add(n.name, x)
			} else if v == true || strings.EqualFold(text, "on") {
				add(n.name, 1)
			} else if v == false || strings.EqualFold(text, "off") {
				add(n.name, 0)
			}
		}
	}
	return unique(all), nil
}

// unique sorts fields by name, and keeps the first of each.
func unique(all []field) []field {
	slices.SortStableFunc(all, func(a, b field) int { return strings.Compare(a.name, b.name) })
	return slices.CompactFunc(all, func(a, b field) bool { return a.name == b.name })
}
