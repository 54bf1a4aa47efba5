package main

import (
	"bytes"
	"go/ast"
	"go/format"
	"go/token"
	"slices"
)

// fixed returns the file with each step that can move on a line of its own. It moves one step at a time
// and parses again, because steps can be nested.
func (f *file) fixed() (*file, error) {
	i := slices.IndexFunc(f.steps, step.canMove)
	if i < 0 {
		return f, nil
	}
	text, err := format.Source(f.withMoved(f.steps[i]))
	if err != nil {
		return nil, err
	}
	next, err := parse(f.positions.Name(), text)
	if err != nil {
		return nil, err
	}
	return next.fixed()
}

// canMove reports whether the statement means the same before its header. A declaration gets a wider
// scope there, so its names must not occur in the rest of the block.
func (s step) canMove() bool {
	var block []ast.Stmt
	switch parent := s.parent.(type) {
	case *ast.LabeledStmt:
		return false
	case *ast.BlockStmt:
		block = parent.List
	case *ast.CaseClause:
		block = parent.Body
	case *ast.CommClause:
		block = parent.Body
	}
	declaration, ok := s.hidden.(*ast.AssignStmt)
	if !ok || declaration.Tok != token.DEFINE {
		return true
	}
	return !slices.ContainsFunc(block, func(other ast.Stmt) bool {
		return other != s.header && slices.ContainsFunc(declaration.Lhs, func(name ast.Expr) bool { return mentions(other, name) })
	})
}

// withMoved returns the text of the file with the step before its header, not yet formatted.
func (f *file) withMoved(s step) []byte {
	start, end := f.positions.Offset(s.header.Pos()), f.positions.Offset(s.header.End())
	from, to := f.positions.Offset(s.hidden.Pos()), f.positions.Offset(s.hidden.End())
	header := slices.Concat(f.text[start:from], bytes.TrimLeft(f.text[to:end], "; \t\n"))
	moved := slices.Concat(f.text[from:to], []byte("\n"), header)
	if _, afterElse := s.parent.(*ast.IfStmt); afterElse {
		moved = slices.Concat([]byte("{\n"), moved, []byte("\n}"))
	}
	return slices.Concat(f.text[:start], moved, f.text[end:])
}
