package main

import (
	"fmt"
	"go/ast"
	"go/build/constraint"
	"go/parser"
	"go/token"
	"maps"
	"path"
	"slices"
	"strings"
)

// An index describes the test files of each directory.
type index map[string]*directory

type directory struct {
	suiteOf map[string]string   // of each test; empty if plain go test runs it
	uses    map[string][]string // the names in each top-level declaration
}

// read adds a test file. With a nil source, it reads the file.
func (x index) read(name string, source any) error {
	file, err := parser.ParseFile(token.NewFileSet(), name, source, parser.SkipObjectResolution|parser.ParseComments)
	if err != nil {
		return err
	}
	dir := "./" + path.Dir(name)
	if x[dir] == nil {
		x[dir] = &directory{suiteOf: map[string]string{}, uses: map[string][]string{}}
	}
	d := x[dir]
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncDecl:
			d.addUses(n.Name.Name, n)
			if isTest(n) {
				d.suiteOf[n.Name.Name] = suiteOf(file)
			}
			return false
		case *ast.ValueSpec:
			for _, name := range n.Names {
				d.addUses(name.Name, n)
			}
		}
		return true
	})
	return nil
}

// suites returns the names of all suites, sorted.
func (x index) suites() []string {
	names := map[string]bool{}
	for _, d := range x {
		for _, suite := range d.suiteOf {
			names[suite] = true
		}
	}
	delete(names, "")
	return slices.Sorted(maps.Keys(names))
}

// find returns the tests that have any of the properties, and their directories. A test of a suite
// that is not among the properties is left out, whatever it calls.
func (x index) find(properties []string) (tests, dirs []string) {
	for dir, d := range x {
		callers := d.callersOf(properties)
		for test, suite := range d.suiteOf {
			plainCaller := suite == "" && callers[test]
			if plainCaller || slices.Contains(properties, suite) {
				tests, dirs = append(tests, test), append(dirs, dir)
			}
		}
	}
	slices.Sort(tests)
	slices.Sort(dirs)
	return slices.Compact(tests), slices.Compact(dirs)
}

func (d *directory) addUses(name string, declaration ast.Node) {
	ast.Inspect(declaration, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.Ident:
			d.uses[name] = append(d.uses[name], n.Name)
		case *ast.SelectorExpr:
			if pkg, ok := n.X.(*ast.Ident); ok {
				d.uses[name] = append(d.uses[name], fmt.Sprint(pkg, ".", n.Sel))
			}
		}
		return true
	})
}

// callersOf returns the declarations that use a function among the properties, directly or
// indirectly. It compares names without their types, so it may find too many, but never too few.
func (d *directory) callersOf(properties []string) map[string]bool {
	found := map[string]bool{}
	for _, property := range properties {
		if strings.Contains(property, ".") {
			found[property] = true
		}
	}
	for size := 0; size < len(found); {
		size = len(found)
		for name, used := range d.uses {
			if slices.ContainsFunc(used, func(x string) bool { return found[x] }) {
				found[name] = true
			}
		}
	}
	return found
}

func isTest(f *ast.FuncDecl) bool {
	name := f.Name.Name
	if f.Recv != nil || name == "TestMain" {
		return false
	}
	return strings.HasPrefix(name, "Test") || strings.HasPrefix(name, "Fuzz") || strings.HasPrefix(name, "Example")
}

func suiteOf(file *ast.File) string {
	for _, group := range file.Comments {
		for _, comment := range group.List {
			if expr, err := constraint.Parse(comment.Text); err == nil {
				return strings.Join(ownTags(expr), "-")
			}
		}
	}
	return ""
}

// ownTags returns the tags that -tags must name for a file with this constraint to be compiled.
func ownTags(expr constraint.Expr) []string {
	switch e := expr.(type) {
	case *constraint.AndExpr:
		return append(ownTags(e.X), ownTags(e.Y)...)
	case *constraint.OrExpr:
		return ownTags(e.X)
	case *constraint.TagExpr:
		setByGo := []string{"linux", "darwin", "freebsd", "unix", "amd64", "arm64", "race"}
		if !slices.Contains(setByGo, e.Tag) {
			return []string{e.Tag}
		}
	}
	return nil
}
