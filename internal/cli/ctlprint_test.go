package cli

import (
	"encoding/json"
	"errors"
	"math"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/internal/server/part"
)

// TestCells checks that values have units, and that a missing value is a dash.
func TestCells(t *testing.T) {
	payload := "a\x1bb"
	for _, x := range []struct {
		row  any
		want string
	}{
		{api.Retained{Topic: "t", Size: 1023, Payload: &payload}, `t 0 - - 1023 a\x1bb`},
		{api.Retained{Topic: "t", Size: 1024, Expiry: 90}, `t 0 - 1m30s 1.0KiB -`},
		{api.Memory{What: "heap", Bytes: 72788248}, "heap 69MiB -"},
		{api.Memory{What: "heap", Bytes: math.MaxInt64}, "heap 8192PiB -"},
		{api.Memory{}, "- 0 -"},
	} {
		var got []string
		for _, c := range columnsOf(reflect.TypeOf(x.row), true, "") {
			got = append(got, c.cell(reflect.ValueOf(x.row)))
		}
		if s := strings.Join(got, " "); s != x.want {
			t.Errorf("%s, want %s", s, x.want)
		}
	}
	for _, c := range columnsOf(reflect.TypeFor[api.Client](), false, "") {
		if got := c.cell(reflect.ValueOf(api.Client{Expiry: math.MaxUint32})); (c.name == "session_expiry" && got != "for ever") ||
			(c.name == "lost" && got != "-") {
			t.Errorf("%s: got %q, want \"for ever\" for session_expiry and \"-\" for lost", c.name, got)
		}
	}
}

// TestOneRun checks that long lists follow with one item per line, and that figures are labelled.
func TestOneRun(t *testing.T) {
	var b strings.Builder
	long := strings.Repeat("x", longList)
	r := answerOf(t, "run", `{"probe": "heater", "phases_ms": {"tcp": 0.5, "dns": 12}, "packets": ["`+long+`", "a\u001bb"]}`)
	if err := (&printer{out: &b}).one(r); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"  dns: 12, tcp: 0.5\n", "\n\npackets\n" + long + "\na\\x1bb\n"} {
		if !strings.Contains(b.String(), want) {
			t.Errorf("%q is not in\n%s", want, b.String())
		}
	}
}

// TestNestedLists checks that lists inside rows are printed as a second table.
func TestNestedLists(t *testing.T) {
	var b strings.Builder
	p := printer{out: &b}
	all := answerOf(t, "agents", `{"items": [
		{"location": "attic", "runs": [{"probe": "heater", "state": "ok"}, {"probe": "pump", "state": "new"}]},
		{"location": "garage", "runs": [{"probe": "heater", "state": "paused"}]}]}`)
	if err := p.rows(all.FieldByName("Items")); err != nil {
		t.Fatal(err)
	}
	if err := p.flush(); err != nil {
		t.Fatal(err)
	}
	const want = "\n\nLOCATION  PROBE   STATE   LAST  NEXT\nattic     heater  ok      -     -\n" +
		"attic     pump    new     -     -\ngarage    heater  paused  -     -\n"
	if !strings.HasSuffix(b.String(), want) || strings.Contains(b.String(), "RUNS") {
		t.Errorf("it is\n%s", b.String())
	}
	b.Reset()
	p = printer{out: &b}
	err := p.rows(answerOf(t, "agents", `{"items": [{"location": "attic"}]}`).FieldByName("Items"))
	if err != nil || p.flush() != nil || strings.Count(b.String(), "\n") != 2 {
		t.Errorf("without inner rows it is\n%s%v", b.String(), err)
	}
}

// printed returns the tables for the answer to an operation, with | between the cells.
func printed(t *testing.T, answer reflect.Value) string {
	t.Helper()
	var b strings.Builder
	p := printer{out: &b}
	err := errors.Join(p.rows(answer), p.flush())
	if err != nil {
		t.Fatal(err)
	}
	return regexp.MustCompile("  +").ReplaceAllString(b.String(), "|")
}

func TestNestedListWithTheSameTitle(t *testing.T) {
	got := printed(t, answerOf(t, "device-list", `{"items": [{"name": "lamp", "latest": [{"name": "power"}]}]}`).FieldByName("Items"))
	if !strings.Contains(got, "\nNAME|LATEST|VALUE|TOPIC|AT\nlamp|power|") {
		t.Errorf("it is\n%s", got)
	}
}

// TestRefusalsInWords checks that tables have the words of the page, and that JSON keeps the codes.
func TestRefusalsInWords(t *testing.T) {
	const denied, wrong = "Not authorized (0x87)", "Bad user name or password (0x86)"
	badLogin := api.Diagnosis{Seen: "wrong user name or password"}
	for _, c := range []struct {
		reason, text string
		words        api.Diagnosis
		want         string
	}{
		{denied, `will to "a", by no rule`, api.Diagnosis{Seen: "its will is not allowed", Will: "a"}, "|its will is not allowed|a"},
		{denied, "it is banned", api.Diagnosis{}, "|" + denied + "|it is banned"},
		{wrong, "user name or password is wrong", badLogin, "|wrong user name or password|-"},
		{wrong, "the token has expired", badLogin, "|wrong user name or password|the token has expired"},
		{"Unspecified error (0x80)", "closed", api.Diagnosis{Seen: "closed", Usually: "a crash"}, "|closed|usual cause: a crash"},
	} {
		trouble := []api.Trouble{{Kind: "refused", Reason: c.reason, Text: c.text, Diagnosis: c.words}}
		for _, rows := range []any{trouble, []api.End{{Refused: true, Reason: c.reason, Text: c.text, Diagnosis: c.words}}} {
			got := printed(t, reflect.ValueOf(rows))
			if !strings.Contains(got, c.want) {
				t.Errorf("%q is not in\n%s", c.want, got)
			}
			var b strings.Builder
			err := (&printer{out: &b, json: true}).rows(reflect.ValueOf(rows))
			if err != nil || !strings.Contains(b.String(), c.reason) {
				t.Errorf("%q is not in %s%v", c.reason, b.String(), err)
			}
		}
	}
}

// answerOf decodes an answer to the operation of a part.
func answerOf(t *testing.T, operation, text string) reflect.Value {
	o, _ := api.Find(part.Operations(AllParts()), operation)
	answer := reflect.New(o.Out)
	if err := json.Unmarshal([]byte(text), answer.Interface()); err != nil {
		t.Fatal(err)
	}
	return answer.Elem()
}

// TestNoAnswerHasGoSyntax checks that cell has a format for each column of each operation.
func TestNoAnswerHasGoSyntax(t *testing.T) {
	formatted := regexp.MustCompile(
		`^\*?(time.Time|\[\](string|int|float64)|map\[string\](uint64|float64|string)|string|bool|u?int\d*|float64)$`)
	var check func(operation string, of reflect.Type, isRow bool)
	check = func(operation string, of reflect.Type, isRow bool) {
		for _, c := range columnsOf(of, isRow, "") {
			x := of.FieldByIndex(c.index).Type
			if !isRow && x.Kind() == reflect.Slice && x.Elem().Kind() == reflect.Struct {
				check(operation, x.Elem(), true)
			} else if !formatted.MatchString(x.String()) && !formatted.MatchString(x.Kind().String()) {
				t.Errorf("%s: the column %s has the type %v, want one that cell formats", operation, c.name, x)
			}
		}
	}
	for _, o := range part.Operations(AllParts()) {
		if o.Items() != nil {
			check(o.Name, o.Items(), true)
		} else if _, hasText := o.Out.MethodByName("Text"); !hasText && !o.Streams() && o.Need != api.Open {
			check(o.Name, o.Out, false)
		}
	}
}
