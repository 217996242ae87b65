package history

import (
	"fmt"
	"strings"
	"testing"

	recorder "github.com/myelin-mqtt/myelin/internal/forward/history"
)

// valuesOf returns the columns of values for pairs of a topic and a payload.
func valuesOf(pairs ...string) []string {
	t := newTable()
	var fields census
	var records []*recorder.Record
	for i := 0; i < len(pairs); i += 2 {
		r := new(recorder.Record)
		r.Topic = pairs[i]
		r.Payload = []byte(pairs[i+1])
		t.countFields(r, &fields)
		records = append(records, r)
	}
	t.setColumns(&fields)
	lines := []string{strings.Join(t.header()[7:], ",")}
	for _, r := range records {
		for row := range t.rows(r) {
			lines = append(lines, strings.Join(row[7:], ","))
		}
	}
	return lines
}

func TestAColumnForEachValue(t *testing.T) {
	got := valuesOf(
		"a", `{"topic": -1.5, "state": "ON", "name": "=1+1", "n": [1700000000000]}`,
		"a", `{"=x\n": "37.8", "state": nan}`,
		"b", "21.5",
		"spBv1.0/g/NBIRTH/n", "\x12\x09\x0a\x01t\x10\x01\x20\x01\x50\x02",
		"spBv1.0/g/NDATA/n", "\x12\x05\x10\x01\x50\xff\x01",
	)
	want := "value.n.0,value.state,value.topic,value.=x?,value,value.t 1700000000000,1,-1.5,,, ,,,37.8,, ,,,,21.5, ,,,,,2 ,,,,,-1"
	if strings.Join(got, " ") != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestARowForEachSampleOfSparkplug(t *testing.T) {
	metric := func(name, millis, value string) string {
		return "\x12\x0e\x0a\x01" + name + "\x18" + millis + "\xd0\x95\xff\xbc\x31\x20\x05\x50" + value
	}
	r := new(recorder.Record)
	columns := newTable()
	r.Topic, r.Payload = "spBv1.0/g/NDATA/n", []byte(metric("t", "\x89", "\x02")+metric("t", "\x87", "\x01")+metric("u", "\x89", "\x03"))
	var fields census
	columns.countFields(r, &fields)
	columns.setColumns(&fields)
	var got []string
	for row := range columns.rows(r) {
		got = append(got, fmt.Sprint(row[0], " ", row[6] != "", " ", row[7:]))
	}
	if want := "2023-11-14T22:13:20.007Z true [1 ], 2023-11-14T22:13:20.009Z false [2 3]"; strings.Join(got, ", ") != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestALargeMessageDoesNotTakeAllColumns(t *testing.T) {
	for _, size := range []int{maxColumns + 10, 2 * maxCandidates} {
		large := "[" + strings.Repeat("1,", size-1) + "1]"
		lines := valuesOf("a", `{"early": 1}`, "a", large, "a", `{"temperature": 21}`, "a", `{"temperature": 22}`, "a", `{"late": 2}`)
		for i, ending := range map[int]string{
			0: ",value.196,value.temperature,value.late,omitted_values",
			2: fmt.Sprintf(",1,,,value.197 value.198 value.199 value.200 value.201 and %d more", size-202),
			3: ",21,,", 5: ",,2,",
		} {
			if !strings.HasSuffix(lines[i], ending) || strings.Count(lines[i], ",") != maxColumns {
				t.Errorf("%d fields: got the line %q, want %d values and the ending %q", size, lines[i], maxColumns, ending)
			}
		}
		if !strings.HasPrefix(lines[0], "value.early,value.0,") {
			t.Errorf("%d fields: got the header %.40q, want value.early first", size, lines[0])
		}
	}
}

func TestFileName(t *testing.T) {
	for filter, want := range map[string]string{
		"zigbee2mqtt/living-room": "=zigbee2mqtt_living-room.csv",
		"home/+/door/#":           "=home_door.csv",
		"#":                       "=messages.csv",
		"../-a\"\r\n;b.exe\u202e": "=a_b_exe.csv",
		"küche":                   "*=utf-8''k%C3%BCche.csv",
		strings.Repeat("x", 500):  "=" + strings.Repeat("x", 100) + ".csv",
	} {
		if got := attachment(filter, "csv"); got != "attachment; filename"+want {
			t.Errorf("%q: got %s, want attachment; filename%s", filter, got, want)
		}
	}
}

func TestNoFormulaAfterASemicolon(t *testing.T) {
	for payload, want := range map[string]string{"21.5;-3.2;+1": "21.5;-3.2;+1,", "a;=1": ",YTs9MQ==", "a;-1+b": ",YTstMSti"} {
		r := new(recorder.Record)
		r.Topic = "a;=1;b"
		r.Payload = []byte(payload)
		cells := messageCells(r)
		if got := strings.Join(cells[5:], ","); got != want || cells[1] != "a;'=1;b" {
			t.Errorf("%q: got %q, want a guarded topic and the payload %q", payload, cells, want)
		}
	}
}

func TestLongIntegersKeepTheirDigits(t *testing.T) {
	for _, number := range []string{"9007199254740993", "-1767225600000000007", "89014103211118510720"} {
		if got := valuesOf("a", `{"n":`+number+`}`)[1]; got != number {
			t.Errorf("got %s, want %s", got, number)
		}
	}
}
