package dissect

import (
	"testing"

	"github.com/myelin-mqtt/myelin/packet"
)

func TestRedactKeepsAMalformedLength(t *testing.T) {
	b := []byte("\x10\xae\x00\x04MQTT")
	Redact(b, packet.V311)
	if want := "\x10\xae\x00*****"; string(b) != want {
		t.Errorf("got %q, want %q", b, want)
	}
}
