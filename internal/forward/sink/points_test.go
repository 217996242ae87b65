package sink

import (
	"fmt"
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

func TestARepeatedReadingIsOnePoint(t *testing.T) {
	s := one(t, loggerKeys)
	first := timestamps(t, s, 1, `[[1700000000,1],[1700000001,2]]`)
	second := timestamps(t, s, 9, `[[1700000001,2],[1700000000,3],[1700000000,4]]`)
	if first["value=2"] != second["value=2"] || first["value=2"]/1e6 != 1700000001000 {
		t.Errorf("got %v and %v, want one timestamp for the value 2, in its millisecond", first, second)
	}
	if first["value=1"] == second["value=3"] || second["value=4"] != second["value=3"]+1 {
		t.Errorf("got %v and %v, want timestamps of their own for 1, 3 and 4, and 4 after 3", first, second)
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

func TestManyMessagesOfOneSecondAllStay(t *testing.T) {
	const count = 5000 // a dozen pairs of their hashes give the same digits
	s := one(t, loggerKeys)
	var recent recentPoints
	taken := map[int64]bool{}
	for i := range 2 * count {
		r, err := first(s.records(message("a", fmt.Sprintf("[[1700000000,%d]]", i%count))))
		must(t, err)
		taken[recent.claim(r.point)] = true
	}
	if len(taken) != count {
		t.Errorf("got %d points, want %d", len(taken), count)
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
