package session

import (
	"testing"

	"github.com/myelin-mqtt/myelin/packet"
)

// A message that arrives at the end of the second 100 has waited for almost nothing when the second 101 begins.
func TestAMessageNeverExpiresEarly(t *testing.T) {
	m, err := packet.NewPublish(&packet.Message{Topic: "gate", HasExpiry: true, Expiry: 1}, 100)
	if err != nil {
		t.Fatal(err)
	}
	for now, want := range map[uint32]bool{100: false, 101: false, 102: true} {
		left, expired := m.Left(now)
		if expired != want || (now >= Deadline(m)) != want || (left == 0) != want {
			t.Errorf("at %d: got %d s left, expired %t and the deadline %d, want expired %t", now, left, expired, Deadline(m), want)
		}
	}
}
