//go:build slow

package nodes

import (
	"fmt"
	"slices"
)

// outcomes has every state of the limits that the steps so far allow. It usually has one. A step with
// several correct results multiplies them, and nothing that the nodes report ever selects among them.
type outcomes []*limitsModel

// choices replays a list of decisions, and extends it with first options.
type choices struct {
	taken, options []int
}

// choose returns one of n options. [outcomes.step] repeats the step for each of the others.
func (c *choices) choose(n int) int {
	i := len(c.options)
	c.options = append(c.options, n)
	if i == len(c.taken) {
		c.taken = append(c.taken, 0)
	}
	return c.taken[i]
}

func (c *choices) either() bool { return c.choose(2) == 1 }

// next moves to the next list of decisions in lexical order, and reports whether there is one.
func (c *choices) next() bool {
	for i, n := range slices.Backward(c.options) {
		if c.taken[i]+1 < n {
			c.taken, c.options = append(c.taken[:i], c.taken[i]+1), nil
			return true
		}
	}
	return false
}

// step replaces each state with all its results.
func (o *outcomes) step(do func(*limitsModel)) {
	var results outcomes
	seen := map[string]bool{}
	for _, before := range *o {
		for c, more := new(choices), true; more; more = c.next() {
			after := before.clone()
			after.choices = c
			do(after)
			after.choices = nil
			if text := fmt.Sprint(*after); !seen[text] {
				seen[text] = true
				results = append(results, after)
			}
		}
	}
	*o = results
}

// allowed returns the values that a limit may have at a machine, in ascending order.
func (o *outcomes) allowed(kind, machine int) []int {
	var values []int
	for _, l := range *o {
		values = withValue(values, l.enforced(kind, machine)...)
	}
	return values
}

// exists reports whether a machine has a limit in every state.
func (o *outcomes) exists(kind, machine int) bool { return o.allowed(kind, machine)[0] != 0 }

// isPinned reports whether a machine has a pin of a limit in every state.
func (o *outcomes) isPinned(kind, machine int) bool {
	return !slices.ContainsFunc(*o, func(l *limitsModel) bool { return valuesOf(l.pins[kind].inForce(machine))[0] == 0 })
}
