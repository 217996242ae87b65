// Package extract takes values, times and list elements out of messages, for sinks and for rules on values. Its
// expressions tolerate incomplete data: a field that the payload lacks evaluates to null, as in SQL.
//
// Start with Compile. tolerance.go rewrites the expressions, time.go reads timestamps, and parse.go has the
// functions that this package adds to the language.
package extract

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/expr-lang/expr"
	"github.com/expr-lang/expr/ast"
	"github.com/expr-lang/expr/types"
	"github.com/expr-lang/expr/vm"

	"github.com/myelin-mqtt/myelin/internal/base/expression"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/payload/reading"
)

// Item is the variable that holds the current element of the setting `each`.
const Item = "item"

// Formula is a compiled expression. It is safe for concurrent use.
type Formula struct {
	Uses    Uses
	source  string
	program *vm.Program
}

// Compile compiles an expression that may use the standard variables and the given names.
func Compile(source string, names Names) (*Formula, error) {
	if strings.TrimSpace(source) == "" {
		return nil, errors.New("the expression is missing")
	}
	f := &Formula{source: source}
	var err error
	f.program, err = expression.Compile(source, names.environment(), expr.Patch(&f.Uses), expr.Patch(new(tolerance)),
		expr.Function(memberFunction, member), expr.Function(operatorFunction, operate), expr.Function(openFunction, open),
		expr.Function(fromJSONFunction, fromJSON), expr.Function(encodableFunction, encodable), expr.Function(decimalFunction, decimal),
		expr.Function(numberFunction, toNumber), expr.Function(completeFunction, complete), expr.Function(sortedFunction, sortedByKey),
		expr.Function("parseTime", parseTime, new(func(text, format any) any)),
		expr.Function("parseHex", parseHex, new(func(text any) any)),
		expr.Function("parseSignedHex", parseSignedHex, new(func(text any) any)))
	if err != nil {
		return nil, errors.New(plainly(err))
	}
	return f, nil
}

// Evaluate returns the value of the expression. Call AddPayload on the variables first.
func (f *Formula) Evaluate(vars Variables) (any, error) {
	v, err := expression.Evaluate(f.program, map[string]any(vars))
	if err != nil {
		return nil, fmt.Errorf("`%s` fails: %s", phrase.Shorten(f.source, 200), plainly(err))
	}
	if f.Uses.functions {
		v = withJSONTypes(v)
	}
	return v, nil
}

// MayBeCondition reports whether the expression can be true or false.
func (f *Formula) MayBeCondition() bool {
	return expression.Open(f.program.Node()) || f.program.Node().Type().Kind() == reflect.Bool
}

// Uses records whether an expression uses the decoded payload, the payload as text, the time, and functions or ranges.
type Uses struct{ Payload, Text, Time, functions bool }

// Visit implements ast.Visitor.
func (u *Uses) Visit(node *ast.Node) {
	switch n := (*node).(type) {
	case *ast.IdentifierNode:
		u.Payload = u.Payload || n.Value == "payload" || n.Value == "$env"
		u.Text = u.Text || n.Value == "text" || n.Value == "$env"
		u.Time = u.Time || n.Value == "time"
	case *ast.BuiltinNode:
		u.functions = true
	case *ast.BinaryNode:
		u.functions = u.functions || n.Operator == ".."
	}
}

// Names lists the variables that a caller adds to the standard ones. Texts are always strings, and Others may have any
// type.
type Names struct{ Texts, Others []string }

// Known lists all variables, for a hint.
func (n Names) Known() string { return strings.Join(slices.Sorted(maps.Keys(n.environment())), ", ") }

// IsVariable reports whether name is that of a standard variable.
func IsVariable(name string) bool { return Names{}.environment()[name] != nil }

func (n Names) environment() types.Map {
	env := types.Map{
		"payload": types.Any, "text": types.String, "topic": types.String, "size": types.Int,
		"user": types.TypeOf(map[string]any{}), "time": types.TypeOf(time.Time{}),
	}
	for _, name := range n.Texts {
		env[name] = types.String
	}
	for _, name := range n.Others {
		env[name] = types.Any
	}
	return env
}

// Variables holds the data of one message by name. The caller sets "time" and its own Names.
type Variables map[string]any

// NewVariables returns the variables of a message, without its user properties and its payload.
func NewVariables(topic string, size int) Variables {
	return Variables{"topic": topic, "size": size, "user": map[string]any{}}
}

// AddUserProperty adds a user property of the message.
func (vars Variables) AddUserProperty(key, value string) { vars["user"].(map[string]any)[key] = value }

// AddPayload copies or decodes the payload if an expression needs that, and no earlier one did.
func (vars Variables) AddPayload(payload []byte, needs Uses) error {
	if needs.Text && vars["text"] == nil {
		vars["text"] = string(payload)
	}
	if _, isDecoded := vars["payload"]; needs.Payload && !isDecoded {
		decoded, err := reading.Decode(payload)
		if err != nil {
			return err
		}
		vars["payload"] = decoded
	}
	return nil
}

// Items returns the elements in the result of the setting `each`.
func Items(v any) []any {
	if v == nil {
		return nil
	}
	list := reflect.ValueOf(v)
	if !isList(list) {
		return []any{v} // devices leave out the brackets around a single element
	}
	items := make([]any, list.Len())
	for i := range items {
		items[i] = list.Index(i).Interface()
	}
	return items
}
