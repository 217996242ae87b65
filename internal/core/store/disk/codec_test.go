package disk

import (
	"testing"

	"github.com/myelin-mqtt/myelin/packet"
)

func FuzzTargets(f *testing.F) {
	for _, place := range []uint64{0, 1} { // the group has one entry
		f.Add(appendPropertySize([]byte{1, 1, 0, 5, 1, 1, 2}, place, 300))
	}
	f.Fuzz(func(t *testing.T, record []byte) {
		highest := uint64(0)
		n, err := parseTargets(record, func(uint64, uint32, uint64, deliveryOpts) {}, func(place uint64, size int) {
			highest = max(highest, place)
			if size < 0 || size > packet.MaxSize {
				t.Errorf("the properties have %d bytes", size)
			}
		})
		if err == nil && highest >= n {
			t.Errorf("a group of %d entries has properties at index %d", n, highest)
		}
	})
}
