package probe

import (
	"encoding/json"
	"testing"
	"time"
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
		{"delivery > 1h || total > 1.5s", "", "delivery > 1h || total > 1.5s: not fulfilled"},
		{"payload.rooms[0].t > 15", "", ""},
		{"payload.rooms[0].t > 25", "", "payload.rooms[0].t > 25: payload.rooms[0].t is 21.5"},
		{`payload.state in ["off", "idle"]`, "", `payload.state in ["off", "idle"]: payload.state is "on"`},
		{`text matches "\"t\": [0-9.]+"`, "", ""},
		{`topic startsWith "home/" && "300ms" != "4s"`, "", ""},
		{`user.unit == "F"`, "", `user.unit == "F": user.unit is "C"`},
		{"all(payload.rooms, .t > 15)", "", ""},
		{"payload.missing > 15", "", "payload.missing > 15: invalid operation: <nil> > int (1:17)"},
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

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}
