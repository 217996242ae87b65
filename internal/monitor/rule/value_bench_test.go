//go:build unix

package rule

import (
	"fmt"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/packet"
)

// BenchmarkRule measures one rule over a fleet of Tasmota sensors that report every five minutes. An iteration is five
// minutes, with one message from each device and 30 runs. It leaves out the connection.
func BenchmarkRule(b *testing.B) {
	for _, c := range []struct {
		name string
		probe.Check
	}{
		{"none match", probe.Check{Above: new(0.0)}},
		{"all match", probe.Check{Above: new(-20.0)}},
		{"silent", probe.Check{Silent: 15 * time.Minute}},
	} {
		c.Subscribe = "tele/+/SENSOR"
		c.Field = []string{"DS18B20.Temperature"}
		for _, devices := range []int{10_000, 100_000} {
			b.Run(fmt.Sprintf("%s/%d", c.name, devices), func(b *testing.B) { benchmarkRule(b, c.Check, devices) })
		}
	}
}

func benchmarkRule(b *testing.B, c probe.Check, devices int) {
	const runs = 30
	payload := []byte(`{"Time":"2026-12-20T03:12:05","DS18B20":{"Id":"0316A279D0FF","Temperature":-18.5},"TempUnit":"C"}`)
	before := liveHeap()
	rule := newRuleBench(b, c)
	fiveMinutes := func() {
		for run := range runs {
			for i := run; i < devices; i += runs {
				rule.hear(packet.Message{Topic: fmt.Sprintf("tele/freezer-%d/SENSOR", i), Payload: payload})
			}
			rule.now = rule.now.Add(10 * time.Second)
			rule.check()
		}
	}
	fiveMinutes()
	first := rule.file.Len()
	start := processorTime(b)
	for b.Loop() {
		fiveMinutes()
	}
	b.ReportMetric(float64(processorTime(b)-start)/float64(b.N*devices), "cpu-ns/message")
	b.ReportMetric(float64(liveHeap()-before-int64(rule.file.Cap()))/float64(devices), "heap-B/device")
	b.ReportMetric(float64(first)/float64(devices), "first-file-B/device")
	b.ReportMetric(float64(rule.file.Len()-first)/float64(b.N)*288, "file-B/day")
	runtime.KeepAlive(rule)
}

func liveHeap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

func processorTime(b *testing.B) time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
