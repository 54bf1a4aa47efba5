package checker

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/sim/report"
	"github.com/subak-io/subak/testbed/evidence"
	"github.com/subak-io/subak/testbed/scenario"
)

// Thresholds for a fault to count as injected.
const (
	maxFaultDelay = 2 * time.Second // how late a fault may start
	// minLoanFlow is the fraction of the limit that must be on loan before the fault, either across
	// the cut or to or from the node that is killed.
	minLoanFlow = 0.02
)

// checkFaultsInjected returns the verdict on whether every planned fault was injected on time and
// had an effect.
func (j *checker) checkFaultsInjected() []report.Claim {
	if len(j.s.Faults) == 0 && j.s.Links == (scenario.Rule{}) {
		return nil
	}
	var wrong []string
	say := func(format string, args ...any) { wrong = append(wrong, fmt.Sprintf(format, args...)) }
	for i := range j.s.Faults {
		f := &j.s.Faults[i]
		b, ok := j.band(f.Name)
		switch {
		case !ok:
			say("%s was never injected", f.Name)
			continue
		case b.From > f.At+maxFaultDelay:
			say("%s began at %s instead of %s", f.Name, duration(b.From), duration(f.At))
		case b.To-b.From < f.For*9/10:
			say("%s lasted %s instead of %s", f.Name, duration(b.To-b.From), duration(f.For))
		}
		if why := j.ineffective(f, b); why != "" {
			say("%s: %s", f.Name, why)
		}
	}
	for _, e := range j.events("", "failed") {
		say("%s", e.Text)
	}
	if j.s.Links.Loss > 0 && j.r.Network["lost"] == 0 {
		say("no packet was lost")
	}
	v := report.Claim{
		Claim: "every fault happened and had an effect", Bound: "as planned",
		Measured: fmt.Sprintf("%d of %d", len(j.s.Faults), len(j.s.Faults)), Kept: len(wrong) == 0,
	}
	if len(j.s.Faults) == 0 {
		v.Measured = count(j.r.Network["lost"]) + " packets lost"
	}
	if !v.Kept {
		v.Measured = "not tested: " + strings.Join(wrong, "; ")
	}
	return one(v)
}

// ineffective returns why an injected fault had no effect, or "" if it had one.
func (j *checker) ineffective(f *scenario.Fault, b evidence.Band) string {
	inside := j.spanOf(b.From, b.To)
	switch f.Kind {
	case scenario.Partition, scenario.Isolate, scenario.Cut, scenario.OneWay:
		if j.r.Network["blocked"] == 0 {
			return "no packet was blocked"
		}
		return j.whyNoLoans(f, b)
	case scenario.Kill, scenario.Pause:
		for _, i := range j.nodes(f.Nodes) {
			if downFor := j.down(i, inside); 2*downFor < inside.len() {
				return fmt.Sprintf("%s answered for %s of it", j.r.Nodes[i], duration(time.Duration(inside.len()-downFor)*j.r.Bin))
			}
		}
		return j.whyNoLoans(f, b)
	case scenario.Slow:
		return j.whyNotSlowed(f, inside)
	case scenario.Restart, scenario.Rotate:
		if len(j.events(f.Name, "start")) == 0 {
			return "nothing was restarted"
		}
	}
	return ""
}

// down counts the bins of w in which node i did not respond.
func (j *checker) down(i int, w span) (n int) {
	for b := w.from; b < w.to; b++ {
		if !j.up(i, b) {
			n++
		}
	}
	return n
}

// whyNoLoans returns a reason if, in the second before the fault, too little capacity was on loan
// between the nodes that the fault separates. Otherwise it returns "". Baseline variants are exempt
// because they have no loans. Budgets with takeover are exempt because every fault affects their
// votes.
func (j *checker) whyNoLoans(f *scenario.Fault, b evidence.Band) string {
	before := j.spanOf(max(0, b.From-time.Second), b.From)
	if j.r.Variant != evidence.Subak || j.s.Budget.Takeover != nil || before.len() == 0 {
		return ""
	}
	for _, side := range j.struck(f) {
		for k := before.from; k < before.to; k++ {
			if flow := j.flow(side, k); flow >= minLoanFlow || flow <= -minLoanFlow {
				return ""
			}
		}
	}
	return fmt.Sprintf("less than %s of the limit was lent across it before", percent(minLoanFlow))
}

// struck returns the sets of nodes that the fault separates from the rest.
func (j *checker) struck(f *scenario.Fault) [][]int {
	switch f.Kind {
	case scenario.Partition, scenario.Isolate:
		return j.sides(f)
	case scenario.Cut, scenario.OneWay:
		return singletons(append(j.nodes(f.From), j.nodes(f.To)...))
	}
	return singletons(j.nodes(f.Nodes))
}

// singletons puts each node in a separate set.
func singletons(nodes []int) (sets [][]int) {
	for _, i := range nodes {
		sets = append(sets, []int{i})
	}
	return sets
}

// sides returns the sets of nodes that stay connected during a cut. In a one-way cut, each
// sender is a side, and all other nodes form one more.
func (j *checker) sides(f *scenario.Fault) [][]int {
	if f.Kind == scenario.Partition {
		var sides [][]int
		for _, g := range f.Groups {
			sides = append(sides, j.nodes(g))
		}
		return sides
	}
	alone := f.Nodes
	if f.Kind == scenario.OneWay {
		alone = f.From
	}
	sides := singletons(j.nodes(alone))
	rest := slices.DeleteFunc(j.nodes(nil), func(i int) bool { return slices.Contains(alone, j.r.Nodes[i]) })
	if len(rest) > 0 {
		sides = append(sides, rest)
	}
	return sides
}

// whyNotSlowed returns a reason if a node exceeded its CPU limit, and otherwise "".
func (j *checker) whyNotSlowed(f *scenario.Fault, w span) string {
	const tolerance = config.Whole / 20 // CPU time is accounted in coarse steps
	for _, i := range j.nodes(f.Nodes) {
		if used := j.coreUse(i, w); used > fraction(f.CPU+tolerance) {
			return fmt.Sprintf("%s used %s of a core, was left %s", j.r.Nodes[i], percent(used), part(f.CPU))
		}
	}
	return ""
}

// coreUse returns the fraction of one core that node i used during w.
func (j *checker) coreUse(i int, w span) float64 {
	if w.len() < 2 {
		return 0
	}
	cpu := j.r.Series[i].CPU
	used := at(cpu, w.to-1) - at(cpu, w.from)
	return float64(used) / float64(time.Duration(w.len()-1)*j.r.Bin)
}
