package expression

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/expr-lang/expr/ast"
	"github.com/expr-lang/expr/parser"
	"github.com/expr-lang/expr/vm"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
)

// maxValues is the maximum number of values that are listed when a condition is explained.
const maxValues = 6

// part is a subexpression of a condition that can be evaluated on its own.
type part struct {
	source  string
	program *vm.Program
}

// lookup is a field or index access in a condition, such as payload.state.
type lookup struct {
	source string
	from   part
	index  bool // it takes an element of a list
}

// parts holds the subexpressions that are evaluated to explain a condition's result.
type parts struct {
	facts    any
	operands []part
	lookups  []lookup // inner ones first
}

// partsOf splits a valid condition into subexpressions. It parses the source again, because compiling rewrites
// comparisons.
func partsOf(source string, facts any) *parts {
	p := &parts{facts: facts}
	text, _ := durations(source)
	tree, err := parser.Parse(text)
	if err == nil {
		p.divide(tree.Node)
		ast.Walk(&tree.Node, p)
	}
	return p
}

// divide recursively splits a condition at its logical operators, and records the operands of each test in p. The
// recursion is bounded, because an expression has at most maxNodes nodes.
func (p *parts) divide(node ast.Node) {
	switch n := node.(type) {
	case *ast.UnaryNode:
		p.divide(n.Node)
	case *ast.BinaryNode:
		next := p.addOperand
		if slices.Contains([]string{"&&", "||", "and", "or"}, n.Operator) {
			next = p.divide
		}
		next(n.Left)
		next(n.Right)
	case *ast.BuiltinNode: // such as all(payload.rooms, .t > 15)
		for _, argument := range n.Arguments {
			p.addOperand(argument)
		}
	default:
		p.addOperand(n)
	}
}

// addOperand adds n to the operands, unless it is a constant or a duplicate.
func (p *parts) addOperand(n ast.Node) {
	isName := func(n ast.Node) bool { _, ok := n.(*ast.IdentifierNode); return ok }
	if ast.Find(n, isName) == nil || slices.ContainsFunc(p.operands, func(x part) bool { return x.source == n.String() }) {
		return
	}
	x, ok := p.compile(n)
	if ok {
		p.operands = append(p.operands, x)
	}
}

// compile compiles the subexpression n on its own, and reports whether that succeeded. It fails for a part of a
// predicate, such as `.t` in `all(payload.rooms, .t > 15)`.
func (p *parts) compile(n ast.Node) (part, bool) {
	program, err := compileComparing(n.String(), p.facts)
	return part{n.String(), program}, err == nil
}

// Visit implements ast.Visitor.
func (p *parts) Visit(node *ast.Node) {
	n, ok := (*node).(*ast.MemberNode)
	if !ok {
		return
	}
	from, ok := p.compile(n.Node)
	if ok {
		_, named := n.Property.(*ast.StringNode)
		p.lookups = append(p.lookups, lookup{n.String(), from, !named})
	}
}

// Values describes the values that the condition tests, such as `payload.t is -7.4`. It returns "" if the condition has
// only constants.
func (c *Condition) Values(facts any) string {
	var all []string
	for _, x := range c.parts().operands {
		v, err := Evaluate(x.program, facts)
		switch {
		case err != nil || len(all) == maxValues:
		case v == nil:
			all = append(all, x.source+" is missing")
		default:
			all = append(all, x.source+" is "+brief(v))
		}
	}
	return strings.Join(all, ", ")
}

// Explain turns an error from Holds into a message that says what the condition expected and what it got.
func (c *Condition) Explain(err error, facts any) string {
	for _, x := range c.parts().lookups {
		if mismatch := x.mismatch(facts); mismatch != "" {
			return mismatch
		}
	}
	values := c.Values(facts)
	switch {
	case values == "":
		return err.Error()
	case NeedsFloat(err) && strings.HasPrefix(err.Error(), "invalid operation"):
		return "expected a number, but " + values + "; " + useFloat
	case strings.Contains(err.Error(), "<nil>"):
		return "expected a value, but " + values
	}
	return values + ": " + err.Error()
}

// mismatch explains why the lookup fails if it is applied to a value of the wrong type. Otherwise it returns "".
func (x lookup) mismatch(facts any) string {
	v, err := Evaluate(x.from.program, facts)
	kind := reflect.ValueOf(v).Kind()
	expected := "a JSON object"
	supportsLookup := kind == reflect.Map || kind == reflect.Struct || (kind == reflect.Slice && x.index)
	if err != nil || supportsLookup {
		return ""
	}
	if x.index {
		expected = "a JSON list"
	}
	got := brief(v)
	switch kind {
	case reflect.Invalid:
		got = "missing"
	case reflect.String:
		got = "the text " + got
	}
	return fmt.Sprintf("expected %s for %s, but %s is %s", expected, x.source, x.from.source, got)
}

// brief formats a value for a message.
func brief(v any) string {
	var s string
	switch v := v.(type) {
	case time.Duration:
		return v.Round(time.Microsecond).String()
	case string:
		s = fmt.Sprintf("%q", v)
	default:
		b, err := json.Marshal(v)
		s = string(b)
		if err != nil {
			s = fmt.Sprint(v)
		}
	}
	return phrase.Shorten(s, 80)
}
