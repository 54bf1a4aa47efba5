package main

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"slices"
	"strings"
)

const (
	markerPrefix   = "//mutant:"
	mutationImport = `; import "github.com/subak-io/subak/chaos/mutants/mutation"`
)

// marker is one parsed marker comment and the statement below it.
type marker struct {
	name, operation, argument string
	operands                  []string // paths such as "2.1"; "" is the whole value
	stmt                      ast.Stmt
	around                    []ast.Node // the nodes that contain stmt, outermost first
}

// walk calls visit with each of the project's own files whose name ends in one of the suffixes.
func walk(tree fs.FS, visit func(path, text string) error, suffixes ...string) error {
	return fs.WalkDir(tree, ".", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && path != "." && holdsNoSources(path, d.Name()):
			return fs.SkipDir
		case !d.Type().IsRegular() || !slices.ContainsFunc(suffixes, func(s string) bool { return strings.HasSuffix(path, s) }):
			return nil
		}
		text, err := fs.ReadFile(tree, path)
		if err != nil {
			return err
		}
		return visit(path, string(text))
	})
}

// holdsNoSources reports whether a directory is hidden, or holds build output or third-party packages.
func holdsNoSources(path, name string) bool {
	return path == "bin" || name == "node_modules" || name[0] == '.'
}

// patchTree returns the patched text of every file that has markers, by path. Each
// marker must belong to a listed mutant, and each mutant must have a marker.
func patchTree(tree fs.FS, list []Mutant) (map[string]string, error) {
	texts, marked := map[string]string{}, map[string]bool{}
	err := walk(tree, func(path, text string) error {
		if strings.HasSuffix(path, "_test.go") || !strings.Contains(text, markerPrefix) {
			return nil
		}
		patched, names, err := patchFile(path, text)
		for _, name := range names {
			if !slices.ContainsFunc(list, func(m Mutant) bool { return m.Name == name }) {
				return fmt.Errorf("%s: mutant %q is not in chaos/mutants/list.go", path, name)
			}
			texts[path] = patched
			marked[name] = true
		}
		return err
	}, ".go")
	if err != nil {
		return nil, err
	}
	for _, m := range list {
		if !marked[m.Name] {
			return nil, fmt.Errorf("mutant %q has no marker: put %s%[1]s above the statement that keeps the rule", m.Name, markerPrefix)
		}
	}
	return texts, nil
}

// patchFile applies the mutant markers of one file, and returns the patched text and the mutants'
// names. Line numbers stay the same, so that compiler errors refer to the right lines of the
// original file.
func patchFile(path, text string) (patched string, names []string, err error) {
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, path, text, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil {
		return "", nil, err
	}
	p := patcher{text: text, start: file.FileStart}
	p.wrap(file.Name, "", mutationImport)
	for _, group := range file.Comments {
		for _, c := range group.List {
			line, ok := strings.CutPrefix(c.Text, markerPrefix)
			if !ok {
				continue
			}
			m := parseMarker(line)
			if err = m.locate(fset, file, fset.Position(group.End()).Line+1); err == nil {
				err = p.apply(&m)
			}
			if err != nil {
				return "", nil, fmt.Errorf("%v: mutant %q: %w", fset.Position(c.Pos()), m.name, err)
			}
			names = append(names, m.name)
		}
	}
	return p.result(), names, nil
}

func parseMarker(line string) (m marker) {
	line, operands, _ := strings.Cut(line, " at ")
	m.operands = strings.Split(operands, " ")
	m.name, line, _ = strings.Cut(line, " ")
	m.operation, m.argument, _ = strings.Cut(line, " ")
	return m
}

// locate finds the outermost statement that starts on the line.
func (m *marker) locate(fset *token.FileSet, file *ast.File, line int) error {
	ast.PreorderStack(file, nil, func(n ast.Node, around []ast.Node) bool {
		if s, ok := n.(ast.Stmt); ok && m.stmt == nil && fset.Position(n.Pos()).Line == line {
			m.stmt, m.around = s, slices.Clone(around)
		}
		return m.stmt == nil
	})
	if _, block := m.stmt.(*ast.BlockStmt); block || m.stmt == nil {
		return errors.New("the marker is not directly above a statement")
	}
	return nil
}

// parameters returns the receiver (nil if none) and the parameters of the function that contains
// the marker.
func (m *marker) parameters() []ast.Expr {
	list := []ast.Expr{nil}
	if f, ok := m.around[1].(*ast.FuncDecl); ok {
		if f.Recv != nil && len(f.Recv.List[0].Names) > 0 {
			list[0] = f.Recv.List[0].Names[0]
		}
		for _, field := range f.Type.Params.List {
			for _, name := range field.Names {
				list = append(list, name)
			}
		}
	}
	return list
}
