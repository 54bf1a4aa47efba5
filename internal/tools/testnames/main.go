// Command testnames lists the tests that need a second run in CI, so that no other test runs
// twice. It reads the paths of test files from standard input, and prints arguments for go test.
//
//	testnames long     the tests that do more without -short
//	testnames norace   those that are missing, or do less, under the race detector
//
// A test is listed if its own code has the property, or if it uses a declaration in its package's
// test files that has it, directly or indirectly.
package main

import (
	"bufio"
	"bytes"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"log"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// uses maps each top-level name of a directory to the names in its declaration.
type uses map[string][]string

// Pseudo-names in uses that mark a declaration as depending on -short or on the race detector.
const long, norace = "-long", "-norace"

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: testnames long|norace <FILES")
	}
	all := map[string]uses{}
	for in := bufio.NewScanner(os.Stdin); in.Scan(); {
		dir := "./" + filepath.Dir(in.Text())
		if all[dir] == nil {
			all[dir] = uses{}
		}
		if err := all[dir].read(in.Text()); err != nil {
			log.Fatal(err)
		}
	}
	var tests, dirs []string
	for _, dir := range slices.Sorted(maps.Keys(all)) {
		if found := all[dir].testsUsing("-" + os.Args[1]); found != nil {
			tests, dirs = append(tests, found...), append(dirs, dir)
		}
	}
	if tests == nil {
		log.Fatal("no test was found")
	}
	fmt.Printf("-run ^(%s)$ %s\n", strings.Join(tests, "|"), strings.Join(dirs, " "))
}

func (u uses) read(path string) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	file, err := parser.ParseFile(token.NewFileSet(), path, text, parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	var always []string
	if bytes.Contains(text, []byte("//go:build !race")) {
		always = []string{norace}
	}
	ast.Inspect(file, func(n ast.Node) bool {
		switch d := n.(type) {
		case *ast.FuncDecl:
			u.add(d.Name.Name, d, always)
			return false
		case *ast.ValueSpec:
			for _, name := range d.Names {
				u.add(name.Name, d, always)
			}
		}
		return true
	})
	return nil
}

func (u uses) add(name string, declaration ast.Node, always []string) {
	u[name] = append(u[name], always...)
	ast.Inspect(declaration, func(n ast.Node) bool {
		if id, ok := n.(*ast.Ident); ok {
			u[name] = append(u[name], id.Name)
		} else if s, ok := n.(*ast.SelectorExpr); ok && slices.Contains([]string{"&{testing Short}", "&{rapid Check}"}, fmt.Sprint(s)) {
			u[name] = append(u[name], long)
		}
		return true
	})
}

func (u uses) testsUsing(reason string) (tests []string) {
	found := map[string]bool{reason: true}
	for size := 0; size < len(found); {
		size = len(found)
		for name, used := range u {
			if slices.ContainsFunc(used, func(x string) bool { return found[x] }) {
				found[name] = true
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(found)) {
		if strings.HasPrefix(name, "Test") || strings.HasPrefix(name, "Fuzz") {
			tests = append(tests, name)
		}
	}
	return tests
}
