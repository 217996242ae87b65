package daemon

import (
	"math"
	"runtime/debug"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/myelin-mqtt/myelin/internal/base/budget"
	"github.com/myelin-mqtt/myelin/internal/server/config"
)

func TestGroupMemory(t *testing.T) {
	file := func(s string) *fstest.MapFile { return &fstest.MapFile{Data: []byte(s)} }
	for name, x := range map[string]struct {
		root fstest.MapFS
		want int64
	}{
		"none":      {fstest.MapFS{}, 0},
		"container": {fstest.MapFS{"proc/self/cgroup": file("0::/\n"), "sys/fs/cgroup/memory.max": file("1000\n")}, 1000},
		"no limit":  {fstest.MapFS{"proc/self/cgroup": file("0::/a\n"), "sys/fs/cgroup/a/memory.max": file("max\n")}, 0},
		"unit of a slice": {fstest.MapFS{
			"proc/self/cgroup": file("0::/s.slice/m.service\n"), "sys/fs/cgroup/s.slice/m.service/memory.max": file("3000\n"),
			"sys/fs/cgroup/s.slice/memory.max": file("2000\n"),
		}, 2000},
		"memory.high": {fstest.MapFS{
			"proc/self/cgroup": file("0::/a\n"), "sys/fs/cgroup/a/memory.max": file("3000\n"),
			"sys/fs/cgroup/a/memory.high": file("2500\n"),
		}, 2500},
		"version 1": {fstest.MapFS{
			"proc/self/cgroup": file("5:cpu,cpuacct:/x\n4:memory:/x\n"), "sys/fs/cgroup/memory/x/memory.limit_in_bytes": file("4000\n"),
			"sys/fs/cgroup/memory/memory.limit_in_bytes": file("9223372036854771712\n"),
		}, 4000},
	} {
		if got, _ := budget.OfGroup(x.root); got != x.want {
			t.Errorf("%s: %d, want %d", name, got, x.want)
		}
	}
	c := config.Default()
	c.Broker.MaxMemory = 1 << 40
	undo := limitMemory(c, nil, fstest.MapFS{})
	if got := debug.SetMemoryLimit(-1); got != 1<<40 {
		t.Errorf("the collector's limit is %d", got)
	}
	undo()
	limitMemory(c, []string{"GOMEMLIMIT=1GiB"}, fstest.MapFS{})()
	if got := debug.SetMemoryLimit(-1); got != math.MaxInt64 {
		t.Errorf("a limit of %d is left", got)
	}
}

func TestRetainedLimitsThatDoNotFitAreNamed(t *testing.T) {
	const small = "limits: {memory: 64MiB}\n"
	for text, want := range map[string]string{
		small:                                   "",
		"retain: {max_bytes: 1GiB}":             "",
		small + "retain: {max_bytes: 13MiB}":    "",
		small + "retain: {max_bytes: 1GiB}":     "retain.max_bytes is 1GiB, but the memory limit allows only about 13MiB",
		small + "retain: {max_messages: 60000}": "retain.max_messages is 60000",
	} {
		got := Warnings(loadText(t, text), nil)
		if len(got) != min(len(want), 1) || (want != "" && !strings.Contains(got[0].String(), want)) {
			t.Errorf("%q: got %v, want %q", text, got, want)
		}
	}
}

func TestRetainedMessagesFitTheMachine(t *testing.T) {
	root := fstest.MapFS{"proc/meminfo": {Data: []byte("MemTotal:         393216 kB\nMemFree:            1000 kB\n")}}
	for text, want := range map[string]int64{
		"log: {level: info}":        120 << 20,
		"retain: {max_bytes: 1GiB}": 1 << 30,
		"limits: {memory: 64MiB}":   0, // the broker derives it
	} {
		if got := retainLimits(loadText(t, text), root).MaxBytes; got != want {
			t.Errorf("%q: got %d bytes, want %d", text, got, want)
		}
	}
}

func TestOnlyQueueLimitsThatAreSetReachTheBroker(t *testing.T) {
	for text, want := range map[string]int{"log: {level: info}": 0, "queue: {max_messages: 10000}": 10000, "queue: {max_messages: 0}": -1} {
		if got := options(loadText(t, text)).Queue; got.MaxMessages != want || got.MaxBytes != 0 {
			t.Errorf("%q: got %d messages and %d bytes, want %d and 0", text, got.MaxMessages, got.MaxBytes, want)
		}
	}
}
