package architecture

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"slices"
	"testing"
)

// TestHeadsHideNoStatement checks that the head of an if or a switch only prepares its test.
func TestHeadsHideNoStatement(t *testing.T) {
	for _, files := range packages(t) {
		for _, f := range slices.Concat(files.code, files.tests) {
			for n := range ast.Preorder(f.syntax) {
				if hidesStatement(n) {
					t.Errorf("%s: the head hides a statement; give it a line of its own", f.at(n.Pos()))
				}
			}
		}
	}
}

func TestHidesStatement(t *testing.T) {
	for code, want := range map[string]bool{
		"if err := f(); err != nil {}":          false,
		"if x.y, err = f(); err != nil {}":      false,
		"switch n = f(); { case n > 0: }":       false,
		"if mu.Unlock(); err != nil {}":         true,
		"if n++; n > 3 {}":                      true,
		"if a, b = 1, 2; a > c {}":              true,
		"if done = true; err != nil {}":         true,
		"switch begin(); x.(type) { default: }": true,
	} {
		if got := hidesStatement(parseStatement(t, code)); got != want {
			t.Errorf("%s: got %t, want %t", code, got, want)
		}
	}
}

// TestConditionsHideNoSwap checks that the product swaps no atomic value where a reader expects only a test.
func TestConditionsHideNoSwap(t *testing.T) {
	for _, files := range packages(t) {
		for _, f := range files.code {
			for n := range ast.Preorder(f.syntax) {
				if hidesSwap(n) {
					t.Errorf("%s: the condition hides a swap; give it a line of its own", f.at(n.Pos()))
				}
			}
		}
	}
}

func TestHidesSwap(t *testing.T) {
	for code, want := range map[string]bool{
		"if !x.CompareAndSwap(a, b) {}":          false,
		"switch { case a: x.Swap(b) }":           false,
		"if a && x.Load() {}":                    false,
		"if a && !x.CompareAndSwap(b, c) {}":     true,
		"if a || (b && x.Swap(0) < 3) {}":        true,
		"switch { case x.Swap(true) == false: }": true,
	} {
		if got := slices.ContainsFunc(slices.Collect(ast.Preorder(parseStatement(t, code))), hidesSwap); got != want {
			t.Errorf("%s: got %t, want %t", code, got, want)
		}
	}
}

// TestStatementsAreSimple checks that the product assigns one value on a line, and that every && within an || has
// brackets. A swap and the head of a loop may assign two values.
func TestStatementsAreSimple(t *testing.T) {
	for folder, files := range packages(t) {
		if within(folder, "test") {
			continue
		}
		for _, f := range files.code {
			for _, n := range denseNodes(f.syntax) {
				t.Errorf("%s: assign one value on a line, and put brackets around && within ||", f.at(n.Pos()))
			}
		}
	}
}

func TestDenseNodes(t *testing.T) {
	for code, want := range map[string]int{
		"a, b = f()":                  0,
		"a, b = b, a":                 0,
		"for i, n := 0, 3; i < n; {}": 0,
		"x = a || (b && c)":           0,
		"a, b = 1, 2":                 1,
		"for { a, b, c := b, c, a }":  1,
		"x = a && b || c":             1,
	} {
		if got := len(denseNodes(parseStatement(t, code))); got != want {
			t.Errorf("%s: got %d findings, want %d", code, got, want)
		}
	}
}

// denseNodes returns the assignments and conditions that TestStatementsAreSimple forbids.
func denseNodes(root ast.Node) (found []ast.Node) {
	isAnd := func(x ast.Expr) bool {
		binary, ok := x.(*ast.BinaryExpr)
		return ok && binary.Op == token.LAND
	}
	inLoopHead := map[ast.Stmt]bool{}
	for n := range ast.Preorder(root) {
		switch n := n.(type) {
		case *ast.ForStmt:
			inLoopHead[n.Init] = true
			inLoopHead[n.Post] = true
		case *ast.AssignStmt:
			allowedPair := len(n.Rhs) == 2 && (inLoopHead[n] || types.ExprString(n.Lhs[0]) == types.ExprString(n.Rhs[1]))
			if len(n.Rhs) > 1 && !allowedPair {
				found = append(found, n)
			}
		case *ast.BinaryExpr:
			if n.Op == token.LOR && (isAnd(n.X) || isAnd(n.Y)) {
				found = append(found, n)
			}
		}
	}
	return found
}

func parseStatement(t *testing.T, code string) ast.Stmt {
	t.Helper()
	f, err := parser.ParseFile(token.NewFileSet(), "", "package p; func f() { "+code+" }", 0)
	if err != nil {
		t.Fatal(err)
	}
	return f.Decls[0].(*ast.FuncDecl).Body.List[0]
}

// hidesSwap reports whether n calls Swap or CompareAndSwap behind && or ||, or in a case.
func hidesSwap(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.BinaryExpr:
		return (n.Op == token.LAND || n.Op == token.LOR) && swaps(n.Y)
	case *ast.CaseClause:
		return slices.ContainsFunc(n.List, swaps)
	}
	return false
}

func swaps(x ast.Expr) bool {
	for n := range ast.Preorder(x) {
		if method, ok := n.(*ast.SelectorExpr); ok && (method.Sel.Name == "Swap" || method.Sel.Name == "CompareAndSwap") {
			return true
		}
	}
	return false
}

// hidesStatement reports whether n is an if or a switch whose head does more than declare variables, or assign one
// value that it then tests.
func hidesStatement(n ast.Node) bool {
	head, tests := headOf(n)
	assign, ok := head.(*ast.AssignStmt)
	switch {
	case head == nil, ok && assign.Tok == token.DEFINE:
		return false
	case !ok, assign.Tok != token.ASSIGN, len(assign.Rhs) > 1:
		return true
	}
	return !slices.ContainsFunc(assign.Lhs, func(x ast.Expr) bool { return mentions(tests, x) })
}

// headOf returns the statement in the head of an if or a switch, and the expressions that are tested.
func headOf(n ast.Node) (head ast.Stmt, tests []ast.Expr) {
	switch n := n.(type) {
	case *ast.IfStmt:
		return n.Init, []ast.Expr{n.Cond}
	case *ast.TypeSwitchStmt:
		return n.Init, nil
	case *ast.SwitchStmt:
		if n.Tag != nil {
			tests = append(tests, n.Tag)
		}
		for _, c := range n.Body.List {
			tests = append(tests, c.(*ast.CaseClause).List...)
		}
		return n.Init, tests
	}
	return nil, nil
}

// mentions reports whether x is a part of one of the expressions.
func mentions(all []ast.Expr, x ast.Expr) bool {
	name := types.ExprString(x)
	for _, whole := range all {
		for n := range ast.Preorder(whole) {
			if part, ok := n.(ast.Expr); ok && types.ExprString(part) == name {
				return true
			}
		}
	}
	return false
}
