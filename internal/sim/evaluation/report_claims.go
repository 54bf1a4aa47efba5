package evaluation

import (
	"fmt"
	"maps"
	"math"
	"slices"
)

// Claim is an expected result of the evaluation, with the measured figure and whether the
// expectation held.
type Claim struct {
	Statement string `json:"claim"`
	Figure    string `json:"figure"`
	Kept      bool   `json:"kept"`
	// Note explains an expected result that does not hold, or a figure that differs from the
	// published one.
	Note string `json:"note,omitempty"`
}

// Broken returns the number of expected results that did not hold.
func (r *Report) Broken() (n int) {
	for _, c := range r.Claims {
		if !c.Kept {
			n++
		}
	}
	return n
}

// reference returns, by scenario, the percentage of the first class's demand that an earlier
// prototype served with the paper's rule at lag 1. The prototype used different random numbers.
func reference() map[string]float64 {
	return map[string]float64{"S1": 89.8, "S2": 86.1, "S3": 80.9, "S4": 93.2, "S5": 66.8, "S6": 77.2, "S7": 85.0, "S8": 68.4}
}

// The highest percentages of the first class's demand that an earlier prototype served in mode
// pool-first (see reference).
const (
	referencePooled    = 85.8 // without preemption
	referencePreempted = 94.3 // with preemption, which lowered the legitimate demand served by seven percentage points
)

// claimChecker checks expected results and adds them to the report's Claims. A figure that was not
// measured is NaN, and a claim about it is omitted.
type claimChecker struct{ *Report }

func (j claimChecker) claim(text string, kept bool, format string, figures ...any) {
	if !slices.ContainsFunc(figures, func(x any) bool { f, _ := x.(float64); return math.IsNaN(f) }) {
		j.Claims = append(j.Claims, Claim{Statement: text, Figure: fmt.Sprintf(format, figures...), Kept: kept})
	}
}

// high returns the percentage of the first class's demand that a method served in a scenario, at
// lag 1.
func (j claimChecker) high(name, method string) float64 { return j.figure(name, method, 1, high) }

// CheckClaims checks every expected result for which the report has figures, and adds the outcome
// to r.Claims. shifted, which may be nil, is the result of scenario S7 (a daily demand cycle)
// started at noon instead of midnight. The start time matters, because a run of 600 cycles covers
// two and a half simulated days.
func (r *Report) CheckClaims(shifted *Line) {
	j, unplaced := claimChecker{r}, 0.0
	for _, c := range r.Cases {
		unplaced = max(unplaced, r.figure(c.Name, "paper", 0, func(l *Line) float64 { return l.Unplaced.Max }))
	}
	j.claim("never over-committed, by any method", r.maxExcess() == 0, "at most %g/s over", r.maxExcess())
	j.claim("paper, lag 0: nothing idle while demand reaches the budget", unplaced == 0, "%.2f %%", unplaced)
	j.paper(shifted)
	j.borrowing()
	j.product()
	if len(r.Protocol) > 0 {
		j.protocol()
	}
}

// paper compares the results of the paper's rule with the published figures, and with the linear
// programs.
func (j claimChecker) paper(shifted *Line) {
	least := math.Inf(1)
	most := 0.0
	better := 0.0
	apart := 0.0
	where := ""
	note := ""
	for _, name := range slices.Sorted(maps.Keys(reference())) {
		got, want := j.high(name, "paper"), reference()[name]
		least, most = min(least, got), max(most, got)
		if centre := j.high(name, "lp2"); got > centre {
			better++
		} else if math.IsNaN(got + centre) {
			better = math.NaN()
		}
		d := math.Abs(got - want)
		if name == "S7" && d > 1 && shifted != nil {
			note = fmt.Sprintf("S7: %.1f, reference %.1f. 600 cycles are two and a half days. A start at noon repeats the other half day and gives %.1f", got, want, high(shifted))
			d = math.Abs(high(shifted) - want)
		}
		if d > apart {
			apart, where = d, fmt.Sprintf(", at %s (%.1f, reference %.1f)", name, got, want)
		}
	}
	if !math.IsNaN(least) {
		j.claim("paper, lag 1: serves 66 to 93 % of the first class over the scenarios", least >= 65.5 && most <= 93.5, "%.1f to %.1f %%", least, most)
		j.claim("paper, lag 1: within a point of the reference in every scenario, or explained", apart <= 1, "at most %.1f points apart%s", apart, where)
		j.Claims[len(j.Claims)-1].Note = note
	}
	paper, lp := j.mean("paper", 1, high), j.mean("lp1", 1, high)
	j.claim("paper, lag 1: like a single-class LP optimum, within a point", math.Abs(paper-lp) <= 1, "%.1f against %.1f %%", paper, lp)
	j.claim("the two-class LP's centre serves less of the first class in most scenarios", better > 4, "in %g of 8", better)
}

// borrowing checks the first class's gain from borrowing, in percentage points.
func (j claimChecker) borrowing() {
	gain := func(name string) float64 { return j.high(name, "paper") - j.high(name, "no-borrowing") }
	j.claim("borrowing is worth about 1.5 points under bursts (S6)", gain("S6") >= 1 && gain("S6") <= 2.5, "%+.1f points", gain("S6"))
	worst := 0.0
	for _, name := range []string{"S1", "S2", "S3", "S4", "S8"} {
		if g := gain(name); math.Abs(g) > math.Abs(worst) || math.IsNaN(g) {
			worst = g
		}
	}
	j.claim("borrowing adds nothing where the demand is stationary (S1 to S4, S8)", math.Abs(worst) < 0.25, "%+.1f points at most", worst)
}

// product checks the gains of Subak's extensions over the paper's rule.
func (j claimChecker) product() {
	paper := j.mean("paper", 1, high)
	standard := j.mean("class-first", 1, high)
	pool := j.mean("pool-first", 1, high)
	j.claim("class-first, the default, is the paper's rule when there are two classes", standard == paper, "%.1f against %.1f %%", standard, paper)

	best := j.mean("revocable", 1, high)
	kept := j.mean("revocable", 1, legit)
	plain := j.mean("paper", 1, legit)
	j.claim("reservations kept, lag 1: insurance and revocable lending serve the first class better than the paper's rule, legitimate part no worse",
		best > paper && kept > plain-0.5, "%.1f against %.1f %%, legitimate %.1f against %.1f %%", best, paper, kept, plain)

	second := func(l *Line) float64 { return l.Classes[len(l.Classes)-1].Mean }
	j.claim("pool-first serves the first class better than the paper's rule, from the reservation of the second", pool > paper,
		"%.1f against %.1f %%, second class %.1f against %.1f %%", pool, paper, j.mean("pool-first", 1, second), j.mean("paper", 1, second))

	best = j.mean("pool-revocable", 1, high)
	kept = j.mean("pool-revocable", 1, legit)
	plain = j.mean("pool-first", 1, legit)
	j.claim(fmt.Sprintf("pool-first, only each location's base kept, lag 1: over %.1f %% of the first class, legitimate part no worse", referencePooled),
		best > referencePooled && kept > plain-0.5, "%.1f %% (bound %.1f), legitimate %.1f against %.1f %%", best, j.mean("pool-first", 0, high), kept, plain)

	best = j.mean("pool-protect50", 1, high)
	kept = j.mean("pool-protect50", 1, legit)
	plain = j.mean("pool-first", 1, legit)
	j.claim(fmt.Sprintf("pool-first with preemption, lag 1: over %.1f %%, costing the legitimate part at most seven points", referencePreempted),
		best > referencePreempted && plain-kept <= 7, "%.1f %%, legitimate %.1f down to %.1f %%", best, plain, kept)
}

func (j claimChecker) protocol() {
	var high, ideal float64
	var peak int64
	violation := ""
	for _, row := range j.Protocol {
		high += row.High.Mean / float64(len(j.Protocol))
		ideal += row.Ideal.Mean / float64(len(j.Protocol))
		peak = max(peak, row.PeakPPM)
		if row.Violation != "" {
			violation = row.Case + ": " + row.Violation
		}
	}
	j.claim("through the protocol: within two points of the lag-1 ideal of the same rule", math.Abs(high-ideal) <= 2, "%.1f against %.1f %%", high, ideal)
	j.claim("through the protocol: never over-committed, at any event", violation == "" && peak <= 1_000_000, "at most %.4f %% of the budget", float64(peak)/10_000)
	j.Claims[len(j.Claims)-1].Note = violation
}
