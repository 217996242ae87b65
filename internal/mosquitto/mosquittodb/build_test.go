package mosquittodb

import (
	"bytes"
	"encoding/binary"
	"os"
	"path/filepath"
	"testing"
)

// builder writes a mosquitto.db in a given byte order.
type builder struct {
	b       []byte
	version uint32
	native  binary.AppendByteOrder
	packed  bool // a 32-bit machine that aligns to 4 bytes
}

func build(version uint32) *builder {
	f := &builder{version: version, native: binary.LittleEndian}
	f.b = binary.BigEndian.AppendUint32(append([]byte(magic), 0, 0, 0, 0), version)
	return f.put(kindConfig, make([]byte, 9), []byte{8}, make([]byte, 6))
}

// at returns the offset of the next record.
func (f *builder) at() int { return len(f.b) }

func (f *builder) put(kind uint32, parts ...[]byte) *builder {
	body := bytes.Join(parts, nil)
	f.b = binary.BigEndian.AppendUint32(f.b, kind)
	f.b = binary.BigEndian.AppendUint32(f.b, uint32(len(body)))
	f.b = append(f.b, body...)
	return f
}

func (f *builder) u64(x int64) []byte { return f.native.AppendUint64(nil, uint64(x)) }

func u32(x int) []byte { return binary.BigEndian.AppendUint32(nil, uint32(x)) }

func u16(x int) []byte { return binary.BigEndian.AppendUint16(nil, uint16(x)) }

// message adds a message; props are its properties with their length in front.
func (f *builder) message(id, expires int64, topic, payload string, flags [2]byte, props string) *builder {
	return f.put(kindMessage, f.u64(id), f.u64(expires), u32(len(payload)), u16(0), u16(3), u16(2), u16(len(topic)), u16(1883), flags[:],
		[]byte("pubme"+topic+payload+props))
}

func (f *builder) client(id, user string, expires int64, interval uint32) *builder {
	parts := [][]byte{f.u64(expires), u32(int(interval)), u16(7), u16(len(id))}
	if f.version > 5 {
		parts = append(parts, u16(1883), u16(len(user)))
		if !f.packed {
			parts = append(parts, make([]byte, 4))
		}
	}
	return f.put(kindClient, append(parts, []byte(id+user))...)
}

// delivery adds a message for a client, or, with direction 0, from it.
func (f *builder) delivery(client string, message int64, id int, qos, state, retain, direction byte, props string) *builder {
	return f.put(kindDelivery, f.u64(message), u16(id), u16(len(client)), []byte{qos, state, retain << 4, direction}, []byte(client+props))
}

func (f *builder) sub(client, filter string, id int, qos, options byte) *builder {
	return f.put(kindSubscription, u32(id), u16(len(client)), u16(len(filter)), []byte{qos, options, 0, 0}, []byte(client+filter))
}

func (f *builder) retained(message int64) *builder { return f.put(kindRetained, f.u64(message)) }

func (f *builder) save(t testing.TB) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "mosquitto.db")
	if err := os.WriteFile(name, f.b, 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}
