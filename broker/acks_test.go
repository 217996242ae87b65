package broker

import "testing"

func TestAcksCouldWait(t *testing.T) {
	for _, c := range []struct {
		name       string
		acks, room int
		want       bool
	}{
		{"a device that answers one command", 1, 100, false},
		{"a busy subscriber", 5, 20, true},
		{"a subscriber with a tight window", 6, 20, false},
		{"a full window", 2, 0, false},
	} {
		if got := acksCouldWait(c.acks, c.room); got != c.want {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}
