//go:build slow

package nodes

import (
	"fmt"
	"strings"

	"github.com/subak-io/subak/chaos/nodes/history"
)

// The limits that a routine changes.
const (
	budgetLimit = iota // of the budget api, per second
	keyQuota           // of the key limit per-key, per month
	limitKinds
)

func limitName(kind int) string { return [limitKinds]string{"api", "per-key"}[kind] }

func limitAmount(kind, value int) string {
	return fmt.Sprint(value, [limitKinds]string{"/s", "/month"}[kind])
}

// revision is one version of the configuration file.
type revision struct {
	number  int
	limits  [limitKinds]int
	setIn   [limitKinds]int // the number of the revision that last changed each limit
	nodes   history.Set     // also the seeds
	backend int             // a setting of the listener, which is not cluster-wide
}

// repository is the history of the configuration file, oldest first.
type repository []revision

func firstRevision() revision {
	return revision{number: 1, limits: [limitKinds]int{50, 1000}, setIn: [limitKinds]int{1, 1}, nodes: firstNodes}
}

func (g *repository) head() revision { return (*g)[len(*g)-1] }

// commit adds the revision that op describes, and reports whether op describes one.
func (g *repository) commit(op operation) bool {
	last := g.head()
	next := last
	switch op.verb {
	case "commit-limit":
		next.limits[budgetLimit] = op.value
	case "commit-quota":
		next.limits[keyQuota] = op.value
	case "commit-listener":
		next.backend++
	case "commit-add":
		next.nodes |= op.nodes
	case "commit-remove":
		next.nodes &^= op.nodes
	case "commit-revert":
		next = (*g)[max(0, len(*g)-2)]
	default:
		return false
	}
	next.number, next.setIn = last.number+1, last.setIn
	for kind := range limitKinds {
		if next.limits[kind] != last.limits[kind] {
			next.setIn[kind] = next.number
		}
	}
	*g = append(*g, next)
	return true
}

// shared returns the cluster-wide sections, as subak init writes them.
func (r revision) shared(s script) string {
	var nodes []string
	for machine := range r.nodes.Each {
		nodes = append(nodes, fmt.Sprintf("{name: %s, weight: %d}", history.Name(machine), s.weight(history.One(machine))))
	}
	roster := "[" + strings.Join(nodes, ", ") + "]"
	if s.auto() {
		roster = "auto\nmembership: {founder: a, remove_after: 6s}"
	}
	takeover := ", takeover: " + s.takeover
	if s.takeover == "none" {
		takeover = ""
	}
	return fmt.Sprintf(`nodes: %s
budgets: [{name: api, limit: %d/s%s}]
key_limits: [{name: per-key, per: {header: X-Api-Key}, limit: %d/month}]
`, roster, r.limits[budgetLimit], takeover, r.limits[keyQuota])
}

// file returns a node's whole file. The long tick and the short term make a run cheaper.
func (r revision) file(s script, bootstrap bool) string {
	var seeds []string
	for machine := range r.nodes.Each {
		seeds = append(seeds, fmt.Sprintf("%q", gossipAddress(machine)))
	}
	state := "existing"
	if bootstrap {
		state = "new"
	}
	return r.shared(s) + fmt.Sprintf(`cluster: {name: routine, state: %s}
gossip: {seeds: [%s], tick: 500ms, term: 2s}
listeners: [{name: web, listen: "$LISTENER", budget: api, backends: [{url: "http://10.0.1.1:%d"}]}]
`, state, strings.Join(seeds, ", "), 9000+r.backend)
}
