package judge

import (
	"testing"
	"time"
)

func TestTrendFallsBehind(t *testing.T) {
	for _, c := range []struct {
		name     string
		messages []int // in each sample
		seconds  []int // the age in each sample
		want     bool
	}{
		{"older in each period", []int{10, 20, 30, 40}, []int{10, 20, 30, 40}, true},
		{"older for two periods", []int{10, 20, 30}, []int{200, 220, 240}, false},
		{"older, at the queue's limit", []int{50, 50, 50, 50}, []int{10, 20, 30, 40}, true},
		{"constant age and size", []int{50, 50, 50, 50, 50}, []int{30, 30, 30, 30, 30}, false},
		{"constant age and size, minutes late", []int{50, 50, 50, 50, 50}, []int{600, 600, 600, 600, 600}, false},
		{"constant apart from jitter", []int{210, 211, 209, 212}, []int{210, 210, 209, 212}, false},
		{"constant size, and a step older", []int{50, 50, 50, 50}, []int{600, 600, 660, 660}, false},
		{"a burst that shrinks", []int{400, 300, 200, 100}, []int{60, 120, 180, 240}, false},
		{"older in steps", []int{100, 140, 180, 220}, []int{120, 120, 180, 180}, true},
		{"older in steps, but under three minutes", []int{100, 140, 180, 220}, []int{119, 119, 179, 179}, false},
		{"larger, but younger", []int{100, 140, 180, 220}, []int{300, 300, 240, 240}, false},
		{"catching up after falling behind", []int{100, 140, 180, 220, 130}, []int{120, 120, 180, 180, 180}, false},
	} {
		var trend Trend
		for i, messages := range c.messages {
			sample := Backlog{Messages: messages, Age: time.Duration(c.seconds[i]) * time.Second}
			for range longPeriod / BacklogPeriod {
				trend = trend.With(sample, time.Unix(1e9, 0))
			}
		}
		if got := trend.FallsBehind(); got != c.want {
			t.Errorf("%s: got %t, want %t", c.name, got, c.want)
		}
	}
}

func TestTrendOfAStream(t *testing.T) {
	for _, c := range []struct {
		name     string
		messages []int // in each sample
		seconds  []int // the age in each sample
		moves    bool
		want     bool
	}{
		{"outrun for two periods", []int{100, 200, 300}, []int{2, 4, 6}, true, true},
		{"outrun for one period", []int{100, 200}, []int{2, 4}, true, false},
		{"longer, but no older", []int{100, 200, 300}, []int{1, 1, 1}, true, false},
		{"acknowledges very little", []int{100, 200, 300}, []int{10, 20, 30}, true, true},
		{"acknowledges nothing", []int{100, 200, 300}, []int{10, 20, 30}, false, false},
		{"a burst that shrinks", []int{300, 200, 100}, []int{5, 14, 23}, true, false},
		{"still grows, within the same second of age", []int{100, 200, 300, 310}, []int{2, 4, 6, 6}, true, true},
		{"begins to catch up", []int{100, 200, 300, 299}, []int{2, 4, 6, 7}, true, false},
	} {
		var trend Trend
		for i, messages := range c.messages {
			sample := Backlog{Messages: messages, Age: time.Duration(c.seconds[i]) * time.Second, Moves: c.moves}
			trend = trend.With(sample, time.Unix(1e9, 0))
		}
		if got := trend.FallsBehind(); got != c.want {
			t.Errorf("%s: got %t, want %t", c.name, got, c.want)
		}
	}
}
