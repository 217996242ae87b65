package broker

import (
	"os"
	"strings"
	"testing"
)

// TestReleased checks that all $SYS topics and drop reasons of the releases exist.
func TestReleased(t *testing.T) {
	list, err := os.ReadFile("../test/released/testdata/sys_topics.txt")
	if err != nil {
		t.Fatal(err)
	}
	now := map[string]bool{}
	for _, x := range sysTopics {
		now["$SYS/broker/"+x.name] = true
	}
	for _, r := range sysRates() {
		for _, minutes := range []string{"1min", "5min", "15min"} {
			now["$SYS/broker/load/"+r.name+"/"+minutes] = true
		}
	}
	for _, r := range DropReasons() {
		now["drop reason "+r.String()] = true
	}
	for line := range strings.Lines(string(list)) {
		if x := strings.TrimSpace(line); !now[x] {
			t.Errorf("%s is gone", x)
		}
	}
}
