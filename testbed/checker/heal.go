package checker

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/sim/report"
	"github.com/subak-io/subak/testbed/evidence"
	"github.com/subak-io/subak/testbed/scenario"
)

// stableFor is how long a condition must hold before the cluster counts as healed.
const stableFor = 500 * time.Millisecond

// minConverged is the default fraction of the usable capacity that must be in use after healing.
const minConverged = 0.99

// healed checks how soon after the end of a fault the expectation's recovery condition holds.
func healed(j *checker, c *scenario.Expectation) report.Claim {
	expectation, holds := j.condition(c)
	stmt := statement{expectation, "within " + duration(c.Within)}
	b, ok := j.band(c.Fault)
	if !ok {
		return stmt.untested("%s was not injected", c.Fault)
	}
	start, end := j.bin(b.To), j.bins()
	f, _ := j.s.FaultNamed(c.Fault)
	// If all nodes still count each other as live at the end of a cut, they have no liveness to regain,
	// and a pass would prove nothing. Liveness is part of every recovery condition except Digest.
	cutsLinks := f.Kind == scenario.Partition || f.Kind == scenario.Isolate
	if cutsLinks && c.Kind != scenario.Digest && j.allLive(start-1) {
		return stmt.untested("the nodes saw each other all the time")
	}
	if !j.allUp(&f, b) {
		return stmt.verdict(false, "not all nodes were up again")
	}
	need := 1
	if c.Kind != scenario.Digest {
		need = max(1, int(stableFor/j.r.Bin))
	}
	for k, run := start, 0; k < end; k++ {
		run++
		if !holds(k) {
			run = 0
		}
		if run == need {
			took := j.since(b.To, k-need+1)
			return stmt.verdict(took <= c.Within, "%s", duration(took))
		}
	}
	return stmt.verdict(false, "not within %s", duration(j.r.Length-b.To))
}

// condition returns the text of a recovery expectation, and a predicate that evaluates it for bin
// k.
func (j *checker) condition(c *scenario.Expectation) (expectation string, holds func(k int) bool) {
	switch c.Kind {
	case scenario.Digest:
		return "after " + c.Fault + " all views agree", j.agreed
	case scenario.Live:
		return "after " + c.Fault + " every node sees all its peers", j.allLive
	}
	least := cmp.Or(fraction(c.Least), minConverged)
	expectation = fmt.Sprintf("after %s every node sees all its peers and %s of the usable capacity is in use", c.Fault, percent(least))
	return expectation, func(k int) bool { return j.allLive(k) && j.useful(k) >= least }
}

// allUp reports whether the nodes that the fault took down came back.
func (j *checker) allUp(f *scenario.Fault, b evidence.Band) bool {
	removed := f.Kind == scenario.Leave || f.Kind == scenario.Forget
	killedUntilEnd := f.Kind == scenario.Kill && b.To >= j.r.Length
	if removed || killedUntilEnd { // the nodes are not meant to come back
		return true
	}
	after := span{j.bin(b.To), j.bins()}
	return !slices.ContainsFunc(j.nodes(f.Nodes), func(i int) bool { return j.down(i, after) == after.len() })
}

// allLive reports whether, in bin k, every running node counts all running nodes as live.
func (j *checker) allLive(k int) bool {
	n := j.countUp(k)
	for i := range j.r.Nodes {
		if j.up(i, k) && at(j.r.Series[i].Live, k) != n {
			return false
		}
	}
	return n > 0
}

// agreed reports whether all running nodes report the same digest of the cluster state in bin k.
func (j *checker) agreed(k int) bool {
	first := ""
	for i := range j.r.Nodes {
		if !j.up(i, k) {
			continue
		}
		d := at(j.r.Series[i].Digest, k)
		if d == "" || first != "" && d != first {
			return false
		}
		first = d
	}
	return first != ""
}

// useful returns the fraction of the usable capacity that is in use in bin k. A node's usable
// capacity is its ideal allocation, capped at its demand, so capacity allocated beyond demand
// (headroom and insurance) does not count.
func (j *checker) useful(k int) float64 {
	n := len(j.r.Nodes)
	alloc, err := allocator.New(j.spec(j.limit(k)))
	if err != nil {
		return 0
	}
	demand, target := make([]allocator.Rate, n*len(j.r.Classes)), make([]allocator.Rate, n*len(j.r.Classes))
	ceilings := make([]allocator.Rate, n)
	for i := range n {
		if !j.up(i, k) {
			continue
		}
		ceilings[i] = alloc.NodeBase(i)
		for c, d := range j.r.Series[i].Demand {
			demand[c*n+i] = micro(at(d, k))
		}
	}
	if alloc.SetCeilings(ceilings) != nil || alloc.Allocate(target, demand) != nil {
		return 0
	}
	var used, could allocator.Rate
	for i := range n {
		var want, asked allocator.Rate
		for c := range j.r.Classes {
			want, asked = want+target[c*n+i], asked+demand[c*n+i]
		}
		want = min(want, asked)
		used, could = used+min(want, micro(at(j.r.Series[i].Share, k))), could+want
	}
	if could == 0 {
		return 1
	}
	return float64(used) / float64(could)
}

func micro(perSecond float64) allocator.Rate {
	return allocator.Rate(max(0, perSecond) * float64(allocator.Unit))
}
