// Command typecheck type-checks all packages and tests of the module in a directory for another system.
//
//	typecheck GOOS GOARCH DIRECTORY
//
// Unlike go vet, it compiles nothing. With an empty build cache, that takes a small part of the time.
package main

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/tools/go/packages"
)

func main() {
	if len(os.Args) != 4 {
		fmt.Fprintln(os.Stderr, "usage: typecheck GOOS GOARCH DIRECTORY")
		os.Exit(2)
	}
	if err := check(os.Args[1], os.Args[2], os.Args[3]); err != nil {
		fmt.Fprintf(os.Stderr, "%v\ntypecheck: FAILED\n", err)
		os.Exit(1)
	}
}

func check(system, architecture, dir string) error {
	// With NeedDeps, the types of dependencies come from their sources too, and not from the compiler.
	const mode = packages.NeedName | packages.NeedImports | packages.NeedDeps | packages.NeedTypes | packages.NeedSyntax
	env := append(os.Environ(), "GOOS="+system, "GOARCH="+architecture)
	loaded, err := packages.Load(&packages.Config{Dir: dir, Env: env, Mode: mode, Tests: true}, "./...")
	if err != nil {
		return err
	}
	var problems []error
	for pkg := range packages.Postorder(loaded) {
		for _, problem := range pkg.Errors {
			problems = append(problems, problem)
		}
	}
	return errors.Join(problems...)
}
