package store

import (
	"runtime"
	"testing"

	"github.com/myelin-mqtt/myelin/packet"
)

func TestCopiesAreSharedWhileInUse(t *testing.T) {
	read := func() *packet.Publish {
		m, err := packet.NewPublish(&packet.Message{Topic: "t", Payload: make([]byte, smallestShared)}, 1)
		if err != nil {
			t.Fatal(err)
		}
		return m
	}
	var c Copies
	first := c.Share(1, read())
	for number := range uint64(1000) {
		c.Share(2+number, read())
		if number%100 == 99 {
			runtime.GC()
		}
	}
	if c.Share(1, read()) != first || c.Get(1, smallestShared) != first {
		t.Error("a message in use has a second copy")
	}
	if c.Get(1001, smallestShared) != nil || len(c.byNumber) > 500 {
		t.Errorf("unused messages stay; there are %d entries", len(c.byNumber))
	}
}
