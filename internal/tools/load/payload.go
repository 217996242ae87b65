package load

import (
	"encoding/binary"
	"math/rand/v2"
)

// A sensor's report is jsonStart, the stamp in octal digits, and jsonRest with a random digit for each #.
const (
	jsonStart = `{"id":"`
	jsonRest  = `","battery":9#,"humidity":4#.##,"linkquality":1##,"pressure":101#.#,"temperature":2#.##,"voltage":29##,` +
		`"lux":3##,"occupancy":false,"update":{"state":"idle"}}`
	jsonRestAt = len(jsonStart) + 3*HeaderSize
)

// fill completes a payload that begins with its stamp.
func (p *Plan) fill(payload []byte) {
	if p.JSON {
		fillJSON(payload)
		return
	}
	for rest := payload[HeaderSize:]; p.Random && len(rest) > 0; {
		var word [8]byte
		binary.LittleEndian.PutUint64(word[:], rand.Uint64())
		rest = rest[copy(rest, word[:]):]
	}
}

func fillJSON(payload []byte) {
	stamp := [HeaderSize]byte(payload)
	copy(payload, jsonStart)
	for i, b := range stamp {
		copy(payload[len(jsonStart)+3*i:], []byte{'0' + b>>6, '0' + b>>3&7, '0' + b&7})
	}
	rest := payload[jsonRestAt:]
	for i := copy(rest, jsonRest); i < len(rest); i++ {
		rest[i] = ' '
	}
	digits := rand.Uint64()
	for i, c := range rest {
		if c == '#' {
			rest[i] = '0' + byte(digits%10)
			digits /= 10
		}
	}
}

// stampIn returns the stamp of a payload that fill has completed.
func (p *Plan) stampIn(payload []byte) (_ stamp, ok bool) {
	if !p.JSON || len(payload) < jsonRestAt {
		return readStamp(payload)
	}
	var encoded [HeaderSize]byte
	for i := range encoded {
		digits := payload[len(jsonStart)+3*i:]
		encoded[i] = digits[0]&7<<6 | digits[1]&7<<3 | digits[2]&7
	}
	return readStamp(encoded[:])
}
