package load

import (
	"encoding/binary"
	"encoding/hex"
	"math/rand/v2"
)

// A sensor's report is jsonStart, the stamp in hexadecimal digits, and jsonRest with a random digit for each #.
const (
	jsonStart = `{"id":"`
	jsonRest  = `","battery":9#,"humidity":4#.##,"linkquality":1##,"pressure":101#.#,"temperature":2#.##,"voltage":29##,` +
		`"illuminance":3##,"occupancy":false,"power_outage_count":12,"update":{"state":"idle"}}`
	jsonRestAt = len(jsonStart) + 2*HeaderSize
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
	hex.Encode(payload[len(jsonStart):], stamp[:])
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
	n, _ := hex.Decode(encoded[:], payload[len(jsonStart):jsonRestAt]) // an error leaves it too short
	return readStamp(encoded[:n])
}
