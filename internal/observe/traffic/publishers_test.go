package traffic

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

func TestPublishers(t *testing.T) {
	c := New(start, MaxBytes)
	c.Add(start, published("once", "t", ""))
	var heard time.Time
	for i := range 9 { // three messages each minute
		heard = start.Add(time.Duration(i/3)*time.Minute + time.Duration(i%3)*time.Millisecond)
		c.Add(heard, published("meter", "t", ""))
	}
	for pause, silent := range map[time.Duration]bool{0: false, 3 * time.Minute: false, 4 * time.Minute: true} {
		want := []Publisher{{"meter", heard, time.Minute, silent}}
		if got := c.Publishers(heard.Add(pause)); !slices.Equal(got, want) {
			t.Errorf("after %v: got %v, want %v", pause, got, want)
		}
	}
	c.Add(heard, &Event{Weight: 2, Client: "busy", Topic: "t"})
	if got := c.Publishers(heard); len(got) != 0 {
		t.Errorf("from a sample: got %v, want none", got)
	}
}

func TestPublishersAreBounded(t *testing.T) {
	c := New(start, MaxBytes)
	long := strings.Repeat("x", maxPublisherName+1)
	c.Add(start, published(long, "t", ""))
	if len(c.publishers) != 0 {
		t.Error("a long name is kept")
	}
	for i := range maxPublishers + 10 {
		c.addPublisher(start, published(strconv.Itoa(i), "t", ""))
	}
	c.Add(start.Add(2*time.Hour), published("new", "t", ""))
	if len(c.publishers) != maxPublishers || c.publishers["new"] == nil {
		t.Errorf("got %d publishers and %v, want %d with the new one", len(c.publishers), c.publishers["new"], maxPublishers)
	}
}
