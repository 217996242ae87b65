package history

import (
	"fmt"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/base/stint"
	"github.com/myelin-mqtt/myelin/packet"
)

// BenchmarkEncode measures a full file of readings, from a few devices and from a fleet.
func BenchmarkEncode(b *testing.B) {
	for _, devices := range []int{100, 10_000} {
		b.Run(fmt.Sprint(devices), func(b *testing.B) {
			var all []*Record
			for i := range fileMessages {
				client := fmt.Sprint("device-", i%devices)
				payload := fmt.Appendf(nil, `{"time":%d,"temperature":%d.%d,"humidity":%d}`, 1e9+i*7919, 18+i%7, i%10, 40+i*31%23)
				m := packet.Message{Topic: "fleet/" + client + "/telemetry", Payload: payload}
				all = append(all, &Record{Message: m, Client: client, Millis: int64(i / 10), Number: uint64(i + 1)})
			}
			b.ReportAllocs()
			for b.Loop() {
				if _, err := encode(all, progress{}, new(stint.Work)); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
