package tree

import (
	"iter"
	"slices"
	"strings"
)

// Rule is a configured descriptor that has a limit. The rule counts each caller separately, and
// distinguishes callers by the values of its open entries. An entry is open if it has no configured
// value, or has a wildcard without share_threshold. A rule without such an entry has only one
// caller; its last entry is then treated as open, so that the caller has a name.
//
// Rules are comparable. The zero value means no rule.
type Rule struct{ leaf *node }

// Rule returns the rule that has matched, or the zero value.
func (m Match) Rule() Rule { return Rule{m.leaf} }

// Entries returns the entries that the match was made from.
func (m Match) Entries() []Entry { return m.entries }

// Rules yields the rules of all domains.
func (t *Tree) Rules() iter.Seq[Rule] {
	return func(yield func(Rule) bool) {
		for _, domain := range t.Domains() {
			if !t.domains[domain].walk(func(n *node) bool { return n.limit == nil || yield(Rule{n}) }) {
				return
			}
		}
	}
}

// Path is the rule's name, as in domain.key_value.key.
func (r Rule) Path() string { return r.leaf.path() }

// Limit returns the rule's limit.
func (r Rule) Limit() *Limit { return r.leaf.limit }

// Step is one entry of the descriptor that a rule matches.
type Step struct {
	Entry // the configured key and value
	Open  bool
	// Fixed is set if all callers of the rule are counted under the configured value.
	Fixed bool
	// InMetrics is set if the configuration includes the entry's values in metric names.
	InMetrics bool
}

// Steps returns the rule's domain, and its entries from the first to the last.
func (r Rule) Steps() (domain string, steps []Step) {
	n := r.leaf
	for ; n.parent != nil; n = n.parent {
		e := Entry{n.id[:n.keyLen], strings.TrimPrefix(n.id[n.keyLen:], "_")}
		open := e.Value == "" || strings.Contains(n.id, "*") && !n.shareThreshold
		steps = append(steps, Step{e, open, !open, n.valueToMetric || r.leaf.detailedMetric})
	}
	if !slices.ContainsFunc(steps, func(s Step) bool { return s.Open }) {
		steps[0].Open = true
	}
	slices.Reverse(steps)
	return n.id, steps
}
