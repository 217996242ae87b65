package parts_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/cli"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/test/parts"
)

// TestNoAnswerHasGoSyntax checks that cell has a format for each column of each operation.
func TestNoAnswerHasGoSyntax(t *testing.T) {
	formatted := regexp.MustCompile(
		`^\*?(time.Time|\[\](string|int|float64)|map\[string\](uint64|float64|string)|string|bool|u?int\d*|float64)$`)
	var check func(operation string, of reflect.Type, isRow bool)
	check = func(operation string, of reflect.Type, isRow bool) {
		for _, c := range whole().Columns(of, isRow) {
			x := c.Type
			if !isRow && x.Kind() == reflect.Slice && x.Elem().Kind() == reflect.Struct {
				check(operation, x.Elem(), true)
			} else if !formatted.MatchString(x.String()) && !formatted.MatchString(x.Kind().String()) {
				t.Errorf("%s: the column %s has the type %v, want one that cell formats", operation, c.Name, x)
			}
		}
	}
	for _, o := range parts.Operations() {
		if o.Items() != nil {
			check(o.Name, o.Items(), true)
		} else if _, hasText := o.Out.MethodByName("Text"); !hasText && !o.Streams() && o.Need != api.Open {
			check(o.Name, o.Out, false)
		}
	}
}

// answerOf decodes an answer to the operation of a part.
func answerOf(t *testing.T, operation, text string) reflect.Value {
	o, _ := api.Find(parts.Operations(), operation)
	answer := reflect.New(o.Out)
	if err := json.Unmarshal([]byte(text), answer.Interface()); err != nil {
		t.Fatal(err)
	}
	return answer.Elem()
}

func TestOnlyTerminalsGetLocalTime(t *testing.T) {
	const utc, local = "2026-12-20T06:20:00Z", "2026-12-20T08:20:00+02:00"
	zone := time.FixedZone("", 2*3600)
	for operation, answer := range map[string]string{
		"client": `{"ends": [{"at": "@"}]}`, "device": `{"since": "@"}`, "device-timeline": `{"values": [{"at": "@"}]}`,
		"why": `{"reasons": [{"last": "@"}]}`, "history": `{"from": "@", "steps": 1, "clients": {"past": [3]}}`,
	} {
		for _, c := range []struct {
			zone   *time.Location
			asJSON bool
			want   string
		}{{zone, false, local}, {zone, true, utc}, {time.UTC, false, utc}} {
			var b strings.Builder
			err := cli.Exposed{Stdout: &b}.Print(answerOf(t, operation, strings.Replace(answer, "@", utc, 1)), c.zone, c.asJSON)
			if err != nil || !strings.Contains(b.String(), c.want) {
				t.Errorf("%s: got %s and %v, want %s", operation, &b, err, c.want)
			}
		}
	}
}

// printed returns what `myelin ctl` prints for an answer of the broker.
func printed(t *testing.T, line, answer string) string {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, answer) }))
	defer server.Close()
	var out, notes strings.Builder
	args := strings.Fields("ctl " + line + " --url " + server.URL)
	if code := cli.Run(t.Context(), cli.Process{Parts: parts.All(), Args: args, Stdout: &out, Stderr: &notes}); code != 0 {
		t.Fatalf("%s: exit code %d: %s", line, code, &notes)
	}
	return out.String()
}

// TestOneRun checks that long lists follow with one item per line, and that figures are labelled.
func TestOneRun(t *testing.T) {
	var b strings.Builder
	long := strings.Repeat("x", 200)
	r := answerOf(t, "run", `{"probe": "heater", "phases_ms": {"tcp": 0.5, "dns": 12}, "packets": ["`+long+`", "a\u001bb"]}`)
	if err := (cli.Exposed{Stdout: &b}).Print(r, nil, false); err != nil {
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
	got := printed(t, "probe agents", `{"items": [
		{"location": "attic", "runs": [{"probe": "heater", "state": "ok"}, {"probe": "pump", "state": "new"}]},
		{"location": "garage", "runs": [{"probe": "heater", "state": "paused"}]}]}`)
	const want = "\n\nLOCATION  PROBE   STATE   LAST  NEXT\nattic     heater  ok      -     -\n" +
		"attic     pump    new     -     -\ngarage    heater  paused  -     -\n"
	if !strings.HasSuffix(got, want) || strings.Contains(got, "RUNS") {
		t.Errorf("it is\n%s", got)
	}
	if got := printed(t, "probe agents", `{"items": [{"location": "attic"}]}`); strings.Count(got, "\n") != 2 {
		t.Errorf("without inner rows it is\n%s", got)
	}
}

func TestNestedListWithTheSameTitle(t *testing.T) {
	got := printed(t, "device list", `{"items": [{"name": "lamp", "latest": [{"name": "power"}]}]}`)
	if !regexp.MustCompile(`\nNAME +LATEST +VALUE +TOPIC +AT\nlamp +power `).MatchString(got) {
		t.Errorf("it is\n%s", got)
	}
}
