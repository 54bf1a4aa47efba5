// Command conditions lists each expression outside tests that mixes && and || over four or more operands.
// Such an expression usually holds several decisions, and none of them has a name or a reason:
//
//	if now < p.due && (unchanged || !p.live) || !p.member && !p.live {
//
// The command reads the paths of Go files from standard input, and exits with status 1 if it lists anything.
package main

import (
	"bufio"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"log"
	"os"
	"strings"
)

func main() {
	log.SetFlags(0)
	found, err := list(os.Stdin, os.Stdout)
	if err != nil {
		log.Fatalf("conditions: %v", err)
	}
	if found > 0 {
		os.Exit(1)
	}
}

// list writes a line for each mixed condition in the files that paths names, and then their count.
func list(paths io.Reader, out io.Writer) (found int, err error) {
	positions, lines := token.NewFileSet(), 0
	scanner := bufio.NewScanner(paths)
	for scanner.Scan() {
		path := scanner.Text()
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(positions, path, nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			return 0, err
		}
		if ast.IsGenerated(file) {
			continue
		}
		lines += positions.File(file.Pos()).LineCount()
		for _, e := range mixedConditions(file) {
			fmt.Fprintf(out, "%s:%d: this condition mixes && and ||; give its cases names\n", path, positions.Position(e.Pos()).Line)
			found++
		}
	}
	fmt.Fprintf(out, "conditions: %d mixed conditions in %d lines\n", found, lines)
	return found, scanner.Err()
}
