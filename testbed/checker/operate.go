package checker

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/sim/report"
	"github.com/subak-io/subak/testbed/scenario"
)

// gap is the time between two events of a node.
type gap struct {
	node  int
	took  time.Duration
	never bool // the second event never happened
}

// longerThan ranks a gap that never ended above any that did.
func (g gap) longerThan(o gap) bool {
	if g.never != o.never {
		return g.never
	}
	return g.took > o.took
}

// gaps pairs each event of one kind with the next of another at the same node.
func (j *checker) gaps(fault, from, to string) (all []gap) {
	for _, a := range j.events(fault, from) {
		g := gap{node: a.Node, never: true}
		for _, b := range j.events("", to) {
			if b.Node == a.Node && b.At >= a.At {
				g.took, g.never = b.At-a.At, false
				break
			}
		}
		all = append(all, g)
	}
	return all
}

// slowest checks that the longest of the gaps does not exceed within.
func (j *checker) slowest(expectation string, all []gap, within time.Duration, nothing string) report.Claim {
	stmt := statement{expectation, "within " + duration(within)}
	if len(all) == 0 {
		return stmt.untested("%s", nothing)
	}
	worst := all[0]
	for _, g := range all {
		if g.longerThan(worst) {
			worst = g
		}
	}
	where := j.r.Nodes[max(0, worst.node)]
	switch {
	case worst.never:
		return stmt.verdict(false, "never at %s", where)
	case len(all) > 1:
		return stmt.verdict(worst.took <= within, "%s at %s, the last of %d", duration(worst.took), where, len(all))
	}
	return stmt.verdict(worst.took <= within, "%s", duration(worst.took))
}

// ready checks how soon restarted nodes are ready.
func ready(j *checker, c *scenario.Expectation) report.Claim {
	within := cmp.Or(c.Within, j.restartTime())
	return j.slowest("nodes started by "+c.Fault+" are ready", j.gaps(c.Fault, "start", "ready"), within, "nothing was started")
}

// exit checks how soon a process exits after SIGTERM.
func exit(j *checker, c *scenario.Expectation) report.Claim {
	return j.slowest("a node stopped by "+c.Fault+" has ended", j.gaps(c.Fault, "stop", "exit"), c.Within, "nothing was stopped")
}

// inForce checks how soon a configuration change takes effect at every node.
func inForce(j *checker, c *scenario.Expectation) report.Claim {
	var all []gap
	for _, a := range j.events(c.Fault, "apply") {
		g := gap{node: a.Node, never: true}
		for _, b := range j.events(c.Fault, "in-force") {
			if b.At >= a.At {
				g.took, g.never = b.At-a.At, false
			}
		}
		all = append(all, g)
	}
	return j.slowest("the configuration of "+c.Fault+" is active at every node", all, c.Within, "nothing was applied")
}

// leaveSeen checks how soon peers stop counting a node as live after it receives SIGTERM.
func leaveSeen(j *checker, c *scenario.Expectation) report.Claim {
	var all []gap
	for _, e := range j.events(c.Fault, "stop") {
		g := gap{node: e.Node, never: true}
		if j.uncounted(e.Node, j.bin(e.At)-1) {
			return statement{"peers see that a node leaves", "within " + duration(c.Within)}.untested("%s was not counted before", j.r.Nodes[e.Node])
		}
		for k := j.bin(e.At) + 1; k < j.bins(); k++ {
			if j.uncounted(e.Node, k) {
				g.took, g.never = j.since(e.At, k), false
				break
			}
		}
		all = append(all, g)
	}
	return j.slowest("peers see that a node stopped by "+c.Fault+" leaves", all, c.Within, "nothing was stopped")
}

// uncounted reports whether no other node counts node n as live in bin k. Node n may still be
// running, if it has announced its leave or its gossip rows are stale.
func (j *checker) uncounted(n, k int) bool {
	others := j.countUp(k)
	if j.up(n, k) {
		others--
	}
	for i := range j.r.Nodes {
		if i != n && j.up(i, k) && at(j.r.Series[i].Live, k) > others {
			return false
		}
	}
	return others > 0
}

// reuseSlack is the tolerance for shares while demand fluctuates, as a fraction of the limit.
const reuseSlack = 0.01

// reuse checks when the surviving nodes use the capacity that a killed node had borrowed: not
// before its leases have expired everywhere, but soon after.
func reuse(j *checker, c *scenario.Expectation) []report.Claim {
	const not, after = "a killed node's borrowed capacity is not reused before its lease expires", "that capacity is reused soon after the lease expires"
	b, ok := j.band(c.Fault)
	// The lease runs from the last gossip message that the lender received from the killed node,
	// which was sent up to one gossip tick before the kill.
	first := j.spanOf(b.From, b.From+j.lease()-j.r.Tick)
	within := j.lease() + guard + 2*j.propagationTime() + 2*j.r.Bin
	if !ok || b.To < b.From+within {
		return one(statement{expectation: not}.untested("%s was back before its lease was over", c.Fault))
	}
	k := first.from - 1
	dead := map[int]bool{}
	held, base := 0.0, 0.0
	for _, i := range b.Nodes {
		dead[i] = true
		base += j.base(i, k)
		least := at(j.r.Series[i].Share, k)
		for m := k - int(time.Second/j.r.Bin); m <= k; m++ {
			least = min(least, at(j.r.Series[i].Share, m))
		}
		held += least
	}
	limit := j.limit(k)
	// Capacity that the killed node released after its last sample is visible only in the shares of
	// the other nodes.
	for m := first.from; m <= j.bin(b.From+j.propagationTime()); m++ {
		held = min(held, limit-j.others(dead, m))
	}
	if held-base < minLoanFlow*limit {
		return one(statement{expectation: not}.untested("%s had borrowed less than %s of the limit", j.list(b.Nodes), percent(minLoanFlow)))
	}
	most := j.peakShares(dead, first)
	allowed := limit - held
	early := report.Claim{
		Claim: not, Measured: "others at most " + rate(most), Kept: most <= allowed+reuseSlack*limit,
		Bound: fmt.Sprintf("at most %s for %s", rate(allowed+reuseSlack*limit), duration(j.lease()-j.r.Tick)),
	}
	full := (limit - base) * minConverged
	late := report.Claim{Claim: after, Bound: fmt.Sprintf("others at %s within %s", rate(full), duration(within)), Measured: "never"}
	for m := first.from; m < j.bin(b.To); m++ {
		if j.others(dead, m) >= full {
			took := j.since(b.From, m)
			late.Measured, late.Kept = "after "+duration(took), took <= within
			break
		}
	}
	return []report.Claim{early, late}
}

// shareAveragingWindow is the period over which a sum of shares is averaged. Nodes are polled at
// different times, so capacity that is moving between them may be counted twice or not at all.
const shareAveragingWindow = time.Second

// peakShares returns the peak of [checker.others] in w, averaged over [shareAveragingWindow].
func (j *checker) peakShares(but map[int]bool, w span) (most float64) {
	n := max(1, int(shareAveragingWindow/j.r.Bin))
	for b := w.from; b+n <= w.to; b++ {
		sum := 0.0
		for k := b; k < b+n; k++ {
			sum += j.others(but, k)
		}
		most = max(most, sum/float64(n))
	}
	return most
}

// others sums the shares in bin k, except those of the excluded nodes.
func (j *checker) others(but map[int]bool, k int) (sum float64) {
	for i := range j.r.Nodes {
		if !but[i] {
			sum += at(j.r.Series[i].Share, k)
		}
	}
	return sum
}

// refused checks that all invalid input was refused and that the nodes end on the same
// configuration version.
func refused(j *checker, c *scenario.Expectation) []report.Claim {
	stmt := statement{"everything that " + c.Fault + " sent was refused", "all of it"}
	f, _ := j.s.FaultNamed(c.Fault)
	no, yes := j.events(c.Fault, "refused"), j.events(c.Fault, "accepted")
	if len(no)+len(yes) < len(f.Poison) {
		return one(stmt.untested("%d of %d were sent", len(no)+len(yes), len(f.Poison)))
	}
	v := stmt.verdict(len(yes) == 0, "%d of %d", len(no), len(no)+len(yes))
	for _, e := range yes {
		v.Measured += ", not " + strings.TrimSpace(strings.TrimPrefix(e.Text, c.Fault))
	}
	epochs := map[uint64]bool{}
	last := j.bins() - 1
	for i := range j.r.Nodes {
		if j.up(i, last) {
			epochs[at(j.r.Series[i].Epoch, last)] = true
		}
	}
	return []report.Claim{v, {
		Claim: "one configuration is active at the end", Bound: "1",
		Measured: fmt.Sprint(len(epochs)), Kept: len(epochs) == 1,
	}}
}

// doctored checks that subak doctor reported no problem.
func doctored(j *checker, c *scenario.Expectation) report.Claim {
	stmt := statement{"subak doctor finds no problem", "ok at every queried node"}
	said := j.events(c.Fault, "doctor")
	if len(said) == 0 {
		return stmt.untested("no node was queried")
	}
	complaints, sick := "", 0
	for _, e := range said {
		if words := strings.TrimSpace(strings.TrimPrefix(e.Text, c.Fault)); words != "ok" {
			complaints, sick = complaints+"; "+j.r.Nodes[max(0, e.Node)]+": "+words, sick+1
		}
	}
	return stmt.verdict(sick == 0, "ok at %d of %d%s", len(said)-sick, len(said), complaints)
}
