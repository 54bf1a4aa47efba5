package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"slices"
)

// file is a Go source file and the steps that it hides.
type file struct {
	text      []byte
	positions *token.File
	steps     []step
}

// step is a statement that is hidden in the header of an if or a switch.
type step struct {
	hidden ast.Stmt
	header ast.Stmt // the if or the switch
	parent ast.Node // what contains the header
}

func parse(path string, text []byte) (*file, error) {
	files := token.NewFileSet()
	tree, err := parser.ParseFile(files, path, text, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	f := &file{text: text, positions: files.File(tree.Pos())}
	ast.PreorderStack(tree, nil, func(n ast.Node, stack []ast.Node) bool {
		if first, conditions := partsOf(n); first != nil && !setsUp(first, conditions) {
			f.steps = append(f.steps, step{hidden: first, header: n.(ast.Stmt), parent: stack[len(stack)-1]})
		}
		return true
	})
	return f, nil
}

// partsOf returns the statement in the header of an if or a switch, and the conditions that follow it.
func partsOf(n ast.Node) (first ast.Stmt, conditions []ast.Node) {
	switch n := n.(type) {
	case *ast.IfStmt:
		return n.Init, []ast.Node{n.Cond}
	case *ast.TypeSwitchStmt:
		return n.Init, []ast.Node{n.Assign}
	case *ast.SwitchStmt:
		if n.Tag != nil {
			conditions = append(conditions, n.Tag)
		}
		for _, clause := range n.Body.List {
			for _, e := range clause.(*ast.CaseClause).List {
				conditions = append(conditions, e)
			}
		}
		return n.Init, conditions
	}
	return nil, nil
}

// setsUp reports whether the conditions read what the statement sets. One of the results of a call is
// enough, and so is one of several new variables. Of several updates, they must read each.
func setsUp(s ast.Stmt, conditions []ast.Node) bool {
	read := func(e ast.Expr) bool {
		return slices.ContainsFunc(conditions, func(c ast.Node) bool { return mentions(c, e) })
	}
	switch s := s.(type) {
	case *ast.IncDecStmt:
		return read(s.X)
	case *ast.AssignStmt:
		if len(s.Rhs) == 1 || s.Tok == token.DEFINE {
			return slices.ContainsFunc(s.Lhs, read)
		}
		return !slices.ContainsFunc(s.Lhs, func(e ast.Expr) bool { return !read(e) })
	}
	return false
}

// mentions reports whether the expression e occurs in n. The name of a field is not a variable.
func mentions(n ast.Node, e ast.Expr) (found bool) {
	want := types.ExprString(e)
	ast.PreorderStack(n, nil, func(n ast.Node, stack []ast.Node) bool {
		if len(stack) > 0 {
			if selector, ok := stack[len(stack)-1].(*ast.SelectorExpr); ok && selector.Sel == n {
				return false
			}
		}
		if other, ok := n.(ast.Expr); ok && types.ExprString(other) == want {
			found = true
		}
		return !found
	})
	return found
}
