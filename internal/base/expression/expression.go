// Package expression compiles the expressions that people write in assertions, alerts, filters, sinks and access rules,
// and applies the same limits to all of them. Compile also supports duration literals such as 300ms, and comparisons
// between numbers and numeric strings.
package expression

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/expr-lang/expr"
	"github.com/expr-lang/expr/ast"
	"github.com/expr-lang/expr/file"
	"github.com/expr-lang/expr/vm"
)

const (
	maxSource = 4096 // bytes
	maxNodes  = 500
)

var errTooLong = fmt.Errorf("longer than %d bytes", maxSource)

// Condition is a compiled boolean expression. The expression language guarantees that its evaluation terminates.
type Condition struct {
	source  string
	program *vm.Program
	names   []string // of its variables and functions
	parts   func() *parts
}

// Call is a function call in a condition. Arguments has one element per argument: its value if it is a constant, and
// nil otherwise.
type Call struct {
	Function  string
	Arguments []any
}

// NewCondition compiles a boolean expression. facts is a struct whose expr tags define the variables. check, if
// set, validates each function call.
func NewCondition(source string, facts any, check func(Call) error) (*Condition, error) {
	v := &visitor{check: check}
	program, err := Compile(source, facts, expr.AsBool(), expr.Patch(v))
	if err = cmp.Or(err, v.err); err != nil {
		return nil, err
	}
	return &Condition{source, program, v.names, sync.OnceValue(func() *parts { return partsOf(source, facts) })}, nil
}

// Compile compiles an expression of any type, with the syntax and the limits of conditions.
func Compile(source string, facts any, o ...expr.Option) (*vm.Program, error) {
	if len(source) > maxSource {
		return nil, errTooLong
	}
	text, back := durations(source)
	program, err := compileComparing(text, facts, o...)
	if e, ok := errors.AsType[*file.Error](err); ok {
		if e.Message == `unexpected token Operator("=")` {
			return nil, fmt.Errorf("the = at character %d does not compare: write ==", back(e.Column)+1)
		}
		return nil, errors.New(withFloat(fmt.Sprintf("%s, at character %d", e.Message, back(e.Column)+1)))
	}
	if err != nil {
		return nil, errors.New(withFloat(firstLine(err)))
	}
	return program, nil
}

// CompilePlain compiles an expression with this package's limits, but without duration literals and without converting
// numeric strings.
func CompilePlain(source string, facts any, o ...expr.Option) (*vm.Program, error) {
	if len(source) > maxSource {
		return nil, errTooLong
	}
	program, err := compileLimited(source, facts, o)
	if err != nil {
		return nil, errors.New(firstLine(err))
	}
	return program, nil
}

// Evaluate runs a compiled expression against facts. Error messages are reduced to one line.
func Evaluate(program *vm.Program, facts any) (any, error) {
	v, err := expr.Run(program, facts)
	if err != nil {
		return nil, errors.New(withFloat(firstLine(err)))
	}
	return v, nil
}

// compileComparing compiles text so that its comparisons convert numeric strings to numbers.
func compileComparing(text string, facts any, o ...expr.Option) (*vm.Program, error) {
	o = append([]expr.Option{expr.Patch(&comparisons{}), expr.Function(comparableFunction, makeComparable)}, o...)
	return compileLimited(text, facts, o)
}

func compileLimited(text string, facts any, o []expr.Option) (*vm.Program, error) {
	o = slices.Concat(o, meteringOptions())
	return expr.Compile(text, append(o, expr.Env(facts), expr.MaxNodes(maxNodes),
		expr.DisableBuiltin("now"), expr.DisableBuiltin("date"), expr.DisableBuiltin("timezone"))...)
}

// firstLine removes the excerpt of the source from an error of the expression language.
func firstLine(err error) string {
	first, _, _ := strings.Cut(err.Error(), "\n")
	return first
}

// String returns the source of the condition.
func (c *Condition) String() string { return c.source }

// Names returns the variables and functions that the condition uses.
func (c *Condition) Names() []string { return c.names }

// Holds evaluates the condition. facts must have the type given to NewCondition.
func (c *Condition) Holds(facts any) (bool, error) {
	v, err := Evaluate(c.program, facts)
	yes, _ := v.(bool)
	return yes, err
}

// visitor collects the names in a condition and checks its function calls.
type visitor struct {
	names []string
	check func(Call) error
	err   error
}

// Visit implements ast.Visitor.
func (c *visitor) Visit(n *ast.Node) {
	if x, ok := (*n).(*ast.IdentifierNode); ok && !inserted(x) && !slices.Contains(c.names, x.Value) {
		c.names = append(c.names, x.Value)
	}
	x, ok := (*n).(*ast.CallNode)
	if !ok || c.check == nil || c.err != nil {
		return
	}
	f, ok := x.Callee.(*ast.IdentifierNode)
	if !ok || inserted(f) {
		return
	}
	call := Call{Function: f.Value}
	for _, a := range x.Arguments {
		var v any
		switch a := a.(type) {
		case *ast.StringNode:
			v = a.Value
		case *ast.IntegerNode:
			v = a.Value
		}
		call.Arguments = append(call.Arguments, v)
	}
	c.err = c.check(call)
}

// inserted reports whether an identifier was generated by a rewrite rather than written by the user.
func inserted(n *ast.IdentifierNode) bool { return strings.HasPrefix(n.Value, "(") }

var durationLiteral = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|[\pL_][\pL\d_]*|\d+(?:\.\d+)?(?:ns|us|µs|ms|s|m|h)\b`)

// durations rewrites duration literals in source, so that 300ms becomes duration("300ms"). The returned function maps a
// column in the rewritten text to the corresponding column in source.
func durations(source string) (text string, back func(column int) int) {
	type step struct{ at, longer int }
	var steps []step
	var b strings.Builder
	end := 0
	for _, m := range durationLiteral.FindAllStringIndex(source, -1) {
		if c := source[m[0]]; c < '0' || c > '9' {
			continue // a string or a name
		}
		b.WriteString(source[end:m[0]])
		literal := `duration("` + source[m[0]:m[1]] + `")`
		steps = append(steps, step{utf8.RuneCountInString(b.String()), len(literal) - (m[1] - m[0])})
		b.WriteString(literal)
		end = m[1]
	}
	b.WriteString(source[end:])
	return b.String(), func(column int) int {
		for _, s := range slices.Backward(steps) {
			if column > s.at {
				column = max(s.at, column-s.longer)
			}
		}
		return column
	}
}
