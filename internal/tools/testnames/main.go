// Command testnames finds the suites of Go tests. It reads the paths of test files from standard
// input. Without arguments, it prints the name of each suite. With arguments, it prints a regular
// expression of the tests that have any of these properties, followed by their packages:
//
//	SUITE        the test's file has that build tag; "a-b" stands for the tags a and b
//	pkg.Func     the test calls that function, directly or through its package's test files
package main

import (
	"bufio"
	"fmt"
	"log"
	"os"
	"strings"
)

func main() {
	log.SetFlags(0)
	all := index{}
	for in := bufio.NewScanner(os.Stdin); in.Scan(); {
		if err := all.read(in.Text(), nil); err != nil {
			log.Fatal(err)
		}
	}
	if len(os.Args) == 1 {
		fmt.Println(strings.Join(all.suites(), "\n"))
		return
	}
	tests, dirs := all.find(os.Args[1:])
	if len(tests) == 0 {
		log.Fatalf("no test was found for %s", strings.Join(os.Args[1:], " or "))
	}
	fmt.Printf("^(%s)$ %s\n", strings.Join(tests, "|"), strings.Join(dirs, " "))
}
