package main

import (
	"cmp"
	"errors"
	"fmt"
	"go/ast"
	"go/token"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// patcher changes a file by inserting text around nodes of its syntax tree. It removes
// nothing, so several markers can apply to one node or to nested ones.
type patcher struct {
	text    string
	start   token.Pos
	inserts []insert
}

type insert struct {
	at   token.Pos
	rank token.Pos // orders insertions at the same position, so that they nest correctly
	text string
}

func (p *patcher) wrap(n ast.Node, before, after string) {
	size := n.End() - n.Pos()
	p.inserts = slices.Insert(p.inserts, 0, insert{n.Pos(), -size, before})
	p.inserts = append(p.inserts, insert{n.End(), size, after})
}

func (p *patcher) result() string {
	slices.SortStableFunc(p.inserts, func(a, b insert) int {
		return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.rank, b.rank))
	})
	var out strings.Builder
	var done token.Pos
	for _, in := range p.inserts {
		out.WriteString(p.text[done:in.at-p.start] + in.text)
		done = in.at - p.start
	}
	return out.String() + p.text[done:]
}

func (p *patcher) source(n ast.Node) string { return p.text[n.Pos()-p.start : n.End()-p.start] }

func (p *patcher) apply(m *marker) error {
	on := fmt.Sprintf("mutation.On(%q)", m.name)
	switch m.operation {
	case "early":
		block, ok := m.around[len(m.around)-1].(*ast.BlockStmt)
		if !ok || block.List[0] == m.stmt {
			return errors.New("the statement does not follow another one in a block")
		}
		p.wrap(block.List[0], "if "+on+" {"+p.source(m.stmt)+"}; ", "")
		fallthrough
	case "drop":
		p.wrap(m.stmt, "if !"+on+" {", "}")
		return nil
	}
	for _, path := range m.operands {
		value, err := valueAt(m.stmt, path)
		if err == nil {
			err = p.mutate(m, on, value)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (p *patcher) mutate(m *marker, on string, value ast.Expr) error {
	pick := func(x string) (string, string) { return "mutation.Pick(" + on + ", ", ", " + x + ")" }
	var before, after string
	switch m.operation {
	case "set":
		before, after = pick(m.argument)
	case "add":
		before, after = pick("# + " + m.argument)
	case "sometimes":
		before, after = pick("# && mutation.Sometimes()")
	case "tail":
		before, after = pick("#[max(0, len(#)-1):]")
	case "last":
		before, after = pick("#1[len(#1)-1]")
	case "shuffle":
		before, after = "mutation.Shuffle("+on+", ", ")"
	case "float":
		before, after = "if !"+on+" {", "} else { mutation.FloatShare(#1, #2, #3, #4) }"
	default:
		return fmt.Errorf("unknown operation %q; see go doc ./chaos/mutants", m.operation)
	}
	for _, word := range bareName.FindAllStringSubmatch(m.argument, -1) {
		if !slices.Contains([]string{"true", "false", "nil", "len", "min", "max"}, word[1]) {
			return fmt.Errorf("the marker names %s; use #, #1 or $1", word[1])
		}
	}
	after, err := p.expand(after, m, value)
	p.wrap(value, before, after)
	return err
}

var (
	bareName    = regexp.MustCompile(`(?:^|[^.\w])([A-Za-z_]\w*)`)
	placeholder = regexp.MustCompile(`#\d?|\$\d`)
)

// expand replaces the placeholders in a marker's template with source text: # with the value, #N
// with its Nth operand, and $N with the function's Nth parameter ($0 is the receiver).
func (p *patcher) expand(template string, m *marker, value ast.Expr) (text string, err error) {
	text = placeholder.ReplaceAllStringFunc(template, func(s string) string {
		list := append([]ast.Expr{value}, operands(value)...)
		if s[0] == '$' {
			list = m.parameters()
		}
		n, _ := strconv.Atoi(s[1:]) // a bare # is 0
		if n >= len(list) || list[n] == nil {
			err = fmt.Errorf("there is no %s", s)
			return s
		}
		return "(" + p.source(list[n]) + ")"
	})
	return text, err
}

// valueAt returns the statement's value, or its operand at a path such as "2.1".
func valueAt(stmt ast.Stmt, path string) (ast.Expr, error) {
	var values []ast.Expr
	switch s := stmt.(type) {
	case *ast.IfStmt:
		values = []ast.Expr{s.Cond}
	case *ast.RangeStmt:
		values = []ast.Expr{s.X}
	case *ast.ExprStmt:
		values = []ast.Expr{s.X}
	case *ast.CaseClause:
		values = s.List
	case *ast.AssignStmt:
		values = s.Rhs
	case *ast.ReturnStmt:
		values = s.Results
	}
	if len(values) == 0 {
		return nil, errors.New("the statement has no value")
	}
	value := values[0]
	for _, step := range strings.FieldsFunc(path, func(r rune) bool { return r == '.' }) {
		list := operands(value)
		n, err := strconv.Atoi(step)
		if err != nil || n < 1 || n > len(list) {
			return nil, fmt.Errorf("there is no operand %s", path)
		}
		value = list[n-1]
	}
	return value, nil
}

func operands(e ast.Expr) (list []ast.Expr) {
	switch e := ast.Unparen(e).(type) {
	case *ast.BinaryExpr:
		if left, ok := e.X.(*ast.BinaryExpr); ok && left.Op.Precedence() == e.Op.Precedence() {
			return append(operands(left), e.Y)
		}
		return []ast.Expr{e.X, e.Y}
	case *ast.UnaryExpr:
		return operands(e.X)
	case *ast.CallExpr:
		return e.Args
	case *ast.IndexExpr:
		return []ast.Expr{e.X, e.Index}
	case *ast.SelectorExpr:
		return []ast.Expr{e.X}
	case *ast.CompositeLit:
		for _, element := range e.Elts {
			if pair, ok := element.(*ast.KeyValueExpr); ok {
				element = pair.Value
			}
			list = append(list, element)
		}
	}
	return list
}
