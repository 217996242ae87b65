//go:build unix

package released

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// facts is a JSON answer as a flat map from paths to values. A path such as [porch].values[temperature].unit names
// rows by their keys, so their order does not matter. Rows with equal keys are numbered in their order.
type facts map[string]string

// The values of the facts which say that a list or a row exists, and the word for a fact that does not.
const listFact, rowFact, noFact = "a list", "a row", "nothing"

// rowKeys are the fields that identify a row. The first group that a row has in full is its key.
var rowKeys = [][]string{
	{"topic", "path"}, {"client_id", "filter"}, {"of", "name"}, {"name"}, {"probe"}, {"key"}, {"kind"}, {"topic"}, {"client_id"}, {"rule"},
}

var (
	timestamp  = regexp.MustCompile(`\d{4}-\d\d-\d\dT[\d:.]+(Z|[+-]\d\d:\d\d)`)
	loopback   = regexp.MustCompile(`127\.0\.0\.1((:|; MqttPort )\d+)?`)
	loopMark   = regexp.MustCompile(`^[0-9a-f]{1,16}$`) // a hash of the broker's random ID, without leading zeros
	keysOfPath = regexp.MustCompile(`\[[^]]*]`)
)

// parseFacts reads a sequence of JSON values. It leaves out timestamps, addresses, loop marks and the fields in omit.
func parseFacts(text string, omit []string) (facts, error) {
	text = timestamp.ReplaceAllString(text, "TIME")
	text = strings.ReplaceAll(text, "; the first was at TIME", "") // only said of events that are a second apart
	text = loopback.ReplaceAllString(text, "ADDRESS")
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	var rows []any
	for d.More() {
		var row any
		if err := d.Decode(&row); err != nil {
			return nil, fmt.Errorf("parse %s: %w", text, err)
		}
		rows = append(rows, row)
	}
	f := facts{}
	f.add("", rows, omit)
	return f, nil
}

func (f facts) add(path string, value any, omit []string) {
	switch v := value.(type) {
	case map[string]any:
		for name, field := range v {
			if !slices.Contains(omit, name) {
				f.add(path+"."+name, field, omit)
			}
		}
	case []any:
		f[path+"[]"] = listFact
		seen := map[string]int{}
		for _, row := range v {
			key := rowKey(row)
			seen[key]++
			if key == "" || seen[key] > 1 {
				key += fmt.Sprint("#", seen[key])
			}
			f[path+"["+key+"]"] = rowFact
			f.add(path+"["+key+"]", row, omit)
		}
	case string:
		if strings.HasSuffix(path, "[myelin-via].value") {
			v = loopMark.ReplaceAllString(v, "ID")
		}
		if v != "TIME" {
			f[path] = "'" + v + "'"
		}
	default:
		f[path] = fmt.Sprint(v)
	}
}

func rowKey(row any) string {
	fields, _ := row.(map[string]any)
	for _, group := range rowKeys {
		var words []string
		for _, name := range group {
			if word, ok := fields[name].(string); ok {
				words = append(words, word)
			}
		}
		if len(words) == len(group) {
			return strings.Join(words, " ")
		}
	}
	return ""
}

// changesSince describes how f differs from a recording. A field that no recorded row has is new, and is no change.
// A row that came or went is one change, whatever it holds.
func (f facts) changesSince(old facts) (changes []string) {
	var paths []string
	known := map[string]bool{}
	for path := range old {
		known[keysOfPath.ReplaceAllString(path, "[]")] = true
		paths = append(paths, path)
	}
	for path := range f {
		if old[path] == "" && known[keysOfPath.ReplaceAllString(path, "[]")] {
			paths = append(paths, path)
		}
	}
	slices.Sort(paths)
	changed := "" // the last path that was reported
	for _, path := range paths {
		inside := changed != "" && strings.HasPrefix(path, changed+".")
		if f[path] != old[path] && !inside {
			changed = path
			changes = append(changes, fmt.Sprintf("%s was %s, is %s", path, cmp.Or(old[path], noFact), cmp.Or(f[path], noFact)))
		}
	}
	return changes
}

func TestSceneComparison(t *testing.T) {
	for _, x := range []struct{ old, now, want string }{
		{`{"a":1}`, `{"a":1,"new":[{"b":2}]}`, ""},
		{`{"name":"x"} {"name":"y"}`, `{"name":"y"} {"name":"x"}`, ""},
		{`{"at":"2026-01-01T00:00:00Z","to":"127.0.0.1:1","pid":1}`, `{"at":"2030-05-06T07:08:09.1+02:00","to":"127.0.0.1:2"}`, ""},
		{`{"name":"myelin-via","value":"a59657444523b7aa"}`, `{"name":"myelin-via","value":"59657444523b7aa"}`, ""},
		{`{"name":"myelin-via","value":"7aa"}`, `{"name":"myelin-via","value":""}`, "[myelin-via].value was 'ID', is ''"},
		{`{"a":"0123456789abcdef"}`, `{"a":"0123456789abcdee"}`, "[#1].a was '0123456789abcdef', is '0123456789abcdee'"},
		{`{"a":"4 refused"}`, `{"a":"4 refused; the first was at 2030-05-06T07:08:09Z"}`, ""},
		{`{"a":1}`, `{"a":"1"}`, "[#1].a was 1, is '1'"},
		{`{"a":1}`, `{}`, "[#1].a was 1, is nothing"},
		{`{"name":"x","a":1}`, ``, "[x] was a row, is nothing"},
		{``, `{"name":"x"}`, "[x] was nothing, is a row"},
		{`{"topic":"t"}`, `{"topic":"t"} {"topic":"t"}`, "[t#2] was nothing, is a row"},
		{`{"a":1} {}`, `{"a":1} {"a":1}`, "[#2].a was nothing, is 1"},
	} {
		old, errOld := parseFacts(x.old, []string{"pid"})
		now, errNow := parseFacts(x.now, []string{"pid"})
		if err := errors.Join(errOld, errNow); err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(now.changesSince(old), "; "); got != x.want {
			t.Errorf("from %s to %s: got %q, want %q", x.old, x.now, got, x.want)
		}
	}
}
