package checker

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/sim/report"
	"github.com/subak-io/subak/testbed/evidence"
	"github.com/subak-io/subak/testbed/scenario"
)

// Default thresholds for each side of a partition. A side must serve the fraction minUsed of its
// demand or of its nodes' bases (guaranteed capacity), whichever is smaller. Its shares must add up
// to the fraction minBase of those bases.
const (
	minUsed = 0.95
	minBase = 0.99
	// minFullDemand is the demand that at least one side of a partition must have for the check to
	// be meaningful, as a fraction of that side's guaranteed capacity.
	minFullDemand = 0.98
)

// cut returns the time band of the expectation's fault, and the sets of nodes that the fault
// separates.
func (j *checker) cut(c *scenario.Expectation) (b evidence.Band, sides [][]int, ok bool) {
	f, found := j.s.FaultNamed(c.Fault)
	b, injected := j.band(c.Fault)
	return b, j.sides(&f), found && injected
}

// side holds the measurements of one side of a partition while it was separated.
type side struct {
	nodes       []int
	base, share float64 // requests/s
	// could is the rate that the side could have served: the smaller of its demand and its nodes'
	// bases, averaged over all seconds. reached is the fraction of that rate that it did serve.
	could, reached float64
}

// used checks the rate that each side of a partition served, and the shares that it enforced. With
// more than two sides, it reports only the worst.
func used(j *checker, c *scenario.Expectation) []report.Claim {
	least := cmp.Or(fraction(c.Least), minUsed)
	stmt := statement{expectation: "each side of " + c.Fault + " uses its available capacity"}
	stmt.bound = fmt.Sprintf("at least %s of the lesser of demand and bases; bases enforced to %s", percent(least), percent(minBase))
	b, sides, ok := j.cut(c)
	w := j.spanOf(j.independentAt(b.From), b.To)
	if !ok || w.len() < int(time.Second/j.r.Bin) {
		return one(stmt.untested("the partition ended before the loans across it expired"))
	}
	var all []side
	full := false
	for _, nodes := range sides {
		s := j.side(nodes, w)
		full = full || s.could >= minFullDemand*s.base
		all = append(all, s)
	}
	if !full {
		return one(stmt.untested("no side's demand exceeded its bases"))
	}
	if len(all) > 2 {
		slices.SortStableFunc(all, func(a, b side) int { return int(1e6*a.reached) - int(1e6*b.reached) })
		all = all[:1]
	}
	var out []report.Claim
	for _, s := range all {
		out = append(out, report.Claim{
			Claim: fmt.Sprintf("cut off, %s can use the capacity on that side", j.list(s.nodes)), Bound: stmt.bound,
			Measured: fmt.Sprintf("%s of %s; bases enforced to %s", percent(s.reached), rate(s.could), percent(s.share/s.base)),
			Kept:     s.reached >= least && s.share >= minBase*s.base,
		})
	}
	return out
}

// side measures a set of nodes over a span.
func (j *checker) side(nodes []int, w span) side {
	s := side{nodes: nodes}
	all, second := j.classes(""), j.second()
	served, n := 0.0, 0.0
	for b := w.from; b+second <= w.to; b += second {
		base, demand := 0.0, 0.0
		for _, i := range nodes {
			for k := b; k < b+second; k++ {
				if j.up(i, k) {
					base += j.base(i, k) / float64(second)
					s.share += at(j.r.Series[i].Share, k) / float64(second)
				}
			}
			demand += total(j.r.Series[i].Offered, all, span{b, b + second})
			served += total(j.r.Series[i].Admitted, all, span{b, b + second})
		}
		s.base, s.could = s.base+base, s.could+min(base, demand)
		n++
	}
	if s.could > 0 {
		s.reached = served / s.could
	}
	s.base = s.base / n
	s.share = s.share / n
	s.could = s.could / n
	return s
}

// ownBase checks that isolated nodes enforce no more than their own base once their loans have
// expired.
func ownBase(j *checker, c *scenario.Expectation) report.Claim {
	const rounding = 1.001
	nodes := j.nodes(c.Nodes)
	stmt := statement{expectation: "cut off, " + j.list(nodes) + " stays within its own base"}
	stmt.bound = fmt.Sprintf("at most %s of it, %s after the cut", percent(1), duration(j.lease()+j.r.Bin))
	b, _, ok := j.cut(c)
	w := j.spanOf(b.From+j.lease()+j.r.Bin, b.To)
	if !ok || w.len() == 0 {
		return stmt.untested("the partition ended before the loans across it expired")
	}
	before := j.bin(b.From) - 1
	if j.flow(nodes, before) <= 0 {
		return stmt.untested("%s had borrowed nothing", j.list(nodes))
	}
	most := 0.0
	for _, i := range nodes {
		for k := w.from; k < w.to; k++ {
			if base := j.base(i, k); j.up(i, k) && base > 0 {
				most = max(most, at(j.r.Series[i].Share, k)/base)
			}
		}
	}
	return stmt.verdict(most <= rounding, "%s", percent(most))
}

// unseen checks how soon partitioned nodes stop counting one another as live.
func unseen(j *checker, c *scenario.Expectation) report.Claim {
	// A peer counts as live for one term (lease duration) after its last message. The default bound
	// adds time for propagation and sampling.
	within := cmp.Or(c.Within, j.r.Term+j.propagationTime()+3*j.r.Bin)
	stmt := statement{"nodes that " + c.Fault + " separates detect the partition", "within " + duration(within)}
	b, sides, ok := j.cut(c)
	if !ok {
		return stmt.untested("%s was not injected", c.Fault)
	}
	apart := func(k int) bool {
		for _, nodes := range sides {
			for _, i := range nodes {
				if j.up(i, k) && at(j.r.Series[i].Live, k) > len(nodes) {
					return false
				}
			}
		}
		return true
	}
	if apart(j.bin(b.From) - 1) {
		return stmt.untested("they did not see each other before")
	}
	w := j.spanOf(b.From, b.To)
	last := w.to
	for last > w.from && apart(last-1) {
		last--
	}
	if last == w.to {
		return stmt.verdict(false, "never while it lasted")
	}
	took := j.since(b.From, last)
	return stmt.verdict(took <= within, "%s", duration(took))
}
