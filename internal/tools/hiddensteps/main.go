// Command hiddensteps lists each if and switch whose header has a statement that its condition does
// not read. A reader takes such a statement for the set-up of the condition, and misses a step:
//
//	if w.End(measurement); model.On() {
//
// The command reads the paths of Go files from standard input, and exits with status 1 if it lists
// anything. With -fix, it moves the statements to lines of their own, and lists only the declarations
// whose names would then conflict with others.
package main

import (
	"bufio"
	"flag"
	"fmt"
	"log"
	"os"
)

func main() {
	log.SetFlags(0)
	fixing := flag.Bool("fix", false, "move the statements to lines of their own")
	flag.Parse()
	failed := false
	for paths := bufio.NewScanner(os.Stdin); paths.Scan(); {
		lines, err := check(paths.Text(), *fixing)
		if err != nil {
			log.Fatalf("hiddensteps: %v", err)
		}
		for _, line := range lines {
			fmt.Printf("%s:%d: the condition does not read this statement; give it a line of its own\n", paths.Text(), line)
			failed = true
		}
	}
	if failed {
		os.Exit(1)
	}
}

// check returns the lines of a file that hide a statement, after fixing those that it can if asked to.
func check(path string, fixing bool) (lines []int, err error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	f, err := parse(path, text)
	if err != nil {
		return nil, err
	}
	if fixing && len(f.steps) > 0 {
		if f, err = f.fixed(); err != nil {
			return nil, err
		}
		if err := os.WriteFile(path, f.text, 0o644); err != nil {
			return nil, err
		}
	}
	for _, s := range f.steps {
		lines = append(lines, f.positions.Line(s.hidden.Pos()))
	}
	return lines, nil
}
