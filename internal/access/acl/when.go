package acl

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"time"

	"github.com/expr-lang/expr"
	"github.com/expr-lang/expr/ast"
	"github.com/expr-lang/expr/vm"

	"github.com/myelin-mqtt/myelin/internal/base/expression"
	"github.com/myelin-mqtt/myelin/internal/base/setting"
)

// condition is the compiled `when` expression of a rule. An expression can loop only over its input, and there are
// limits on its steps, its memory and the length of the names it is given.
type condition struct {
	program *vm.Program
	once    bool // its result can differ between two messages to one topic
	// ipv4 is true if the condition mentions 127.0.0.1 but not localhost. The default listeners used to be named
	// 127.0.0.1, so such a condition still sees that address in place of localhost.
	ipv4 bool
}

const (
	// maxSteps bounds the steps of a condition's loops plus the elements of the lists that it creates.
	maxSteps = 10_000
	// maxName is the length of the longest topic, user name or client identifier in a condition.
	maxName = 4096
	// workOfCondition is the cost of evaluating a condition, where checking a rule's topics costs 1.
	workOfCondition = 10
)

// newCondition compiles a condition, and checks names and types.
func newCondition(source string) (*condition, error) {
	found := &inspector{}
	program, err := expression.CompilePlain(source, newFacts().env, expr.AsBool(), expr.DisableBuiltin("duration"),
		expr.Function("within", within, new(func(address, network string) bool), new(func(address string, network netip.Prefix) bool)),
		expr.Function(matchesName, matches, new(func(text, pattern string) bool)), expr.Patch(found))
	if err != nil {
		return nil, err
	}
	if found.err != nil {
		return nil, found.err
	}
	return &condition{
		program: program,
		once:    found.once,
		ipv4:    strings.Contains(source, "127.0.0.1") && !strings.Contains(source, "localhost"),
	}, nil
}

// inspector walks the syntax tree of a condition. It finds out what the condition depends on, parses its networks, and
// inserts code that counts the steps of loops.
type inspector struct {
	once bool
	err  error
}

// Visit implements ast.Visitor.
func (l *inspector) Visit(n *ast.Node) {
	switch x := (*n).(type) {
	case *ast.IdentifierNode:
		switch x.Value {
		case "time", "weekday", "qos", "$env":
			l.once = true
		}
	case *ast.PredicateNode:
		// [x][0] is x. Creating the list costs memory, which is limited.
		x.Node = &ast.MemberNode{Node: &ast.ArrayNode{Nodes: []ast.Node{x.Node}}, Property: &ast.IntegerNode{}}
	case *ast.BinaryNode:
		if _, fixed := x.Right.(*ast.StringNode); x.Operator == "matches" && !fixed {
			ast.Patch(n, &ast.CallNode{Callee: &ast.IdentifierNode{Value: matchesName}, Arguments: []ast.Node{x.Left, x.Right}})
		}
	case *ast.CallNode:
		f, ok := x.Callee.(*ast.IdentifierNode)
		if !ok || f.Value != "within" || len(x.Arguments) != 2 {
			return
		}
		if s, ok := x.Arguments[1].(*ast.StringNode); ok {
			network, err := setting.ParsePrefix(s.Value)
			if err != nil && l.err == nil {
				l.err = fmt.Errorf("%q is not a network such as 10.0.0.0/8", s.Value)
			}
			if err == nil {
				ast.Patch(&x.Arguments[1], &ast.ConstantNode{Value: network})
			}
		}
	}
}

// within is the function `within` of conditions. It reports whether an address is in a network.
func within(args ...any) (any, error) {
	network, ok := args[1].(netip.Prefix)
	if !ok {
		var err error
		if network, err = setting.ParsePrefix(args[1].(string)); err != nil {
			return nil, err
		}
	}
	a, err := netip.ParseAddr(args[0].(string))
	if err != nil {
		return false, nil // a Unix socket has no address
	}
	return network.Contains(a.Unmap().WithZone("")), nil
}

// facts are the input of the conditions for one decision.
type facts struct {
	env  map[string]any
	vm   vm.VM
	long bool // a name is longer than maxName
}

func newFacts() *facts {
	f := &facts{vm: vm.VM{MemoryBudget: maxSteps}}
	f.env = map[string]any{
		"user": "", "client": "", "action": "", "topic": "", "qos": 0, "retain": false,
		"address": "", "listener": "", "tls": false, "time": "", "weekday": "",
	}
	return f
}

// set fills the facts for q.
func (f *facts) set(q *Query) {
	at := q.Time
	if at.IsZero() {
		at = time.Now()
	}
	f.long = max(len(q.User), len(q.Client), len(q.Topic)) > maxName
	f.env["user"] = q.User
	f.env["client"] = q.Client
	f.env["topic"] = q.Topic
	f.env["action"] = "subscribe"
	if q.Publish {
		f.env["action"] = "publish"
	}
	f.env["qos"] = int(q.QoS)
	f.env["retain"] = q.Retain
	f.env["address"] = q.Address // the port is removed below
	f.env["listener"] = q.Listener
	f.env["tls"] = q.TLS
	if host, _, err := net.SplitHostPort(q.Address); err == nil {
		f.env["address"] = host
	}
	f.env["time"] = at.Format("15:04")                            // such as 08:30
	f.env["weekday"] = strings.ToLower(at.Weekday().String()[:3]) // mon, tue, wed, thu, fri, sat, sun
}

// holds evaluates the condition; allow says whether it belongs to an allowing rule. It fails closed: on an error, it
// returns false for an allowing rule and true for a denying rule.
func (c *condition) holds(f *facts, allow bool) bool {
	if f.long {
		return !allow
	}
	if listener, _ := f.env["listener"].(string); c.ipv4 && strings.Contains(listener, "://localhost:") {
		defer func() { f.env["listener"] = listener }()
		f.env["listener"] = strings.Replace(listener, "://localhost:", "://127.0.0.1:", 1)
	}
	v, err := f.vm.Run(c.program, f.env)
	yes, ok := v.(bool)
	if err != nil || !ok {
		return !allow
	}
	return yes
}
