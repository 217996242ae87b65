package sink

import (
	"maps"
	"strconv"
	"strings"
	"testing"
)

// timestamps returns the timestamp of each point of a message, by its fields.
func timestamps(t *testing.T, s *sink, position uint64, payload string) map[string]int64 {
	t.Helper()
	m := message("a", payload)
	m.Mark.Position = position
	text, err := s.describe(m)
	must(t, err)
	all := map[string]int64{}
	for line := range strings.Lines(text) {
		words := strings.Fields(line)
		all[words[1]], err = strconv.ParseInt(words[2], 10, 64)
		must(t, err)
	}
	return all
}

const loggerKeys = "topics: [a], each: payload, time: 'item[0]', data: 'item[1]', " + influxKeys

func TestAStatedTimeIsExactUnlessAFieldOfTheMessageCollides(t *testing.T) {
	const at = 1700000000_000000000
	s := one(t, loggerKeys)
	for payload, want := range map[string]map[string]int64{
		`[[1700000000,1],[1700000001,2]]`:             {"value=1": at, "value=2": at + 1e9},
		`[[1700000000,3],[1700000000,4]]`:             {"value=3": at, "value=4": at + 1},
		`[[1700000000,{"a":1}],[1700000000,{"b":2}]]`: {"a=1": at, "b=2": at},

		`[[1700000000,{"a":1}],[1700000000,{"a":2,"b":2}],[1700000000,{"b":3}]]`: {"a=1": at, "a=2,b=2": at + 1, "b=3": at + 2},
	} {
		if got := timestamps(t, s, 9, payload); !maps.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", payload, got, want)
		}
	}
}

func TestAFineTimeStaysExactUnlessElementsCollide(t *testing.T) {
	const at = 1700000000123456789
	payload := `[[1700000000123456789,1],["1700000000.123456789",2],["2023-11-14T22:13:20.12345679Z",3]]`
	got := timestamps(t, one(t, loggerKeys), 1, payload)
	if want := map[string]int64{"value=1": at, "value=2": at + 2, "value=3": at + 1}; !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestPaddedNumbers(t *testing.T) {
	for payload, want := range map[string]string{
		`00.155`: "value=0.155", `-05`: "value=-5", `098`: "value=98",
		`{"a":"09.800","id":"007"}`: "a=9.8", `{"a":00.0,"b":-05.5,"c":012}`: "a=0,b=-5.5,c=12",
	} {
		expect(t, influxKeys, "a/1", payload, "mqtt,topic=a/1,x=1 "+want+" 1767225600000000007")
	}
}
