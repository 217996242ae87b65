package sink

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/myelin-mqtt/myelin/topic"
)

const influxKeys = "influxdb: {url: 'http://h', database: d}"

func TestLines(t *testing.T) {
	for _, x := range [][3]string{
		{"a/1", "21", "mqtt,topic=a/1,x=1 value=21"},
		{"a/", "OFF", "mqtt,topic=a/ value=0"},
		{"a/1", `{"a":{"b":1,"c":[true,"x",null,1e21]},"a_b":2}`, "mqtt,topic=a/1,x=1 a_b=2,a_c_0=1,a_c_3=1e+21"},
		{"a/1", `{"time":1,"x":2,"":3}`, `mqtt,topic=a/1,x=1 time_=1,value=3,x_=2`},
		{"a/1", `{"a b,c=d":4,"e\\":5,"\n\"":6}`, `mqtt,topic=a/1,x=1 %0A%22=6,a\ b\,c\=d=4,e%5C=5`},
		{`a/b c,d=\`, "1", `mqtt,topic=a/b\ c\,d\=%5C,x=b\ c\,d\=%5C value=1`},
		{"a/1", `{"s":"021","huge":1e999}`, ""},
		{"a/1", "", ""},
		{"a/1", "[" + strings.Repeat("1,", maxFields) + "1]", rejected},
		{"a/1", strings.Repeat("[", 5000) + "1" + strings.Repeat("]", 5000), rejected},
	} {
		if x[2] != "" && x[2] != rejected {
			x[2] += " 1767225600000000007"
		}
		expect(t, influxKeys, x[0], x[1], x[2])
	}
}

func TestInfluxDB3TakesADatabaseAndAToken(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		const want = "/api/v2/write?bucket=home Token abc"
		if got := r.RequestURI + " " + r.Header.Get("Authorization"); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}))
	defer server.Close()
	s := start(t, "- {name: s, topics: [a], influxdb: {url: '"+server.URL+"', database: home, token: abc}}")
	s.publish("a", "1")
	if got := s.drained().Forwarded; got != 1 {
		t.Errorf("got %d forwarded messages, want 1", got)
	}
}

func TestThePreviewNamesAFieldThatAnotherHides(t *testing.T) {
	got, err := one(t, "topics: [a], "+influxKeys).describe(message("a", `{"a":{"b":1},"a_b":2}`))
	if want := `# skips a further "a_b"`; err != nil || !strings.Contains(got, want) {
		t.Errorf("got %q, %v, want %s", got, err, want)
	}
}

// line is the part of the protocol that InfluxDB and VictoriaMetrics read alike.
var line = regexp.MustCompile(strings.ReplaceAll(`^mqtt,topic=(NAME)(?:,x=NAME)? (NAME=[-+.\de]+(?:,NAME=[-+.\de]+)*) \d{19}$`,
	"NAME", `(?:[^\\,= "\x00-\x1f]|\\[,= ])+`))

// checkLine returns the numbers in the line for a message.
func checkLine(t interface{ Fatalf(string, ...any) }, s *sink, name, payload string) (numbers []float64) {
	got, err := s.describe(message(name, payload))
	got = withoutComments(got)
	if got == "" {
		return nil
	}
	m := line.FindStringSubmatch(got)
	if m == nil || err != nil {
		t.Fatalf("%q and %q give %q, %v", name, payload, got, err)
	}
	seen := map[string]bool{"time": true, "topic": true, "x": true}
	for pair := range strings.SplitSeq(strings.NewReplacer(`\,`, "\x01", `\=`, "\x02").Replace(m[2]), ",") {
		key, text, _ := strings.Cut(pair, "=")
		x, err := strconv.ParseFloat(text, 64)
		if err != nil || seen[key] {
			t.Fatalf("%q has the field %q", got, pair)
		}
		seen[key], numbers = true, append(numbers, x)
	}
	return numbers
}

func TestLinesKeepNumbers(t *testing.T) {
	s := one(t, "topics: ['a/{x}'], "+influxKeys)
	names := rapid.StringOfN(rapid.RuneFrom([]rune("aä ,=\\\"\n\t'")), 0, 8, -1)
	rapid.Check(t, func(t *rapid.T) {
		x := rapid.Float64().Draw(t, "x")
		payload, _ := json.Marshal(map[string]any{names.Draw(t, "outer"): map[string]any{names.Draw(t, "inner"): x}})
		if got := checkLine(t, s, "a/"+names.Draw(t, "level"), string(payload)); len(got) != 1 || got[0] != x {
			t.Fatalf("%s: got %v, want [%v]", payload, got, x)
		}
	})
}

func FuzzLine(f *testing.F) {
	s := one(f, "topics: ['a/{x}'], "+influxKeys)
	f.Add("a/b\\", `{"time":1,"time_":2,"a":{"b\\":[1,true,"ON"]},"\n":-1e-9}`)
	f.Add("a/\nmqtt x=1", "1")
	f.Fuzz(func(t *testing.T, name, payload string) {
		if topic.CheckName(name) == nil {
			checkLine(t, s, name, payload)
		}
	})
}
