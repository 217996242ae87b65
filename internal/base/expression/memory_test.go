package expression

import (
	"reflect"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"github.com/expr-lang/expr"
	"github.com/expr-lang/expr/builtin"
)

type message struct {
	Payload any    `expr:"payload"`
	Text    string `expr:"text"`
}

// messageOf returns a message whose text has n placeholders, and whose name and list are n long.
func messageOf(n int) message {
	text := strings.Repeat("{name}", n)
	return message{Text: text, Payload: map[string]any{
		"text":    text,
		"name":    strings.Repeat("x", n),
		"n":       float64(n),
		"list":    slices.Repeat([]any{"a"}, n),
		"repeats": strings.Repeat("[a-z]{1000}", n/2),
		"classes": strings.Repeat(`\pL`, n),
		"short":   strings.Repeat("a{0,999}", n/20),
		"json":    "[" + strings.Repeat("{},", n) + "1]",
	}}
}

// TestMemoryIsBounded runs expressions whose memory grows with the square of the message. A small message must give
// the result of the plain language, and a large one must fail before the memory is taken.
func TestMemoryIsBounded(t *testing.T) {
	const limit = 64 << 20
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(limit))
	small := messageOf(3)
	large := messageOf(5000)
	for _, source := range []string{
		`replace(payload.text, "{name}", payload.name)`,
		`len(replace(text, "", payload.name, -1)) > 0`,
		`text matches payload.repeats`,
		`text not matches payload.classes`,
		`text matches "^" + payload.short`,
		`repeat(text, int(payload.n))`,
		`join(payload.list, text)`,
		`reduce(payload.list, #acc + payload.name, "")`,
		`len(map(payload.list, text + "!"))`,
		`len(map(payload.list, upper(text)))`,
		`len(map(payload.list, toBase64(text)))`,
		`len(map(payload.list, split(payload.name, "")))`,
		`len(map(payload.list, fromJSON(payload.json)))`,
		`len(map(payload.list, groupBy(payload.list, #)))`,
		`len(flatten(map(payload.list, payload.list)))`,
		`toJSON(map(payload.list, text))`,
		`string(map(payload.list, text))`,
		`map(payload.list, ({copy: text}))`,
		`map(payload.list, $env)`,
		`reduce(payload.list, [#acc, #acc], [])`,
	} {
		program, err := Compile(source, message{})
		if err != nil {
			t.Errorf("%s: %v", source, err)
			continue
		}
		want, errPlain := expr.Eval(source, small)
		got, err := Evaluate(program, small)
		if err != nil || errPlain != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %v, %v; want %v, %v", source, got, err, want, errPlain)
		}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err = Evaluate(program, large)
		runtime.ReadMemStats(&after)
		if err == nil || !strings.Contains(err.Error(), "needs over 8 MiB") {
			t.Errorf("%s: got the error %v, want that it needs over 8 MiB", source, err)
		}
		if taken := after.TotalAlloc - before.TotalAlloc; taken > limit/3 {
			t.Errorf("%s: it has allocated %d MiB, want at most %d", source, taken>>20, limit/3>>20)
		}
	}
}

func TestEachEvaluationHasItsOwnAccount(t *testing.T) {
	program, err := CompilePlain(`replace(text, "{name}", text, 1)`, message{})
	if err != nil {
		t.Fatal(err)
	}
	m := message{Text: strings.Repeat("{name}", 100) + strings.Repeat("x", maxMemory/16)}
	for range 10 {
		if _, err := Evaluate(program, m); err != nil {
			t.Fatal(err)
		}
	}
}

// TestEachFunctionIsPriced notices a function that an update of the expression language adds.
func TestEachFunctionIsPriced(t *testing.T) {
	free := strings.Fields(`all none any one find findIndex findLast findLastIndex count sum reduce len type abs ceil floor
		round int float trim trimPrefix trimSuffix indexOf lastIndexOf hasPrefix hasSuffix max min mean now duration date
		timezone first last get take bitand bitor bitxor bitnand bitshl bitshr bitushr bitnot`)
	counted := strings.Fields("filter map sortBy sort reverse")
	for _, name := range builtin.Names {
		if costOf(name) == nil && !slices.Contains(free, name) && !slices.Contains(counted, name) {
			t.Errorf("%s has no cost; give it one, or list it here", name)
		}
	}
}
