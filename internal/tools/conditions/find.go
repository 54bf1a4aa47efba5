package main

import (
	"go/ast"
	"go/token"
)

// minOperands is the size from which a reader has to work out the precedence of && and || to understand a condition.
const minOperands = 4

// mixedConditions returns the expressions of a file that mix && and || over at least minOperands operands.
func mixedConditions(file *ast.File) []ast.Expr {
	var found []ast.Expr
	var visit func(ast.Node) bool
	visit = func(n ast.Node) bool {
		e, isExpr := n.(ast.Expr)
		if !isExpr {
			return true
		}
		var c condition
		c.add(e)
		if len(c.operands) == 1 {
			return true
		}
		if c.hasAnd && c.hasOr && len(c.operands) >= minOperands {
			found = append(found, e)
		}
		// An operand can contain conditions of its own, as an argument or in a function literal.
		for _, operand := range c.operands {
			ast.Inspect(operand, visit)
		}
		return false
	}
	ast.Inspect(file, visit)
	return found
}

// A condition is a Boolean expression, taken apart at its logical operators. Parentheses and negation do not end it.
type condition struct {
	operands      []ast.Expr
	hasAnd, hasOr bool
}

func (c *condition) add(e ast.Expr) {
	switch e := ast.Unparen(e).(type) {
	case *ast.UnaryExpr:
		if e.Op == token.NOT {
			c.add(e.X)
			return
		}
	case *ast.BinaryExpr:
		if e.Op == token.LAND || e.Op == token.LOR {
			c.hasAnd = c.hasAnd || e.Op == token.LAND
			c.hasOr = c.hasOr || e.Op == token.LOR
			c.add(e.X)
			c.add(e.Y)
			return
		}
	}
	c.operands = append(c.operands, e)
}
