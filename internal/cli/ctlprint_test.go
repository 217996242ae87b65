package cli

import (
	"errors"
	"math"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/server/api"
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
