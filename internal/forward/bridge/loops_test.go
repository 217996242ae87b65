package bridge

import (
	"testing"
	"time"
)

func TestEchoesDoNotAgeWhileMessagesAreUnacknowledged(t *testing.T) {
	var e echoes
	e.expect(1)
	e.expect(1)
	e.expire(time.Minute, true)
	e.expire(time.Second, false) // the echo may follow the acknowledgement
	if !e.take(1) {
		t.Error("a late echo counts as a new message")
	}
	e.expire(loopWindow, false)
	if e.take(1) {
		t.Error("a new message counts as an echo")
	}
}

func TestMissingEchoesDoNotPileUpOnABusyConnection(t *testing.T) {
	var e echoes
	for h := range uint64(maxEchoes + 1) {
		e.expect(h)
	}
	e.expire(2*loopWindow, true)
	if len(e.sent) != 0 || e.count != 0 {
		t.Errorf("got %d hashes and %d echoes, want none", len(e.sent), e.count)
	}
}
