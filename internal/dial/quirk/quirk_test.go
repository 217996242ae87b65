package quirk

import (
	"testing"

	"github.com/myelin-mqtt/myelin/packet"
)

func TestParse(t *testing.T) {
	for name, x := range map[string]struct {
		bytes       string
		version     packet.Version
		isTolerated bool
		code        packet.Reason
	}{
		"Mosquitto's PUBACK": {"\x40\x03\x00\x07\x95", packet.V5, true, packet.PacketTooLarge},
		"Mosquitto's PUBREC": {"\x50\x04\x00\x07\x95\x00", packet.V5, true, packet.PacketTooLarge},
		"PUBCOMP with 0x95":  {"\x70\x03\x00\x07\x95", packet.V5, false, 0},
		"MQTT 3.1.1":         {"\x40\x03\x00\x07\x95", packet.V311, false, 0},
		"no identifier":      {"\x40\x03\x00\x00\x95", packet.V5, false, 0},
		"bad properties":     {"\x40\x04\x00\x07\x95\x09", packet.V5, false, 0},
		"another code":       {"\x40\x03\x00\x07\x02", packet.V5, false, 0},
		"mochi's PUBACK":     {"\x40\x0b\x00\x07\x01\x07\x26\x00\x01k\x00\x01v", packet.V5, true, packet.Success},
		"PUBREC with 0x01":   {"\x50\x03\x00\x07\x01", packet.V5, false, 0},
	} {
		t.Run(name, func(t *testing.T) {
			b := []byte(x.bytes + "\xd0\x00") // a PINGRESP follows
			p, n, err := Parse(b, 0, x.version)
			if (err == nil) != x.isTolerated {
				t.Fatalf("got the error %v, want tolerated: %v", err, x.isTolerated)
			}
			if a, ok := p.(*packet.Ack); x.isTolerated && (!ok || a.ID != 7 || a.Code != x.code || n != len(x.bytes)) {
				t.Errorf("got %v in %d bytes, want identifier 7 and %v in %d", p, n, x.code, len(x.bytes))
			}
			if p, _, err := packet.Parse(b, 0, x.version); err == nil {
				t.Errorf("got %v from package packet, want an error", p)
			}
		})
	}
}
