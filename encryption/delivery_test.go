//go:build unix

package encryption_test

import (
	"bytes"
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/client"
)

// BenchmarkDelivery sends messages from a client over a broker to another one, all in this process, with and without
// encryption.
func BenchmarkDelivery(b *testing.B) {
	for _, size := range []int{20, 100, 1000, 10_000} {
		for _, encrypted := range []bool{false, true} {
			b.Run(fmt.Sprintf("size=%d/encrypted=%t", size, encrypted), func(b *testing.B) {
				h := newHome(b)
				from := client.Options{}
				to := client.Options{}
				if encrypted {
					from.Encryption, to.Encryption = h.heater, h.grant("reader")
				}
				reader := h.dial(to)
				writer := h.dial(from)
				underway := make(chan struct{}, 500) // the broker would drop messages for a slow reader
				h.subscribe(reader, func(*client.Received) { <-underway })
				_ = h.raw.Close() // it would get all messages, too
				m := &client.Message{Topic: "home/kitchen", Payload: bytes.Repeat([]byte("x"), size), QoS: 1}
				b.ResetTimer()
				before := processorTime(b)
				for range b.N {
					underway <- struct{}{}
					if err := writer.PublishAsync(b.Context(), m, nil); err != nil {
						b.Fatal(err)
					}
				}
				for range cap(underway) {
					underway <- struct{}{}
				}
				b.ReportMetric(float64(b.N)/(processorTime(b)-before).Seconds(), "messages/cpu-s")
			})
		}
	}
}

// processorTime returns the processor time of this process, which other programs hardly affect.
func processorTime(b *testing.B) time.Duration {
	b.Helper()
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
