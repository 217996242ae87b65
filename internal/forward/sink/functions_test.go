package sink

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/expr-lang/expr/builtin"
)

// evaluate returns the result of an expression as JSON, or its error.
func evaluate(t *testing.T, source, payload string) string {
	t.Helper()
	s := one(t, "topics: ['a/{x}'], prometheus: {}")
	e, err := s.compileExpression("key", source)
	if err != nil {
		return err.Error()
	}
	r, err := first(s.records(message("a/hall", payload)))
	must(t, err)
	v, err := e.of(r)
	if err != nil {
		return err.Error()
	}
	b, err := asJSON(v)
	must(t, err)
	return string(b)
}

func TestFunctionsPassNullOn(t *testing.T) {
	for want, sources := range map[string][]string{
		"null": {
			`round(payload.no)`, `float(payload.no) * 2`, `upper(trim(payload.no))`, `string(payload.no)`, `max(1, payload.no)`,
			`split(payload.no, ",")[0]`, `map(payload.no, # * 2)`, `sum(payload.no)`, `payload.no | len()`, `-payload.no`,
			`payload.no % 2`, `payload.no ** 2`, `payload.no[0:2]`, `round(first([]))`, `abs(find([1], # > 1))`,
			`fromJSON(payload.no)`, `sum(payload.l)`, `sum(payload.l, # * 2)`, `mean(payload.l)`, `max(payload.l)`, `1..payload.no`,
			`find(payload.l, #.no)`,
		},
		"false":    {`len(payload.no) > 0`, `len(payload.no) == 0`, `upper(payload.no) == "A"`, `any(payload.no, # > 1) && true`},
		"0":        {`count(payload.l, #.no)`, `len(filter(payload.l, #.no))`},
		"true":     {`!hasPrefix(payload.no, "a")`, `lower(payload.no) == nil`, `len(payload.l) == 2`, `-payload.l[0] < 0`},
		"7":        {`round(payload.no) ?? 7`, `int(payload.l[0]) + 6`, `reduce(payload.l[:1], #acc + #, 6)`},
		"[1,null]": {`map(payload.l, abs(#))`},
		`"null"`:   {`toJSON(payload.no)`},
	} {
		for _, source := range sources {
			got := evaluate(t, source, `{"l":[1,null]}`)
			if got != want {
				t.Errorf("%s: got %s, want %s", source, got, want)
			}
		}
	}
}

func TestCalculationsReadNumbersLikeSinks(t *testing.T) {
	for source, want := range map[string]string{
		`payload.s * 2`: "75.5", `payload.s - payload.on`: "36.75", `round(payload.s)`: "38", `int(payload.s)`: "37",
		`float(payload.on)`: "1", `int(payload.no)`: "0", `int("007")`: "7", `payload.s + "1"`: `"37.751"`,
	} {
		got := evaluate(t, source, `{"s":"37.75","on":"ON","no":false}`)
		if got != want {
			t.Errorf("%s: got %s, want %s", source, got, want)
		}
	}
}

func TestErrorsNameTheExpression(t *testing.T) {
	for source, want := range map[string]string{
		`payload.o * 2`:       "invalid operation: object * whole number",
		`round(payload.s)`:    "round() cannot take text; float() makes a number of a text",
		`upper(payload.f)`:    "it got number instead of text",
		`float(payload.s)`:    `float() finds no number in "no string"`,
		`abs(payload.l)`:      "abs() cannot take list",
		`map(payload.f, # )`:  "it got number instead of list",
		`join(payload.l, "")`: "it got whole number instead of text",
	} {
		got := evaluate(t, source, `{"o":{},"s":"no string","f":1.5,"l":[1]}`)
		if want = "key: `" + source + "` fails: " + want; got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
	got := evaluate(t, "topic - user", "")
	if !strings.Contains(got, "it mixes text and object") {
		t.Errorf("got %v, want an error about mixing text and object", got)
	}
}

// TestFunctionsOfTheGuide runs the examples through a sink, and checks that each function has one.
func TestFunctionsOfTheGuide(t *testing.T) {
	guide, err := os.ReadFile("../../../docs/reference/sinks.md")
	must(t, err)
	_, section, _ := strings.Cut(string(guide), "## Functions")
	examples := regexp.MustCompile("`([^`]+)` is `([^`]+)`").FindAllStringSubmatch(section, -1)
	var fields []string
	for _, m := range examples {
		fields = append(fields, fmt.Sprintf("%q: %[1]q", m[1]))
	}
	posted := make(chan string, 1)
	web := serve(t, func(_ http.ResponseWriter, _ *http.Request, body string) bool {
		posted <- body
		return false
	})
	s := start(t, fmt.Sprintf("- {name: s, topics: [a], http: {url: '%s', json: {%s}}}", web.URL, strings.Join(fields, ", ")))
	s.publish("a", "{}")
	if status := s.drained(); status.Forwarded != 1 {
		t.Fatalf("got %+v, want one request", status)
	}
	var results map[string]json.RawMessage
	must(t, json.Unmarshal([]byte(<-posted), &results))
	for _, m := range examples {
		if got := string(results[m[1]]); got != m[2] {
			t.Errorf("%s: got %s, want %s", m[1], got, m[2])
		}
	}
	for _, name := range builtin.Names {
		disabled := slices.Contains([]string{"now", "date", "timezone"}, name)
		if strings.Contains(section, "`"+name+"(") == disabled {
			t.Errorf("the guide is wrong about %s", name)
		}
	}
}

func TestPairsHaveElements(t *testing.T) {
	got := evaluate(t, `map(toPairs(payload), [#[0], #[1], #[-1], #[2]])`, `{"t":50}`)
	if want := `[["t",50,50,null]]`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestBinaryIsNotPutIntoJSON(t *testing.T) {
	for _, destination := range []string{
		`http: {url: "http://localhost", json: {p: payload}}`,
		`http: {url: "http://localhost", batch: true, json: {p: "[text]"}}`,
		`publish: {topic: b, payload: "{p: text}"}`,
		`publish: {topic: b, payload: toJSON(text)}`,
	} {
		all, faults := read(t, "  - {name: s, topics: [a], "+destination+"}\n")
		must(t, faults.Err())
		must(t, Check(all, nil))
		preview := Specs(all, nil, nil)[0].Preview
		if got, err := preview(message("a", "S\x80S")); err == nil || !strings.Contains(err.Error(), "not UTF-8") {
			t.Errorf("%s: got %q, %v, want a rejection", destination, got, err)
		}
		if _, err := preview(message("a", "S\ufffdS")); err != nil {
			t.Errorf("%s: %v", destination, err)
		}
	}
}

func TestStringWritesNumbersAsJSONDoes(t *testing.T) {
	for source, want := range map[string]string{
		`string(payload.wh)`: `"1234567.8"`, `"at " + string(round(payload.wh))`: `"at 1234568"`, `string(0.00001)`: `"0.00001"`,
		`string(21)`: `"21"`, `string(true)`: `"true"`,
	} {
		if got := evaluate(t, source, `{"wh":1234567.8}`); got != want {
			t.Errorf("%s: got %s, want %s", source, got, want)
		}
	}
}

func TestParsingFunctions(t *testing.T) {
	for source, want := range map[string]string{
		`parseTime(payload.at, "%d.%m.%Y %H:%M")`:                        `"2027-01-04T14:03:00"`,
		`parseTime(payload.n, "%Y%m%d%H%M%S")`:                           `"2027-01-04T14:03:00"`,
		`parseTime("1/4/27 2:03:00.5 PM +0100", "%D %I:%M:%S.%f %p %z")`: `"2027-01-04T14:03:00.5+01:00"`,
		`parseTime("2028-02-29", "%F")`:                                  `"2028-02-29T00:00:00"`,
		`parseTime("2027-02-29", "%F")`:                                  "finds no time",
		`parseTime("31.04.2027", "%d.%m.%Y")`:                            "finds no time",
		`parseTime("14:03", "%H:%M")`:                                    "a format with a year",
		`parseTime("2027 CST", "%Y %Z")`:                                 "ambiguous",
		`parseTime(payload.no, "%F") ?? parseHex(payload.no)`:            "null",
		`parseHex(payload.frame[0:2]) + 1`:                               "27",
		`parseSignedHex(payload.frame[2:6]) / 10`:                        "-20",
		`bitand(parseHex(" 0xFF\n"), 6)`:                                 "6",
		`parseSignedHex("7f")`:                                           "127",
		`parseSignedHex("ffffffffffffffff")`:                             "-1",
		`parseHex("ffffffffffffffff") > 0`:                               "true",
		`parseHex("-1")`:                                                 "hexadecimal digits",
		`parseHex("0x")`:                                                 "hexadecimal digits",
		`parseHex(payload.n)`:                                            "needs text",
		`parseHex()`:                                                     "not enough arguments",
	} {
		got := evaluate(t, source, `{"at":"04.01.2027 14:03","n":20270104140300,"frame":"1aFF38"}`)
		if isError := strings.Contains(want, " ") || want == "ambiguous"; got != want && !(isError && strings.Contains(got, want)) {
			t.Errorf("%s: got %s, want %s", source, got, want)
		}
	}
}

func TestLargeIdentifiersStayExact(t *testing.T) {
	for source, want := range map[string]string{
		`fromJSON(payload.inner).id`: "8121069293711392769", `fromJSON(payload.inner).eui`: "12123762022358843393",
		`parseHex("A840410000000001")`: "12123761665137180673", `parseHex("A840410000000001") == parseHex("A840410000000002")`: "false",
		`fromJSON(payload.inner).eui == payload.eui`: "true", `float(parseHex("8000000000000000")) / 2 ** 63`: "1",
		`fromJSON("21.5")`: "21.5", `fromJSON(payload.no)`: "null",
	} {
		payload := `{"inner":"{\"id\":8121069293711392769,\"eui\":12123762022358843393}","eui":12123762022358843393}`
		if got := evaluate(t, source, payload); got != want {
			t.Errorf("%s: got %s, want %s", source, got, want)
		}
	}
	for source, want := range map[string]string{
		`fromJSON("{")`: "unexpected end", `fromJSON(payload.n)`: "needs text",
		`let long = "[" + repeat("1,", 50000) + "1]"; map(1..1000, len(fromJSON(long)))`: "memory for fromJSON",
	} {
		if got := evaluate(t, source, `{"n":1}`); !strings.Contains(got, want) {
			t.Errorf("%s: got %.100s, want an error with %q", source, got, want)
		}
	}
}

func TestArithmeticOnLargeIntegersUsesFloats(t *testing.T) {
	for source, want := range map[string]string{
		`fromJSON("1700000000000") * 1000000000`: "1.7e+21",
		`payload.n * payload.n`:                  "2.5e+37",
		`payload.n + payload.n`:                  "10000000000000000000",
		`-payload.n - payload.n`:                 "-10000000000000000000",
		`max(parseHex("8000000000000000"), 1)`:   "9223372036854776000",
		`min(1, fromJSON(string(payload.huge)))`: "1",
		`mean([payload.huge, 0])`:                "5000000000000000000",
		`sum([payload.huge, 0])`:                 "10000000000000000000",
		`-payload.huge`:                          "-10000000000000000000",
		`payload.huge ** 2`:                      "1e+38",
	} {
		if got := evaluate(t, source, `{"n":5000000000000000000,"huge":10000000000000000001}`); got != want {
			t.Errorf("%s: got %s, want %s", source, got, want)
		}
	}
}

func TestASpaceInATimeFormatMatchesAnyWhiteSpace(t *testing.T) {
	for _, format := range []string{"%a %b %d %T %Y", "%a %b %e %T %Y", "%a %b  %d %n%T%t%Y", "%c"} {
		for _, text := range []string{"Mon Sep  4 14:03:00 2023", "Mon Sep 4 14:03:00 2023", "Mon\tSep 04\u00a014:03:00 2023"} {
			if got, want := evaluate(t, `parseTime(text, "`+format+`")`, text), `"2023-09-04T14:03:00"`; got != want {
				t.Errorf("%q with %q: got %s, want %s", text, format, got, want)
			}
		}
	}
}

func TestOtherTimeFormatsUseTheTimeZone(t *testing.T) {
	for source, payload := range map[string]string{`text`: "2027/01/04 14:03:00", `parseTime(text, "%d.%m.%Y %R")`: "04.01.2027 14:03"} {
		s := one(t, "topics: [a], time: '"+source+"', time_zone: Europe/Berlin, "+influxKeys)
		r, err := first(s.records(message("a", payload)))
		must(t, err)
		if got, want := r.at.UTC().String(), "2027-01-04 13:03:00 +0000 UTC"; got != want || !r.ownTime {
			t.Errorf("%s: got %s, want %s", source, got, want)
		}
	}
}
