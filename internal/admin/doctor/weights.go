package doctor

import (
	"fmt"
	"maps"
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

const (
	// lossWorthAWarning is the part of its present traffic that a node must stand to lose. The demand of
	// evenly loaded nodes differs by less.
	lossWorthAWarning = 0.25
	// A class counts as flooded if it has more than this part of its demand refused.
	refusedInAFlood = 0.05
)

// exposure is what one node serves of a budget, apart from floods.
type exposure struct {
	budget *api.Budget
	node   string
	served float64
}

// weights has the weight of each listed node.
type weights map[string]float64

// base returns what the node could serve without its peers.
func (w weights) base(e exposure) float64 {
	return e.budget.Limit * w[e.node] / max(total(slices.Collect(maps.Values(w))), 1)
}

// worst returns the exposure that loses the largest part of its traffic if its node is cut off, and that part.
func (w weights) worst(all []exposure) (worst exposure, loss float64) {
	for _, e := range all {
		if own := 1 - w.base(e)/e.served; own > loss {
			worst, loss = e, own
		}
	}
	return worst, loss
}

func (w weights) String() string {
	var words []string
	for _, node := range slices.Sorted(maps.Keys(w)) {
		words = append(words, fmt.Sprintf("%s %.0f", node, w[node]))
	}
	return strings.Join(words, ", ")
}

// Weights returns the findings about the weights of a running cluster.
func Weights(s *api.Status) []Check {
	var x examination
	x.checkWeights(s)
	return x.checks
}

// checkWeights warns of the node whose present traffic depends most on borrowed capacity. All budgets share one set of
// weights, so it stays silent if the weights that help one budget would harm another.
func (x *examination) checkWeights(s *api.Status) {
	present := weights{}
	for _, m := range s.Members {
		if m.Listed {
			present[m.Name] = float64(m.Weight)
		}
	}
	var all []exposure
	for i := range s.Budgets {
		all = append(all, exposures(&s.Budgets[i])...)
	}
	worst, loss := present.worst(all)
	if loss < lossWorthAWarning {
		return
	}
	proposed := present.byTraffic(all)
	if _, remaining := proposed.worst(all); remaining >= lossWorthAWarning {
		return
	}
	b := worst.budget
	x.warn("weights", "if this traffic is usual, apply weights in proportion to it: "+proposed.String(),
		"%s serves %s of budget %s, and its weight gives it %s: if it is cut off, it refuses %.0f%% of what it serves now",
		worst.node, api.RateWords(worst.served, b.ShownUnit()), b.Name, api.RateWords(present.base(worst), b.ShownUnit()), 100*loss)
}

// exposures returns nothing for a tenant's limit, which has no weights of its own, and nothing while a
// node is absent, because its traffic is unknown.
//
// It leaves out flooded classes. A flood takes whatever the others leave, wherever it happens to arrive, so weights in
// proportion to it would leave the other nodes almost nothing.
func exposures(b *api.Budget) (all []exposure) {
	if strings.Contains(b.Name, "/") || slices.ContainsFunc(b.Cells, func(c api.Location) bool { return !c.Live }) {
		return nil
	}
	demand, refused := map[int]float64{}, map[int]float64{}
	for _, c := range b.Cells {
		for class, rate := range c.Demand {
			demand[class] += rate
		}
		for class, rate := range c.Refused {
			refused[class] += rate
		}
	}
	for _, c := range b.Cells {
		var usual float64
		for class, rate := range c.Demand {
			if refused[class] <= refusedInAFlood*demand[class] {
				usual += rate
			}
		}
		if served := min(usual, c.Share); served > 0 {
			all = append(all, exposure{b, c.Node, served})
		}
	}
	return all
}

// byTraffic returns new weights for the same nodes, in proportion to the largest part of any budget that each serves.
func (w weights) byTraffic(all []exposure) weights {
	parts := map[string]float64{}
	for _, e := range all {
		parts[e.node] = max(parts[e.node], e.served/e.budget.Limit)
	}
	// An idle node needs a weight of 1, which must remain a small part of the sum.
	scale := float64(max(100, 10*len(w))) / total(slices.Collect(maps.Values(parts)))
	proposed := weights{}
	for node := range w {
		proposed[node] = max(1, math.Round(scale*parts[node]))
	}
	return proposed
}

func total(rates []float64) (sum float64) {
	for _, r := range rates {
		sum += r
	}
	return sum
}
