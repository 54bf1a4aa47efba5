//go:build slow

package nodes

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/subak-io/subak/chaos/nodes/history"
)

// A routine has five nodes at first, a to e, and the spare machine f.
const (
	routineMachines             = 6
	firstNodes      history.Set = 31
	spareMachine    history.Set = 32
)

// script is a sequence of an operator's steps. Its text form is
//
//	322211 0%: stop a; commit-limit 20; reload bcde; crash e & limit 30 b
//
// which begins with the machines' weights or "auto", and the budgets' takeover. A number may follow
// for [script.bulk], and one of [sourceLetters] for [script.founders]. The laws are checked at each semicolon,
// while a step after "&" follows before the nodes can react. A commit without a value removes its limit.
type script struct {
	weights  string // one digit for each machine, or "auto"
	takeover string
	bulk     int    // the number of further budgets in the operators' file
	founders source // what the first nodes run at first
	steps    []operation
}

// operation is one step of a script. [driver.perform] defines the verbs.
type operation struct {
	verb      string
	value     int
	source    source
	nodes     history.Set
	unchecked bool // the next step follows at once
}

func parseScript(text string) (s script) {
	header, steps, _ := strings.Cut(text, ":")
	s.weights, header, _ = strings.Cut(header, " ")
	rest := parseOperation(header)
	s.takeover, s.bulk, s.founders = rest.verb, rest.value, rest.source
	for together := range strings.SplitSeq(steps, ";") {
		parts := strings.Split(together, "&")
		for i, part := range parts {
			op := parseOperation(part)
			op.unchecked = i < len(parts)-1
			s.steps = append(s.steps, op)
		}
	}
	return s
}

func parseOperation(text string) operation {
	words := strings.Fields(text)
	op := operation{verb: words[0]}
	for _, word := range words[1:] {
		if value, err := strconv.Atoi(word); err == nil {
			op.value = value
		} else if i := strings.Index(sourceLetters, word); i >= 0 {
			op.source = source(i)
		} else {
			op.nodes = machinesNamed(word)
		}
	}
	return op
}

func (op operation) String() string {
	text := op.verb
	if op.value != 0 {
		text += fmt.Sprint(" ", op.value)
	}
	if op.source != operatorsFile {
		text += fmt.Sprint(" ", op.source)
	}
	return strings.TrimSpace(text + " " + letters(op.nodes))
}

func (s script) auto() bool { return s.weights == "auto" }

func (s script) weight(nodes history.Set) (sum int) {
	if s.auto() {
		return nodes.Len()
	}
	for machine := range nodes.Each {
		sum += int(s.weights[machine] - '0')
	}
	return sum
}

func letters(nodes history.Set) string { return strings.ReplaceAll(nodes.String(), ",", "") }

// machinesNamed returns the machines whose letters are in the text.
func machinesNamed(text string) (nodes history.Set) {
	for machine := range routineMachines {
		if strings.Contains(text, history.Name(machine)) {
			nodes |= history.One(machine)
		}
	}
	return nodes
}

// firstOf returns the first machine of a set that is not empty.
func firstOf(nodes history.Set) int {
	for machine := range nodes.Each {
		return machine
	}
	panic("no machine")
}
