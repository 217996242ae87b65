package sink

import (
	"encoding/json"
	"errors"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/expr-lang/expr"
	"github.com/expr-lang/expr/ast"
	"github.com/expr-lang/expr/types"
	"github.com/expr-lang/expr/vm"
	"github.com/expr-lang/expr/vm/runtime"

	"github.com/myelin-mqtt/myelin/internal/base/expression"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/base/reading"
)

// formula is the expression of a setting, in which what a payload lacks is null, as in SQL.
type formula struct {
	path    string // of its setting
	source  string
	needs   uses
	program *vm.Program
}

// environment returns the names that expressions can use.
func (s *sink) environment() types.Map {
	env := types.Map{}
	for name, v := range variables() {
		env[name] = types.TypeOf(v)
	}
	for _, name := range append([]string{"payload"}, s.names...) {
		env[name] = types.Any
	}
	if s.Each != "" {
		env[itemName] = types.Any
	}
	return env
}

// known lists these names for a hint.
func (s *sink) known() string { return strings.Join(slices.Sorted(maps.Keys(s.environment())), ", ") }

// expression compiles a setting. It returns nil after a fault.
func (s *sink) expression(path, source string) *formula {
	e, err := s.compileExpression(path, source)
	if err != nil {
		s.wrong(path, err.Error(), "an expression can use "+s.known()+`; a fixed text needs quotes of its own: '"text"'`)
	}
	return e
}

func (s *sink) compileExpression(path, source string) (*formula, error) {
	var needs uses
	program, err := expression.Compile(source, s.environment(), expr.Patch(&needs), expr.Patch(new(tolerance)),
		expr.Function(memberFunction, member), expr.Function(operatorFunction, operate), expr.Function(openFunction, open),
		expr.Function(decodableFunction, decodable))
	if err != nil {
		return nil, errors.New(plainly(err))
	}
	s.readsPayload = s.readsPayload || needs.payload
	return &formula{path: path, source: source, needs: needs, program: program}, nil
}

// uses finds out in which forms an expression needs the payload.
type uses struct{ payload, text bool }

// Visit implements ast.Visitor.
func (u *uses) Visit(node *ast.Node) {
	if name, ok := (*node).(*ast.IdentifierNode); ok {
		u.payload = u.payload || name.Value == "payload" || name.Value == "$env"
		u.text = u.text || name.Value == "text" || name.Value == "$env"
	}
}

// optional is like expression, and returns nil for an empty setting.
func (s *sink) optional(path, source string) *formula {
	if source == "" {
		return nil
	}
	return s.expression(path, source)
}

// of evaluates the expression. Its error is a rejection.
func (e *formula) of(r *record) (any, error) {
	facts, err := r.facts(e.needs)
	if err != nil {
		return nil, reject("%s: %w", e.path, err)
	}
	v, err := expression.Evaluate(e.program, facts)
	if err != nil {
		return nil, reject("%s: `%s` fails: %s", e.path, phrase.Shorten(e.source, 200), plainly(err))
	}
	return v, nil
}

func (e *formula) mayBeCondition() bool {
	return expression.Open(e.program.Node()) || e.program.Node().Type().Kind() == reflect.Bool
}

// The names of the functions that tolerance inserts. A source cannot spell them.
const (
	memberFunction    = "(member)"
	operatorFunction  = "(operator)"
	openFunction      = "(open)"
	decodableFunction = "(decodable)"
)

// tolerance rewrites the operations that would fail for null.
type tolerance struct{ variables int }

// Visit implements ast.Visitor.
func (t *tolerance) Visit(node *ast.Node) {
	call := func(name string, arguments ...ast.Node) {
		ast.Patch(node, &ast.CallNode{Callee: &ast.IdentifierNode{Value: name}, Arguments: arguments})
	}
	truth := func(n *ast.Node) {
		if expression.Open(*n) {
			ast.Patch(n, &ast.BinaryNode{Operator: "==", Left: *n, Right: &ast.BoolNode{Value: true}})
		}
	}
	switch n := (*node).(type) {
	case *ast.MemberNode:
		if !n.Method {
			call(memberFunction, n.Node, n.Property)
		}
	case *ast.BuiltinNode:
		if n.Name == "fromJSON" && len(n.Arguments) == 1 {
			n.Arguments = []ast.Node{&ast.CallNode{Callee: &ast.IdentifierNode{Value: decodableFunction}, Arguments: n.Arguments}}
		}
		if (n.Name == "split" || n.Name == "splitAfter") && len(n.Arguments) == 2 {
			n.Arguments = append(n.Arguments, &ast.IntegerNode{Value: reading.MaxValues}) // so that the list fits the memory
		}
		if n.Name != "type" && n.Name != "toJSON" { // these two have an answer for null
			var arguments []*ast.Node
			for i := range n.Arguments {
				if _, predicate := n.Arguments[i].(*ast.PredicateNode); !predicate {
					arguments = append(arguments, &n.Arguments[i])
				}
			}
			t.passNull(node, arguments...)
		}
	case *ast.SliceNode:
		t.passNull(node, &n.Node)
	case *ast.ConditionalNode:
		truth(&n.Cond)
	case *ast.UnaryNode:
		if n.Operator == "!" || n.Operator == "not" {
			truth(&n.Node)
		} else {
			t.passNull(node, &n.Node)
		}
	case *ast.BinaryNode:
		switch n.Operator {
		case "&&", "and", "||", "or":
			truth(&n.Left)
			truth(&n.Right)
		case "<", "<=", ">", ">=", "+", "-", "*", "/":
			if expression.Open(n.Left) || expression.Open(n.Right) {
				call(operatorFunction, &ast.StringNode{Value: n.Operator}, n.Left, n.Right)
			}
		case "%", "**", "^":
			t.passNull(node, &n.Left, &n.Right)
		}
	}
}

// passNull makes a node null if one of its operands is. It rewrites `f(a)` to `open(let x = a; x == nil ? nil : f(x))`.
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
		ast.Patch(node, &ast.CallNode{Callee: &ast.IdentifierNode{Value: openFunction}, Arguments: []ast.Node{guarded}})
	}
}

// mayBeNull reports whether a node depends on the message, or looks for an element that a list may lack.
func mayBeNull(n ast.Node) bool {
	f, ok := n.(*ast.BuiltinNode)
	return expression.Open(n) || ok && slices.Contains([]string{"first", "last", "find", "findLast", "get"}, f.Name)
}

// open returns its argument. It hides the type from the compiler, whose code for that type would fail for null.
func open(a ...any) (any, error) { return a[0], nil }

// decodable returns its argument, and fails for JSON that is beyond the limits of a payload.
func decodable(a ...any) (any, error) {
	text, _ := a[0].(string)
	_, err := reading.Fields([]byte(text))
	return a[0], err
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
		if i, ok := a[1].(int); ok && list.Kind() == reflect.Slice && -list.Len() <= i && i < list.Len() {
			return list.Index((i + list.Len()) % list.Len()).Interface(), nil
		}
	}
	return nil, nil
}

// operate applies the operator a[0]. A calculation with null gives null. A comparison is false for null, and between a
// number and what is none, such as "unavailable".
func operate(a ...any) (any, error) {
	operator, x, y := a[0].(string), rounded(a[1]), rounded(a[2])
	_, left := number(x)
	_, right := number(y)
	switch null := x == nil || y == nil; {
	case strings.ContainsAny(operator, "<>") && (null || left != right):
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
		return runtime.Add(x, y), nil
	case "-":
		return runtime.Subtract(x, y), nil
	case "*":
		return runtime.Multiply(x, y), nil
	}
	return runtime.Divide(x, y), nil
}

// rounded returns a whole number beyond 64 bits as a float, and any other value as it is.
func rounded(v any) any {
	if digits, ok := v.(json.Number); ok {
		if x, err := digits.Float64(); err == nil {
			return x
		}
	}
	return v
}

// mapping is a setting with an expression for each of its names.
type mapping struct {
	names  []string // sorted
	values []*formula
}

func (s *sink) mapping(path string, sources map[string]string) (m mapping) {
	m.names = slices.Sorted(maps.Keys(sources))
	for _, name := range m.names {
		m.values = append(m.values, s.expression(path+"."+name, sources[name]))
	}
	return m
}

// of returns the values in the order of the names.
func (m mapping) of(r *record) (all []any, err error) {
	all = make([]any, len(m.values))
	for i := 0; i < len(all) && err == nil; i++ {
		all[i], err = m.values[i].of(r)
	}
	return all, err
}

// texts is like of, and returns the values as texts.
func (m mapping) texts(r *record) (all []string, err error) {
	values, err := m.of(r)
	for i := 0; i < len(values) && err == nil; i++ {
		var text string
		text, err = asText(values[i])
		all = append(all, text)
	}
	return all, err
}

// template is a text with placeholders, which are expressions in braces.
type template struct {
	texts   []string // before each placeholder, and after the last
	sources []string
	values  []*formula
}

func (s *sink) template(path, text string) (t template) {
	for {
		before, rest, found := strings.Cut(text, "{")
		t.texts = append(t.texts, before)
		if !found {
			return t
		}
		source, after, closed := strings.Cut(rest, "}")
		if !closed {
			s.wrong(path, "a { has no }", "write a placeholder such as {room}")
			return t
		}
		e, err := s.compileExpression(path, source)
		if err != nil {
			s.wrong(path, "placeholder "+fault.Quote("{"+source+"}")+": "+err.Error(), "a placeholder can use "+s.known()+
				`; a filter such as "home/{room}" in topics names a level`)
		}
		t.sources, t.values, text = append(t.sources, source), append(t.values, e), after
	}
}

// fill returns the text for a message. encode gets the number of a placeholder and its value, which may be empty.
func (t template) fill(r *record, encode func(i int, value string) string) (string, error) {
	var b strings.Builder
	for i, e := range t.values {
		v, err := e.of(r)
		if err != nil {
			return "", err
		}
		if v == nil {
			return "", reject("%s: the message has no value for %s", e.path, fault.Quote("{"+t.sources[i]+"}"))
		}
		text, err := asText(v)
		if err != nil {
			return "", err
		}
		b.WriteString(t.texts[i] + encode(i, text))
	}
	return b.String() + t.texts[len(t.values)], nil
}

// percent encodes control characters, and those in special, as in a URL.
func percent(text, special string) string {
	needs := func(r rune) bool { return r < ' ' || r == 0x7f || strings.ContainsRune(special, r) }
	if !strings.ContainsFunc(text, needs) {
		return text
	}
	const digits = "0123456789ABCDEF"
	var b strings.Builder
	for _, r := range text {
		if needs(r) {
			b.Write([]byte{'%', digits[r>>4], digits[r&15]})
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}
