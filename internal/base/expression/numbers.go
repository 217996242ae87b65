package expression

import (
	"cmp"
	"errors"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/expr-lang/expr/ast"
	"github.com/expr-lang/expr/vm/runtime"
)

// Many devices send their numbers as text, such as "217.2". The expression language would find such a text unequal to
// every number, so comparisons convert it first.

// comparableFunction is the name under which rewritten comparisons call makeComparable. The parentheses make it
// impossible to write in an expression.
const comparableFunction = "(comparable)"

const useFloat = "float() makes a number of a text"

// comparisons rewrites `a < b`, if one side may be a number and the other a text, to
// `let x = a; let y = b; comparable(x, y) < comparable(y, x)`.
type comparisons struct{ variables int }

// Visit implements ast.Visitor.
func (c *comparisons) Visit(node *ast.Node) {
	n, ok := (*node).(*ast.BinaryNode)
	if !ok || !mayMix(n) {
		return
	}
	c.variables++
	x := "(x" + strconv.Itoa(c.variables) + ")"
	y := "(y" + strconv.Itoa(c.variables) + ")"
	operand := func(source ast.Node, name, other string) ast.Node {
		sum, _ := source.(*ast.BinaryNode)
		return &ast.CallNode{Callee: &ast.IdentifierNode{Value: comparableFunction}, Arguments: []ast.Node{
			&ast.IdentifierNode{Value: name}, &ast.IdentifierNode{Value: other},
			&ast.StringNode{Value: n.Operator}, &ast.BoolNode{Value: sum != nil && sum.Operator == "+"},
		}}
	}
	comparison := &ast.BinaryNode{Operator: n.Operator, Left: operand(n.Left, x, y), Right: operand(n.Right, y, x)}
	if n.Operator == "in" {
		comparison.Right = &ast.IdentifierNode{Value: y}
	}
	for _, part := range []ast.Node{comparison, comparison.Left, comparison.Right} {
		part.SetLocation(n.Location())
	}
	inner := &ast.VariableDeclaratorNode{Name: y, Value: n.Right, Expr: comparison}
	ast.Patch(node, &ast.VariableDeclaratorNode{Name: x, Value: n.Left, Expr: inner})
}

// mayMix reports whether n may compare a number with a string taken from the message. The compiler rejects other type
// mismatches.
func mayMix(n *ast.BinaryNode) bool {
	switch n.Operator {
	case "in":
		list, ok := n.Right.(*ast.ArrayNode)
		return Open(n.Left) || Open(n.Right) || (ok && slices.ContainsFunc(list.Nodes, func(x ast.Node) bool {
			return x.Type() != n.Left.Type()
		}))
	case "==", "!=", "<", "<=", ">", ">=":
		return Open(n.Left) || Open(n.Right) || propertyAndNumber(n.Left, n.Right) || propertyAndNumber(n.Right, n.Left)
	}
	return false
}

// propertyAndNumber reports whether a is a text from a map or a list, such as user.volts, and b is a number.
func propertyAndNumber(a, b ast.Node) bool {
	isMember := func(n ast.Node) bool { _, ok := n.(*ast.MemberNode); return ok }
	isNumber := b.Type().Kind() == reflect.Int || b.Type().Kind() == reflect.Float64
	return isNumber && a.Type().Kind() == reflect.String && ast.Find(a, isMember) != nil
}

// Open reports whether the type of n is unknown until run time, because it depends on the message.
func Open(n ast.Node) bool { return n.Type() == nil || n.Type().Kind() == reflect.Interface }

// makeComparable converts one operand of a comparison to suit the other. Its arguments are the operand, the other
// operand, the operator, and whether the operand is a sum.
func makeComparable(a ...any) (any, error) {
	x := a[0]
	other := a[1]
	operator := a[2].(string)
	sum := a[3].(bool)
	if operator != "in" {
		return asNumber(x, other, operator == "==" || operator == "!=", sum)
	}
	var doubt error
	for i, list := 0, reflect.ValueOf(other); list.Kind() == reflect.Slice && i < list.Len(); i++ {
		element := list.Index(i).Interface()
		left, leftErr := asNumber(x, element, true, sum)
		right, rightErr := asNumber(element, x, true, false)
		if runtime.Equal(left, right) {
			return element, nil
		}
		doubt = cmp.Or(doubt, leftErr, rightErr)
	}
	return x, doubt
}

var leadingNumber = regexp.MustCompile(`^[-+]?(?:\d+(?:[.,]\d*)?|\.\d+)(?:[eE][-+]?\d+)?`)

// asNumber prepares x for comparison with another operand. If x is a numeric string and the other operand is a number,
// it converts x to a number. Otherwise it returns x unchanged.
//
// It returns an error for two likely mistakes. The first is a test such as "5 V" == 5; the parameter equality says that
// the comparison tests for equality. The second is a + that joined strings instead of adding numbers; the parameter sum
// says that x is the result of a +.
func asNumber(x, other any, equality, sum bool) (any, error) {
	text, isText := x.(string)
	switch other.(type) {
	case int, int64, float64:
	default:
		return x, nil
	}
	if !isText {
		return x, nil
	}
	if sum {
		return x, errors.New("+ has joined texts instead of adding numbers: " + useFloat)
	}
	text = strings.TrimSpace(text)
	if n, err := strconv.ParseInt(text, 10, 64); err == nil { // exact, also beyond 53 bits
		return n, nil
	}
	start := leadingNumber.FindString(text)
	number, err := strconv.ParseFloat(strings.Replace(start, ",", ".", 1), 64)
	switch {
	case err != nil:
		return x, nil
	case start == text && !strings.Contains(text, ","):
		return number, nil
	case equality && runtime.Equal(number, other):
		return x, errors.New("a text with a unit or a comma is compared with a number: use float() with split() or replace()")
	}
	return x, nil
}

// textAndNumber matches the expression language's errors for an operation that mixes a string and a number.
var textAndNumber = regexp.MustCompile(`\bstring (?:and|[-+*/%<>=]+) (?:int|float)|` +
	`\b(?:int|float)(?:64)? (?:and|[-+*/%<>=]+) string\b|\b(?:abs|ceil|floor|round|max|min|mean|median) \(type string\)`)

// NeedsFloat reports whether a condition failed because it used a string as a number.
func NeedsFloat(err error) bool { return err != nil && strings.Contains(err.Error(), "float()") }

// withFloat appends a hint about float() to an error message about mixing strings and numbers.
func withFloat(message string) string {
	if textAndNumber.MatchString(message) {
		return message + "; " + useFloat
	}
	return message
}
