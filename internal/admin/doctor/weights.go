package doctor

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/model/api"
)

// Weights do not matter while the nodes lend to each other, so wrong ones show only in a partition. These
// checks say beforehand what a node that is cut off would serve.

// adviseWeights says what equal weights mean. That is no warning, because the traffic may be even.
func (x *examination) adviseWeights() {
	nodes := x.cfg.Nodes
	if len(nodes) < 2 || len(x.cfg.Budgets) == 0 || slices.ContainsFunc(nodes, func(n config.Node) bool { return n.Weight != nodes[0].Weight }) {
		return
	}
	x.ok("weights", "all are equal, so a node that is cut off serves at most 1/%d of each limit; if your traffic is uneven, give the nodes weights in proportion to it", len(nodes))
}

// lossWorthAWarning is the part of its present traffic that a node must stand to lose. The demand of
// evenly loaded nodes differs by less.
const lossWorthAWarning = 0.25

// exposure is what one node serves of a budget, and what it could serve without its peers.
type exposure struct {
	budget       *api.Budget
	node         string
	served, base float64
}

func (e exposure) loss() float64 {
	if e.served <= e.base {
		return 0
	}
	return 1 - e.base/e.served
}

// checkWeights warns of the node whose present traffic depends most on borrowed capacity.
func (x *examination) checkWeights(s *api.Status) {
	var worst exposure
	for i := range s.Budgets {
		for _, e := range exposures(&s.Budgets[i], s.Members) {
			if e.loss() > worst.loss() {
				worst = e
			}
		}
	}
	if worst.loss() < lossWorthAWarning {
		return
	}
	b := worst.budget
	x.warn("weights", "if this traffic is usual, apply weights in proportion to it: "+weightsByDemand(b),
		"%s serves %s of budget %s, and its weight gives it %s: if it is cut off, it refuses %.0f%% of what it serves now",
		worst.node, api.RateWords(worst.served, b.ShownUnit()), b.Name, api.RateWords(worst.base, b.ShownUnit()), 100*worst.loss())
}

// exposures returns nothing for a tenant's limit, which has no weights of its own, and nothing while a
// node is absent, because its traffic is unknown.
func exposures(b *api.Budget, members []api.Member) (all []exposure) {
	if strings.Contains(b.Name, "/") || slices.ContainsFunc(b.Cells, func(c api.Location) bool { return !c.Live }) {
		return nil
	}
	weights, sum := map[string]float64{}, 0.0
	for _, m := range members {
		if m.Listed {
			weights[m.Name] = float64(m.Weight)
			sum += float64(m.Weight)
		}
	}
	for _, c := range b.Cells {
		all = append(all, exposure{b, c.Node, min(total(c.Demand), c.Share), b.Limit * weights[c.Node] / max(sum, 1)})
	}
	return all
}

// weightsByDemand lists each node with its percentage of the budget's demand.
func weightsByDemand(b *api.Budget) string {
	var demand float64
	for _, c := range b.Cells {
		demand += total(c.Demand)
	}
	var words []string
	for _, c := range b.Cells {
		words = append(words, fmt.Sprintf("%s %.0f", c.Node, max(1, math.Round(100*total(c.Demand)/demand))))
	}
	return strings.Join(api.Abbreviate(words, 30), ", ")
}

func total(rates []float64) (sum float64) {
	for _, r := range rates {
		sum += r
	}
	return sum
}
