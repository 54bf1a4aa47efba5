// Package place pins the processes of a benchmark to CPU cores, identically for both sides of every
// comparison, and reads their CPU time.
package place

import (
	"fmt"
	"runtime"
	"strconv"
	"strings"
)

// Place divides the cores: the last half for servers, the rest for the generator and the
// backend. With a single core they all share it, and rates mean little.
type Place struct {
	Rest, Server []int
	Pinned       bool // false where processes cannot be bound to cores
}

// split divides the cores that this process may use.
func split(cpus []int) Place {
	if len(cpus) < 2 {
		return Place{}
	}
	half := len(cpus) / 2
	return Place{Rest: cpus[:len(cpus)-half], Server: cpus[len(cpus)-half:], Pinned: true}
}

func (p Place) String() string {
	if !p.Pinned {
		return fmt.Sprintf("no process is bound to a core; %d cores", runtime.NumCPU())
	}
	return fmt.Sprintf("servers on core %s, load generator and backend on core %s", list(p.Server), list(p.Rest))
}

// list formats core numbers as 0,1,2.
func list(cpus []int) string {
	text := make([]string, len(cpus))
	for i, c := range cpus {
		text[i] = strconv.Itoa(c)
	}
	return strings.Join(text, ",")
}

// parse parses a comma-separated list of core numbers.
func parse(text string) ([]int, error) {
	var cpus []int
	for _, t := range strings.Split(text, ",") {
		c, err := strconv.Atoi(t)
		if err != nil || c < 0 {
			return nil, fmt.Errorf("core %q: want a number", t)
		}
		cpus = append(cpus, c)
	}
	return cpus, nil
}

// Command returns the command line that starts a program on cpus, by way of [Pin].
func (p Place) Command(self string, cpus []int, path string, args ...string) []string {
	if !p.Pinned {
		return append([]string{path}, args...)
	}
	return append([]string{self, "pin", list(cpus), path}, args...)
}
