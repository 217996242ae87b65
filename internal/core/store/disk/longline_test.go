package disk

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/need"
)

func TestLongJunkIsRefusedEarly(t *testing.T) {
	for begin, filler := range map[string]string{
		"": "x", "[": "1,", "{": "x", `{"`: "x", `{"data":"`: "x", `{"payload":`: "x", `{"payload":"`: "\x00",
		`{"payload":"x"}`: `{"payload":"x"}`,
	} {
		in := strings.NewReader(begin + strings.Repeat(filler, 2*shortFields/len(filler)))
		if err := eachLine(in, func(any) error { return nil }); !errors.Is(err, errLongLine) || in.Len() == 0 {
			t.Errorf("%q: got %v with %d bytes left, want a refusal before the end", begin, err, in.Len())
		}
	}
}

func TestLongLineIsRead(t *testing.T) {
	need.NoRace(t)
	const begin, end = `{"type":"retained","payload":"`, `","qos":1}`
	sizes := []int{shortFields + 100_000, shortFields, shortFields + 1, shortFields + 4, shortFields + 7}
	for _, size := range sizes[:need.Sample(len(sizes))] {
		want := size - len(begin) - len(end)
		got := 0
		err := eachLine(strings.NewReader(begin+strings.Repeat("x", want)+end+"\r\n"), func(line any) error {
			got = len(*line.(*RetainedLine).Payload)
			return nil
		})
		if err != nil || got != want {
			t.Errorf("got a payload of %d bytes, %v, want %d", got, err, want)
		}
	}
}

// TestLargestMessageFitsInALine checks each way in which JSON writes a byte.
func TestLargestMessageFitsInALine(t *testing.T) {
	need.NoRace(t)
	const each = 1 << 20
	ways := []string{"x", `\n`, `\u0000`}
	for _, written := range ways[:need.Sample(len(ways))] { // the escapes make lines of gigabytes
		part := bytes.Repeat([]byte(written), each)
		parts := [][]byte{[]byte(`{"payload":"`)}
		var l longLine
		n := 0
		for size := 0; l.check(parts, size) == nil; size += len(part) {
			parts = append(parts, part)
			n += each
		}
		if n <= packet.MaxRemaining || n > 3*packet.MaxRemaining {
			t.Errorf("%s: refused after %d bytes of payload, want one to three times the largest message", written, n)
		}
	}
}
