package sink

import (
	"cmp"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/reading"
	"github.com/myelin-mqtt/myelin/internal/forward"
)

// maxFields limits the numbers of one payload.
const maxFields = 10_000

// fields returns the numbers in a payload, sorted by name, and the fields that it skips. If two numbers have the same
// name, the one that is less deeply nested wins. Its errors are rejections.
func fields(payload []byte) (numbers, skipped []reading.Field, _ error) {
	all, err := reading.Fields(payload)
	if err != nil {
		return nil, nil, forward.Rejection(err)
	}
	for f := range all {
		f.Name = cmp.Or(f.Name, "value")
		switch {
		case f.Skipped == reading.LongName, f.Skipped == "" && len(numbers) == maxFields:
			return nil, nil, reject("the payload has over %d numbers, or a name of over %d bytes", maxFields, reading.MaxName)
		case f.Skipped == "":
			numbers = append(numbers, f)
		case len(skipped) < maxFields:
			skipped = append(skipped, f)
		}
	}
	slices.SortStableFunc(numbers, func(a, b reading.Field) int { return a.Depth - b.Depth })
	return unique(numbers), skipped, nil
}

// unique sorts fields by name, and keeps the first of each.
func unique(all []reading.Field) []reading.Field {
	slices.SortStableFunc(all, func(a, b reading.Field) int { return strings.Compare(a.Name, b.Name) })
	return slices.CompactFunc(all, func(a, b reading.Field) bool { return a.Name == b.Name })
}
