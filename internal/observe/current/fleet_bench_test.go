package current

import (
	"fmt"
	"testing"
	"time"
)

// BenchmarkFleet measures one reading from each of 1,000 devices, from its arrival to the table.
func BenchmarkFleet(b *testing.B) {
	const payload = `{"temperature":21.5,"humidity":48,"pressure":1003.2,"voltage":3.31,"battery":87,"rssi":-61,"state":"running"}`
	var all []Message
	for i := range 1000 {
		client := fmt.Sprint("device-", i)
		all = append(all, Message{Topic: "fleet/1/" + client + "/telemetry", Client: client, Payload: []byte(payload)})
	}
	table := New(Options{Bytes: 1 << 28})
	table.inbox.since = func(time.Time) time.Duration { return 0 } // the credit never runs out
	b.ReportAllocs()
	for b.Loop() {
		for _, m := range all {
			table.Add(m)
		}
		table.Flush()
	}
}
