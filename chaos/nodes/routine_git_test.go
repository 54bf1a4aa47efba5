//go:build slow

package nodes

import (
	"fmt"
	"slices"
	"strings"

	"github.com/subak-io/subak/chaos/nodes/history"
)

// source is where limits come from. It is also what a machine runs: the subak binary, or one of two programs.
type source int

const (
	operatorsFile source = iota
	programP
	programQ
	sources
)

// sourceLetters name the sources in a script.
const sourceLetters = "FPQ"

func (s source) String() string { return sourceLetters[s : s+1] }

// The limits that a routine changes.
const (
	budgetLimit = iota // the budget api, which every source declares, and whose requests are counted
	keyQuota
	bulkBudgets // [script.bulk] budgets, which always have the same value
	poolOfP
	loginOfP
	poolOfQ
	loginOfQ
	limitKinds
)

// limitVerbs name the limits in a script.
func limitVerbs() []string {
	return []string{"limit", "quota", "bulk", "p-pool", "p-login", "q-pool", "q-login"}
}

func isKeyLimit(kind int) bool { return kind == keyQuota || kind == loginOfP || kind == loginOfQ }

func limitName(kind int) string {
	return append([]string{"api", "per-key"}, limitVerbs()[bulkBudgets:]...)[kind]
}

func bulkName(i int) string { return fmt.Sprintf("bulk-%03d", i) }

func limitAmount(kind, value int) string {
	if isKeyLimit(kind) {
		return fmt.Sprint(value, "/month")
	}
	return fmt.Sprint(value, "/s")
}

// limitValues has a value for each limit, or 0 for one that is absent.
type limitValues [limitKinds]int

// revision is one version of the operators' file and of both programs.
type revision struct {
	number  int
	limits  [sources]limitValues
	nodes   history.Set // also the seeds
	backend int         // a setting of the listener, which is not cluster-wide
}

// repository is the history of the configuration, oldest first.
type repository []revision

func firstRevision(s script) revision {
	return revision{number: 1, nodes: firstNodes, limits: [sources]limitValues{
		operatorsFile: {budgetLimit: 50, keyQuota: 1000, bulkBudgets: 60 * min(s.bulk, 1)},
		programP:      {budgetLimit: 50, poolOfP: 40, loginOfP: 500},
		programQ:      {budgetLimit: 70, poolOfQ: 40, loginOfQ: 500},
	}}
}

func (g *repository) head() revision { return (*g)[len(*g)-1] }

// commit adds the revision that op describes, and reports whether op describes one.
func (g *repository) commit(op operation) bool {
	edit, ok := strings.CutPrefix(op.verb, "commit-")
	if !ok {
		return false
	}
	next := g.head()
	switch edit {
	case "listener":
		next.backend++
	case "add":
		next.nodes |= op.nodes
	case "remove":
		next.nodes &^= op.nodes
	case "revert":
		next = (*g)[max(0, len(*g)-2)]
	case "rollback":
		next.limits[op.source] = g.previousLimits(op.source)
	default:
		next.limits[op.source][slices.Index(limitVerbs(), edit)] = op.value
	}
	next.number = len(*g) + 1
	*g = append(*g, next)
	return true
}

// previousLimits returns the limits that a source had before its last edit.
func (g *repository) previousLimits(of source) limitValues {
	for _, r := range slices.Backward(*g) {
		if r.limits[of] != g.head().limits[of] {
			return r.limits[of]
		}
	}
	return g.head().limits[of]
}

// release is one source's part of a revision, as a machine has it.
type release struct {
	source source
	number int
	limits limitValues
	nodes  history.Set
}

func (r revision) of(s source) release { return release{s, r.number, r.limits[s], r.nodes} }

// shared returns the cluster-wide sections, as an operator writes them.
func (r release) shared(s script) string {
	var nodes, budgets, keyLimits []string
	for machine := range r.nodes.Each {
		nodes = append(nodes, fmt.Sprintf("{name: %s, weight: %d}", history.Name(machine), s.weight(history.One(machine))))
	}
	roster := "[" + strings.Join(nodes, ", ") + "]"
	if s.auto() {
		roster = "auto\nmembership: {founder: a, remove_after: 6s}"
	}
	takeover := ", takeover: " + s.takeover
	if s.takeover == "0%" { // the default
		takeover = ""
	}
	for kind, value := range r.limits {
		amount := limitAmount(kind, value)
		switch {
		case value == 0:
		case isKeyLimit(kind):
			keyLimits = append(keyLimits, fmt.Sprintf("{name: %s, per: {header: X-Api-Key}, limit: %s}", limitName(kind), amount))
		case kind == bulkBudgets:
			for i := range s.bulk {
				budgets = append(budgets, fmt.Sprintf("{name: %s, limit: %s%s}", bulkName(i), amount, takeover))
			}
		default:
			budgets = append(budgets, fmt.Sprintf("{name: %s, limit: %s%s}", limitName(kind), amount, takeover))
		}
	}
	return fmt.Sprintf("nodes: %s\nbudgets: [%s]\nkey_limits: [%s]\n", roster, strings.Join(budgets, ", "), strings.Join(keyLimits, ", "))
}

// file returns a node's whole file. The long tick and the short term make a run cheaper.
func (r revision) file(s script, of source, bootstrap bool) string {
	var seeds []string
	for machine := range r.nodes.Each {
		seeds = append(seeds, fmt.Sprintf("%q", gossipAddress(machine)))
	}
	state := "existing"
	if bootstrap {
		state = "new"
	}
	tick := "500ms"
	if s.takeover == "100%" {
		tick = "400ms" // a loan that rests on votes lapses between renewals unless the term is at least five ticks
	}
	return r.of(of).shared(s) + fmt.Sprintf(`cluster: {name: routine, state: %s}
gossip: {seeds: [%s], tick: %s, term: 2s}
listeners: [{name: web, listen: "$LISTENER", budget: api, backends: [{url: "http://10.0.1.1:%d"}]}]
`, state, strings.Join(seeds, ", "), tick, 9000+r.backend)
}
