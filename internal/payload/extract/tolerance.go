package extract

import (
	"encoding/json"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/expr-lang/expr/ast"
	"github.com/expr-lang/expr/vm/runtime"

	"github.com/myelin-mqtt/myelin/internal/base/expression"
	"github.com/myelin-mqtt/myelin/internal/payload/reading"
)

// The names of the functions that tolerance inserts. The parentheses keep users from calling them in an expression.
const (
	memberFunction    = "(member)"
	operatorFunction  = "(operator)"
	openFunction      = "(open)"
	fromJSONFunction  = "(fromJSON)"
	encodableFunction = "(encodable)"
	numberFunction    = "(number)"
	completeFunction  = "(complete)"
	decimalFunction   = "(decimal)"
	sortedFunction    = "(sorted)"
)

// tolerance rewrites the syntax tree of an expression so that operations on null do not fail.
type tolerance struct{ variables int }

// Visit implements ast.Visitor.
func (t *tolerance) Visit(node *ast.Node) {
	switch n := (*node).(type) {
	case *ast.MemberNode:
		if !n.Method {
			call(node, memberFunction, n.Node, n.Property)
		}
	case *ast.BuiltinNode:
		t.builtin(node, n)
	case *ast.SliceNode:
		t.passNull(node, &n.Node)
	case *ast.ConditionalNode:
		truth(&n.Cond)
	case *ast.UnaryNode:
		if n.Operator == "!" || n.Operator == "not" {
			truth(&n.Node)
		} else {
			numeric(&n.Node)
			t.passNull(node, &n.Node)
		}
	case *ast.BinaryNode:
		switch n.Operator {
		case "&&", "and", "||", "or":
			truth(&n.Left)
			truth(&n.Right)
		case "<", "<=", ">", ">=", "+", "-", "*", "/":
			if expression.Open(n.Left) || expression.Open(n.Right) {
				call(node, operatorFunction, &ast.StringNode{Value: n.Operator}, n.Left, n.Right)
			}
		case "**", "^":
			numeric(&n.Left)
			t.passNull(node, &n.Left, &n.Right)
		case "%", "..":
			t.passNull(node, &n.Left, &n.Right)
		}
	}
}

// builtin rewrites a call of a built-in function so that it tolerates null and loosely typed arguments, such as numbers
// in strings.
func (t *tolerance) builtin(node *ast.Node, n *ast.BuiltinNode) {
	if len(n.Arguments) == 0 || n.Name == "type" { // type accepts null
		return
	}
	subject := &n.Arguments[0]
	predicate, hasPredicate := n.Arguments[len(n.Arguments)-1].(*ast.PredicateNode)
	switch n.Name {
	case "toJSON":
		call(subject, encodableFunction, *subject)
		return
	case "keys", "values", "toPairs":
		wanted := &ast.StringNode{Value: n.Name}
		n.Name = "toPairs"
		t.passNull(node, subject)
		call(node, sortedFunction, wanted, *node)
		return
	case "string":
		call(subject, decimalFunction, *subject)
	case "fromJSON":
		if len(n.Arguments) == 1 { // otherwise the library reports the mistake
			call(node, fromJSONFunction, n.Arguments...)
		}
	case "split", "splitAfter":
		if len(n.Arguments) == 2 {
			n.Arguments = append(n.Arguments, &ast.IntegerNode{Value: reading.MaxValues}) // so that the list fits the memory
		}
	case "float", "int", "round", "floor", "ceil", "abs":
		if expression.Open(*subject) || (*subject).Type().Kind() == reflect.String {
			call(subject, numberFunction, *subject)
		}
	case "sum", "mean", "median", "min", "max":
		if hasPredicate {
			n.Arguments = []ast.Node{&ast.BuiltinNode{Name: "map", Arguments: n.Arguments}}
			subject = &n.Arguments[0]
			t.builtin(subject, (*subject).(*ast.BuiltinNode))
		}
		for i, argument := range n.Arguments {
			call(&n.Arguments[i], completeFunction, argument)
		}
	case "filter", "count", "all", "any", "one", "none", "find", "findLast", "findIndex", "findLastIndex":
		if hasPredicate {
			truth(&predicate.Node)
		}
	}
	var arguments []*ast.Node
	for i := range n.Arguments {
		if _, isPredicate := n.Arguments[i].(*ast.PredicateNode); !isPredicate {
			arguments = append(arguments, &n.Arguments[i])
		}
	}
	t.passNull(node, arguments...)
}

// call replaces a node with the call of an inserted function.
func call(node *ast.Node, name string, arguments ...ast.Node) {
	ast.Patch(node, &ast.CallNode{Callee: &ast.IdentifierNode{Value: name}, Arguments: arguments})
}

// truth rewrites the condition n so that a null result counts as false.
func truth(n *ast.Node) {
	if expression.Open(*n) {
		ast.Patch(n, &ast.BinaryNode{Operator: "==", Left: *n, Right: &ast.BoolNode{Value: true}})
	}
}

// numeric rewrites the operand n so that it is converted to a number, if its type depends on the message.
func numeric(n *ast.Node) {
	if expression.Open(*n) {
		call(n, numberFunction, *n)
	}
}

// passNull rewrites an expression so that it evaluates to null if any of the given operands is null. For example,
// `f(a)` becomes `open(let x = a; x == nil ? nil : f(x))`.
func (t *tolerance) passNull(node *ast.Node, operands ...*ast.Node) {
	guarded := *node
	for _, operand := range operands {
		if !mayBeNull(*operand) {
			continue
		}
		t.variables++
		name := "(operand" + strconv.Itoa(t.variables) + ")"
		null := &ast.BinaryNode{Operator: "==", Left: &ast.IdentifierNode{Value: name}, Right: &ast.NilNode{}}
		choice := &ast.ConditionalNode{Cond: null, Exp1: &ast.NilNode{}, Exp2: guarded}
		guarded = &ast.VariableDeclaratorNode{Name: name, Value: *operand, Expr: choice}
		ast.Patch(operand, &ast.IdentifierNode{Value: name})
	}
	if guarded != *node {
		call(node, openFunction, guarded)
	}
}

// mayBeNull reports whether the expression n might evaluate to null. That is possible if n depends on the message, or
// if n calls a lookup function such as `first` or `find`.
func mayBeNull(n ast.Node) bool {
	f, ok := n.(*ast.BuiltinNode)
	return expression.Open(n) || (ok && slices.Contains([]string{"first", "last", "find", "findLast", "get"}, f.Name))
}

// open returns its argument unchanged. Wrapping a value in open hides the value's type from the expression compiler,
// which would otherwise generate type-specific code that fails on null.
func open(a ...any) (any, error) { return a[0], nil }

// encodable converts its argument to the Go types that represent JSON values. It fails if JSON cannot represent the
// argument.
func encodable(a ...any) (any, error) {
	v := withJSONTypes(a[0])
	if hasBinary(v) {
		return nil, errBinary
	}
	return v, nil
}

// decimal formats a finite float as JSON does, and returns any other value unchanged. The library's function `string`
// would use an exponent from one million on.
func decimal(a ...any) (any, error) {
	if _, isFloat := a[0].(float64); isFloat {
		if text, err := Text(a[0]); err == nil {
			return text, nil
		}
	}
	return a[0], nil
}

// sortedByKey implements the expression functions `keys`, `values` and `toPairs`, with results sorted by key. a[0] is
// the function's name, and a[1] holds the unsorted pairs. The library's own versions return a random order, but a
// message must give the same result each time it is retried.
func sortedByKey(a ...any) (any, error) {
	pairs, ok := a[1].([][2]any)
	if !ok {
		return nil, nil
	}
	slices.SortFunc(pairs, func(x, y [2]any) int { return strings.Compare(keyText(x[0]), keyText(y[0])) })
	list := make([]any, len(pairs))
	for i, pair := range pairs {
		switch a[0] {
		case "keys":
			list[i] = pair[0]
		case "values":
			list[i] = pair[1]
		default:
			list[i] = pairs[i][:]
		}
	}
	return list, nil
}

// toNumber is the expression function that converts a string, a boolean or a huge integer to a number, where possible.
func toNumber(a ...any) (any, error) { return asNumber(rounded(a[0])), nil }

// asNumber converts a numeric string or a boolean to a number, and an empty text to null. It returns any other value
// unchanged.
func asNumber(v any) any {
	if IsMissing(v) {
		return nil
	}
	switch v.(type) {
	case string, bool:
		if x, skipped := reading.Number(v); skipped == "" {
			return x
		}
	}
	return v
}

// IsMissing reports whether v is null where a number or a time is wanted. Meters send an empty text for that.
func IsMissing(v any) bool { return v == nil || v == "" }

// complete returns its argument with huge integers rounded, or null if the argument is a list that contains null.
func complete(a ...any) (any, error) {
	list, isList := a[0].([]any)
	if !isList {
		return rounded(a[0]), nil
	}
	numbers := make([]any, len(list))
	for i, element := range list {
		if IsMissing(element) {
			return nil, nil
		}
		numbers[i] = rounded(element)
	}
	return numbers, nil
}

// member returns a[0][a[1]], or nil if there is none.
func member(a ...any) (any, error) {
	switch from := a[0].(type) {
	case map[string]any:
		if key, ok := a[1].(string); ok {
			return from[key], nil
		}
	case map[any]any: // of fromPairs
		return from[a[1]], nil
	case map[any][]any: // of groupBy
		if group, ok := from[a[1]]; ok {
			return group, nil
		}
	default:
		list := reflect.ValueOf(from)
		if i, ok := a[1].(int); ok && isList(list) && -list.Len() <= i && i < list.Len() {
			return list.Index((i + list.Len()) % list.Len()).Interface(), nil
		}
	}
	return nil, nil
}

// isList reports whether a value is a list.
func isList(v reflect.Value) bool { return v.Kind() == reflect.Slice || v.Kind() == reflect.Array }

// operate applies the operator a[0] to a[1] and a[2]. Arithmetic with null gives null. A comparison is false if an
// operand is null, or if only one operand is a number, as in "unavailable" > 5.
func operate(a ...any) (any, error) {
	operator := a[0].(string)
	x := rounded(a[1])
	y := rounded(a[2])
	null := x == nil || y == nil
	if strings.ContainsAny(operator, "-*/") || isNumber(x) || isNumber(y) {
		null = IsMissing(x) || IsMissing(y)
	}
	switch {
	case strings.ContainsAny(operator, "<>") && (null || isNumber(x) != isNumber(y)):
		return false, nil
	case null:
		return nil, nil
	}
	switch operator {
	case "<":
		return runtime.Less(x, y), nil
	case "<=":
		return runtime.LessOrEqual(x, y), nil
	case ">":
		return runtime.More(x, y), nil
	case ">=":
		return runtime.MoreOrEqual(x, y), nil
	case "+":
		return calculate(runtime.Add, x, y), nil
	case "-":
		return calculate(runtime.Subtract, asNumber(x), asNumber(y)), nil
	case "*":
		return calculate(runtime.Multiply, asNumber(x), asNumber(y)), nil
	}
	return runtime.Divide(asNumber(x), asNumber(y)), nil
}

// calculate applies an arithmetic operation. The result is a float if an integer would overflow.
func calculate(operation func(x, y any) any, x, y any) any {
	if isNumber(x) && isNumber(y) {
		if result := operation(runtime.ToFloat64(x), y).(float64); math.Abs(result) >= math.MaxInt {
			return result
		}
	}
	return operation(x, y)
}

func isNumber(v any) bool {
	switch v.(type) {
	case int, int64, float64:
		return true
	}
	return false
}

// rounded converts an integer that exceeds 64 bits to a float. It returns any other value unchanged.
func rounded(v any) any {
	if digits, ok := v.(json.Number); ok {
		if x, err := digits.Float64(); err == nil {
			return x
		}
	}
	return v
}
