package traffic

import (
	"fmt"
	"testing"
	"time"
)

// BenchmarkPicture draws a fleet of a hundred thousand clients.
func BenchmarkPicture(b *testing.B) {
	c := New(start, MaxBytes)
	now := start.Add(time.Second)
	for i := range 100_000 {
		topic := fmt.Sprintf("chargers/%05d/1/%s", i, []string{"state", "meter"}[i%2])
		c.Add(now, &Event{Weight: 1, Client: fmt.Sprintf("cp-%05d", i), Topic: topic})
		c.Add(now, &Event{Kind: Sent, Weight: 1, Client: fmt.Sprintf("recorder-%d", i%3), Topic: topic})
	}
	for b.Loop() {
		c.Picture(now, Publishers, nil, nil)
	}
}

// BenchmarkAdd adds messages of a fleet that does not fit.
func BenchmarkAdd(b *testing.B) {
	c := New(start, MaxBytes)
	var all []*Event
	for i := range 100_000 {
		all = append(all, published(fmt.Sprintf("cp-%05d", i), fmt.Sprintf("chargers/%05d/1/state", i), `{"power":7.4}`))
	}
	i := 0
	for b.Loop() {
		c.Add(start, all[i%len(all)])
		i++
	}
}
