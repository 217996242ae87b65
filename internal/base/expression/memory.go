package expression

import (
	"fmt"
	"reflect"
	"strconv"
	"strings"

	"github.com/expr-lang/expr"
	"github.com/expr-lang/expr/ast"

	"github.com/myelin-mqtt/myelin/internal/base/budget"
)

// The expression language counts only the elements of some lists, and only after it has built them. So each evaluation
// gets an account, and each operation that builds a value is charged before it runs. cost.go has the prices.

const (
	// maxMemory is how many bytes one evaluation may allocate. If the program has a memory limit, an evaluation gets at
	// most an eighth of that limit.
	maxMemory = 64 << 20
	// smallMemory is how many bytes an evaluation may allocate regardless of the memory limit.
	smallMemory = 1 << 20
)

// Identifiers that metering inserts. The parentheses make them impossible to write in an expression.
const (
	accountVariable = "(account)"
	openFunction    = "(open account)"
	chargeFunction  = "(charge)"
)

// account tracks the bytes that one evaluation has allocated, including garbage.
type account struct {
	used  int64
	limit int64 // 0 until used exceeds smallMemory, because reading the limit takes a lock
}

// charge adds the estimated cost of an operation to an account, and fails if the total exceeds the limit. Its arguments
// are the account, the operation's name and the operands.
func charge(arguments ...any) (any, error) {
	a := arguments[0].(*account)
	operation := arguments[1].(string)
	a.used += costOf(operation)(arguments[2:])
	if a.used <= smallMemory {
		return nil, nil
	}
	if a.limit == 0 {
		a.limit = budget.OfProgram().Share(maxMemory)
	}
	if a.used > a.limit {
		return nil, fmt.Errorf("the expression needs over %d MiB of memory for %s", a.limit>>20, operation)
	}
	return nil, nil
}

// meteringOptions returns the compiler options that enforce the memory limit. They must follow all other options that
// rewrite the expression.
func meteringOptions() []expr.Option {
	m := new(metering)
	return []expr.Option{
		expr.Patch(m),
		expr.Patch(rootMetering{m}),
		expr.Function(openFunction, func(...any) (any, error) { return new(account), nil }),
		expr.Function(chargeFunction, charge),
	}
}

// metering rewrites `f(a, b)` to `let x = a; let y = b; charge(account, "f", x, y); f(x, y)`.
type metering struct {
	variables int
	collects  bool      // the expression builds lists or maps, which can have one large value many times
	root      *ast.Node // the node that was visited last
}

// Visit implements ast.Visitor.
func (m *metering) Visit(node *ast.Node) {
	m.root = node
	switch n := (*node).(type) {
	case *ast.PredicateNode, *ast.ArrayNode, *ast.MapNode:
		m.collects = true
	case *ast.BinaryNode:
		if n.Operator == "+" && mayBeText(n.Left) && mayBeText(n.Right) {
			m.insertCharge(node, "+", &n.Left, &n.Right)
		}
		if _, compiledOnce := n.Right.(*ast.StringNode); n.Operator == "matches" && !compiledOnce {
			m.insertCharge(node, "matches", &n.Right)
		}
	case *ast.CallNode:
		if isInsertedSum(n) && mayBeText(n.Arguments[1]) && mayBeText(n.Arguments[2]) {
			m.insertCharge(node, "+", &n.Arguments[1], &n.Arguments[2])
		}
		if name := replacedFunction(n); name != "" {
			m.insertCharge(node, name, &n.Arguments[0])
		}
	case *ast.BuiltinNode:
		m.collects = m.collects || n.Name == "concat"
		var operands []*ast.Node
		for i, argument := range n.Arguments {
			if _, isPredicate := argument.(*ast.PredicateNode); !isPredicate {
				operands = append(operands, &n.Arguments[i])
			}
		}
		if costOf(n.Name) != nil && len(operands) > 0 {
			m.insertCharge(node, n.Name, operands...)
		}
	}
}

func mayBeText(n ast.Node) bool { return Open(n) || n.Type().Kind() == reflect.String }

// isInsertedSum reports whether n is a generated call of the form `f("+", a, b)`. A caller of Compile may rewrite `a +
// b` to such a call.
func isInsertedSum(n *ast.CallNode) bool {
	function, ok := n.Callee.(*ast.IdentifierNode)
	if !ok || !inserted(function) || len(n.Arguments) != 3 {
		return false
	}
	operator, ok := n.Arguments[0].(*ast.StringNode)
	return ok && operator.Value == "+"
}

// replacedFunction returns "f" if n is a generated call of the form `(f)(a)`, and the built-in function f has a cost. A
// caller of Compile may replace a built-in function in that way. Otherwise it returns "".
func replacedFunction(n *ast.CallNode) string {
	function, ok := n.Callee.(*ast.IdentifierNode)
	if !ok || !inserted(function) || len(n.Arguments) != 1 {
		return ""
	}
	if name := strings.Trim(function.Value, "()"); costOf(name) != nil {
		return name
	}
	return ""
}

// insertCharge moves the operands of a node into variables, and charges for them before the node runs.
func (m *metering) insertCharge(node *ast.Node, operation string, operands ...*ast.Node) {
	call := &ast.CallNode{
		Callee:    &ast.IdentifierNode{Value: chargeFunction},
		Arguments: []ast.Node{&ast.IdentifierNode{Value: accountVariable}, &ast.StringNode{Value: operation}},
	}
	call.SetLocation((*node).Location())
	var first ast.Node
	next := &first
	for _, operand := range operands {
		m.variables++
		name := "(charged" + strconv.Itoa(m.variables) + ")"
		declaration := &ast.VariableDeclaratorNode{Name: name, Value: *operand}
		*next = declaration
		next = &declaration.Expr
		ast.Patch(operand, &ast.IdentifierNode{Value: name})
		call.Arguments = append(call.Arguments, &ast.IdentifierNode{Value: name})
	}
	*next = &ast.SequenceNode{Nodes: []ast.Node{call, *node}}
	ast.Patch(node, first)
}

// rootMetering wraps the whole expression in code that creates the memory account. It also charges for the result,
// because the caller may encode it.
type rootMetering struct{ *metering }

// Visit implements ast.Visitor.
func (m rootMetering) Visit(node *ast.Node) {
	if node != m.root {
		return
	}
	if m.collects && (Open(*node) || (*node).Type().Kind() != reflect.Bool) {
		m.insertCharge(node, resultOperation, node)
	}
	if m.variables > 0 {
		open := &ast.CallNode{Callee: &ast.IdentifierNode{Value: openFunction}}
		ast.Patch(node, &ast.VariableDeclaratorNode{Name: accountVariable, Value: open, Expr: *node})
	}
}
