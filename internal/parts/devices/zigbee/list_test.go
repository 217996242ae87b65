package zigbee

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
)

// TestOddZigbeeListTakesLittleMemory reads messages whose values would take sixty times their size.
func TestOddZigbeeListTakesLittleMemory(t *testing.T) {
	const n = 200_000
	empty := strings.Repeat("{},", n)
	var strangers strings.Builder
	for i := range n {
		fmt.Fprintf(&strangers, `"%d":{},`, i)
	}
	list := []byte(`[{"friendly_name":"lamp","ieee_address":"0x1"},` + empty + `{}]`)
	info := []byte(`{"config":{"availability":{"x":[` + empty + `1]},"devices":{"0x1":{"availability":false},` +
		strangers.String() + `"last":{}}}}`)

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	got := parseList(list, info)
	runtime.ReadMemStats(&after)
	if len(got) != 1 || got[0].Name != "lamp" || !got[0].untracked {
		t.Errorf("got %+v, want the untracked lamp", got)
	}
	if taken, limit := after.TotalAlloc-before.TotalAlloc, uint64(4*(len(list)+len(info))); taken > limit {
		t.Errorf("it has allocated %d bytes, want at most %d", taken, limit)
	}
}
