package probe

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/expression"
)

// TestAssertions checks assertions that hold, and the messages for those that fail or are not conditions.
func TestAssertions(t *testing.T) {
	f := &Facts{
		Delivery: 200 * time.Millisecond, Total: time.Second, GrantedQoS: 1,
		Text: `{"rooms": [{"t": 21.5}], "state": "on"}`, Topic: "home/heater", User: map[string]string{"unit": "C"},
	}
	if err := json.Unmarshal([]byte(f.Text), &f.Payload); err != nil {
		t.Fatal(err)
	}
	for _, x := range []struct{ source, wrong, failed string }{
		{"delivery < 300ms", "", ""},
		{"delivery < 100ms", "", "delivery < 100ms: delivery is 200ms"},
		{"delivery * 2 < total && granted_qos == 1", "", ""},
		{"delivery > 1h || total > 1.5s", "", "delivery > 1h || total > 1.5s: delivery is 200ms, total is 1s"},
		{"size > -30 && size < -15", "", "size > -30 && size < -15: size is 0"},
		{"total < delivery", "", "total < delivery: total is 1s, delivery is 200ms"},
		{`payload.state not in ["on"]`, "", `payload.state not in ["on"]: payload.state is "on"`},
		{"all(payload.rooms, .t > 25)", "", `all(payload.rooms, .t > 25): payload.rooms is [{"t":21.5}]`},
		{"1 > 2", "", "1 > 2: not fulfilled"},
		{"payload.state.a", "", `payload.state.a: expected a JSON object for payload.state.a, but payload.state is the text "on"`},
		{"payload.a[0] == 1", "", "payload.a[0] == 1: expected a JSON list for payload.a[0], but payload.a is missing"},
		{"payload.state > 1", "", `payload.state > 1: expected a number, but payload.state is "on"; float() makes a number of a text`},
		{"payload.rooms[0].t > 15", "", ""},
		{"payload.rooms[0].t > 25", "", "payload.rooms[0].t > 25: payload.rooms[0].t is 21.5"},
		{`payload.state in ["off", "idle"]`, "", `payload.state in ["off", "idle"]: payload.state is "on"`},
		{`text matches "\"t\": [0-9.]+"`, "", ""},
		{`topic startsWith "home/" && "300ms" != "4s"`, "", ""},
		{`user.unit == "F"`, "", `user.unit == "F": user.unit is "C"`},
		{"all(payload.rooms, .t > 15)", "", ""},
		{"payload.missing > 15", "", "payload.missing > 15: expected a value, but payload.missing is missing"},
		{"response < 1s", "", "response < 1s: response was not measured in this run"},

		{"delivery < 300ms && delivry > 1ms", "unknown name delivry, at character 21", ""},
		{"delivery < 300", "invalid operation: < (mismatched types time.Duration and int), at character 10", ""},
		{"delivery", "expected bool, but got time.Duration", ""},
		{"delivery <", "unexpected token EOF, at character 10", ""},
		{`text matches "("`, "error parsing regexp: missing closing ): `(`, at character 6", ""},
		{"now() > 3", "unknown name now, at character 1", ""},
	} {
		a, err := newAssertion(x.source)
		if x.wrong != "" || err != nil {
			if err == nil || err.Error() != x.wrong {
				t.Errorf("%s: got %v, want %q", x.source, err, x.wrong)
			}
			continue
		}
		err = a.check(f, func(name string) bool { return name != "response" })
		if got := errorText(err); got != x.failed {
			t.Errorf("%s: got %q, want %q", x.source, got, x.failed)
		}
	}
}

// TestNumbersAsText compares the numbers that devices send as text.
func TestNumbersAsText(t *testing.T) {
	f := &Facts{Text: "7", User: map[string]string{"volts": "5.0"}, Payload: DecodePayload(`{
		"v": "217.2", "n": 5, "a": "100", "b": " -2e1 ", "id": "007", "unit": "5 V",
		"comma": "1,5", "state": "unavailable", "nan": "NaN", "list": ["1", "2"], "big": "9007199254740993"}`)}
	for want, sources := range map[string][]string{
		"true": {
			"payload.v > 200", "200 < payload.v < 300", "payload.v == 217.2", `payload.n == "5"`, `payload.n < "10"`,
			"payload.a > payload.n", "payload.b <= -20", "payload.a in [50, 100]", "payload.a in 1..200", "2 in payload.list",
			`payload.n in ["5"]`, "text in [7]", `payload.unit in [5, "5 V"]`, "all(payload.list, # > 0)", "(payload.a ?? 0) == 100",
			"payload.state != 0", "payload.unit != 6", `payload.id != "7"`, "payload.big != 9007199254740992", "payload.none == nil",
			"float(payload.v) * 2 > 400", `"v" in payload`, "user.volts == 5", "(payload.a == 100) == (payload.n == 5)",
		},
		"false": {"payload.v != 217.2", "payload.v > 1000", "payload.a not in [100]", "payload.state == 0", "payload.none == 0"},
		"float()": {
			"payload.state > 0", "payload.nan < 1", "payload.unit == 5", "payload.unit != 5", "payload.unit in [5]", "payload.comma != 1.5",
			"payload.comma > 1", "payload.v * 2 > 400", "payload.a + payload.a > 500", "abs(payload.b) > 1", "text > 5", "text == 7",
		},
	} {
		for _, source := range sources {
			var holds bool
			c, err := expression.NewCondition(source, Facts{}, nil)
			if err == nil {
				holds, err = c.Holds(f)
			}
			if got := cmp.Or(errorText(err), strconv.FormatBool(holds)); !strings.Contains(got, want) {
				t.Errorf("%s: got %s, want %s", source, got, want)
			}
		}
	}
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

func TestStatesAreValues(t *testing.T) {
	payload := `{"leak":true,"state":"OFF","text":"dry",`
	for i := range maxValues {
		payload += fmt.Sprintf(`"on%d":true,`, i)
	}
	r := compile(t, Check{Target: "mqtt://localhost"}).start(Occasion{})
	r.noteBody([]byte(payload + `"z":7}`))
	if v := r.Result.Values; v["payload.leak"] != 1 || v["payload.z"] != 7 || len(v) != maxValues {
		t.Errorf("got %v, want the number and the first states", v)
	}
}

func TestFieldOfPlainText(t *testing.T) {
	const source, want = `payload.state == "offline"`, `expected a JSON object for payload.state, but payload is the text "offline"`
	a, err := newAssertion(source)
	if err != nil {
		t.Fatal(err)
	}
	if err := a.check(&Facts{Payload: "offline"}, func(string) bool { return true }); !strings.Contains(errorText(err), want) {
		t.Errorf("got %v", err)
	}
}

func TestLargeIntegersAreExact(t *testing.T) {
	got := DecodePayload(`{"serial": 9007199254740993}`).(map[string]any)["serial"]
	if text := fmt.Sprint(got); text != "9007199254740993" {
		t.Errorf("got %s, want 9007199254740993", text)
	}
}
