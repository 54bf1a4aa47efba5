// Package checker decides whether a recorded testbed run met the expectations of its scenario.
//
// Its API may change at any time.
//
// Package scenario defines the expectations, and package run records the evidence. checker.go maps
// each kind of expectation to the function that checks it. expected.go derives expected values, and
// injected.go verifies that the faults took effect.
//
// # Model
//
// [Check] uses only the scenario and the evidence. Expected values, such as the nodes' bases and
// the time a restart may take, follow from the scenario's weights, limit, term and delays. The
// bound on arrivals per time window was checked at the origin in exact integers; see
// [bound.Report].
//
// An expectation that was met because nothing happened proves nothing. So the first verdict is
// whether every fault was injected, and an expectation whose precondition did not hold fails as
// "not tested".
//
// # Units
//
// Times count from the start of the load. A time read from a series is accurate to one bin
// (sampling interval) of the run. Rates are requests/s.
//
// The package is pure and safe for concurrent use.
package checker

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/sim/report"
	"github.com/subak-io/subak/testbed/evidence"
	"github.com/subak-io/subak/testbed/scenario"
)

// Check returns the verdicts for a run: first whether the faults were injected, then one or more
// for each expectation of the run's variant, in the scenario's order.
func Check(s *scenario.Scenario, r *evidence.Run) []report.Claim {
	sized := s.Sized(r.Machine.Size)
	j := checker{s: sized.For(r.Variant), r: r}
	if v := j.unusable(); v != nil {
		return v
	}
	all := j.checkFaultsInjected()
	for _, c := range j.s.Expectations {
		if rule := rules[c.Kind]; rule != nil {
			all = append(all, rule(&j, &c)...)
		} else {
			all = append(all, report.Claim{Claim: string(c.Kind), Measured: "unknown kind of expectation", Bound: "a known kind"})
		}
	}
	return all
}

// checker holds a run and its scenario, and provides the queries that the [rules] use.
type checker struct {
	s scenario.Scenario // resolved for the run's variant
	r *evidence.Run
}

// unusable returns a single failing verdict if the evidence is incomplete, otherwise nil.
func (j *checker) unusable() []report.Claim {
	what := ""
	switch n := len(j.r.Nodes); {
	case j.r.Bin <= 0 || n == 0:
		what = "no nodes or no bins"
	case len(j.r.Weights) != n || len(j.r.Series) != n:
		what = fmt.Sprintf("%d nodes, %d weights, %d series", n, len(j.r.Weights), len(j.r.Series))
	case len(j.r.Load.Streams) != n*len(j.r.Classes):
		what = fmt.Sprintf("%d streams of %d nodes and %d classes", len(j.r.Load.Streams), n, len(j.r.Classes))
	default:
		return nil
	}
	return []report.Claim{{Claim: "the run's record is complete", Measured: what, Bound: "all of it"}}
}

// rule checks one expectation and returns its verdicts.
type rule func(*checker, *scenario.Expectation) []report.Claim

// rules maps every kind of expectation to its check.
var rules = map[scenario.ExpectationKind]rule{
	scenario.BoundKept:      boundKept,
	scenario.BoundBroken:    boundBroken,
	scenario.Served:         single(served),
	scenario.PagesWhole:     single(pagesWhole),
	scenario.Simulated:      single(simulated),
	scenario.Idle:           single(idle),
	scenario.Silence:        single(silence),
	scenario.Errors:         single(failures),
	scenario.Used:           used,
	scenario.OwnBase:        single(ownBase),
	scenario.Unseen:         single(unseen),
	scenario.Reconverged:    single(healed),
	scenario.Live:           single(healed),
	scenario.Digest:         single(healed),
	scenario.Reaction:       reaction,
	scenario.Steady:         single(steady),
	scenario.Changes:        single(changes),
	scenario.Latency:        single(latency),
	scenario.Ready:          single(ready),
	scenario.InForce:        single(inForce),
	scenario.LeaveSeen:      single(leaveSeen),
	scenario.Exit:           single(exit),
	scenario.Reuse:          reuse,
	scenario.TakenOver:      takenOver,
	scenario.BaseBack:       single(baseBack),
	scenario.OneShort:       single(oneShort),
	scenario.Refused:        refused,
	scenario.Doctored:       single(doctored),
	scenario.CounterAtLeast: single(counter),
	scenario.Memory:         single(memory),
	scenario.CPU:            single(cpu),
	scenario.Faster:         single(faster),
	scenario.CapacityKept:   single(capacityKept),
	scenario.Ejected:        single(ejected),
	scenario.KeysAtHand:     single(keysAtHand),
	scenario.KeysKept:       keysKept,
	scenario.Gossip:         single(gossipSent),
}

func single(f func(*checker, *scenario.Expectation) report.Claim) rule {
	return func(j *checker, c *scenario.Expectation) []report.Claim { return one(f(j, c)) }
}

func one(v report.Claim) []report.Claim { return []report.Claim{v} }

// statement is the text of an expectation and of its bound, as the report shows them.
type statement struct{ expectation, bound string }

// verdict returns the result for the expectation: whether it was met, and the measured value.
func (s statement) verdict(kept bool, format string, args ...any) report.Claim {
	return report.Claim{Claim: s.expectation, Measured: fmt.Sprintf(format, args...), Bound: s.bound, Kept: kept}
}

// untested returns the failing verdict for an expectation whose precondition did not hold.
func (s statement) untested(format string, args ...any) report.Claim {
	return s.verdict(false, "not tested: "+format, args...)
}

// span is the range [from, to) of bins, the sampling intervals of a run.
type span struct{ from, to int }

func (s span) len() int { return max(0, s.to-s.from) }

func (j *checker) bins() int { return j.bin(j.r.Length + j.r.Bin - 1) }

// bin returns the index of the bin that contains a time. The index may lie outside the run.
func (j *checker) bin(at time.Duration) int { return int(at / j.r.Bin) }

// since returns the time from at to the start of bin b, or 0 if b began earlier.
func (j *checker) since(at time.Duration, b int) time.Duration {
	return max(0, time.Duration(b)*j.r.Bin-at)
}

// spanOf returns the bins that lie entirely between two times.
func (j *checker) spanOf(from, to time.Duration) span {
	return span{min(j.bin(from+j.r.Bin-1), j.bins()), min(j.bin(to), j.bins())}
}

// phase returns the bins of the named phase, or of the entire run if name is "".
func (j *checker) phase(name string) span {
	for _, p := range j.r.Phases {
		if p.Name == name {
			return j.spanOf(p.From, p.To)
		}
	}
	if name == "" {
		return span{0, j.bins()}
	}
	return span{}
}

// during returns " during PHASE", or "" for the entire run.
func during(phase string) string {
	if phase == "" {
		return ""
	}
	return " during " + phase
}

func (j *checker) band(fault string) (evidence.Band, bool) {
	i := slices.IndexFunc(j.r.Bands, func(b evidence.Band) bool { return b.Label == fault })
	if i < 0 {
		return evidence.Band{}, false
	}
	return j.r.Bands[i], true
}

// events returns a fault's events of the given kinds in time order. An empty fault matches all.
func (j *checker) events(fault string, kinds ...string) (all []evidence.Event) {
	for _, e := range j.r.Events {
		word, _, _ := strings.Cut(e.Text, " ")
		if slices.Contains(kinds, e.Kind) && (word == fault || fault == "") {
			all = append(all, e)
		}
	}
	slices.SortStableFunc(all, func(a, b evidence.Event) int { return int(a.At - b.At) })
	return all
}

// nodes returns the indexes of the named nodes, or of all nodes if names is empty.
func (j *checker) nodes(names []string) (all []int) {
	for i, n := range j.r.Nodes {
		if len(names) == 0 || slices.Contains(names, n) {
			all = append(all, i)
		}
	}
	return all
}

// classes returns the index of the named class, or of all classes if name is empty.
func (j *checker) classes(name string) (all []int) {
	for k, n := range j.r.Classes {
		if name == "" || n == name {
			all = append(all, k)
		}
	}
	return all
}

// up reports whether node i responded to status polls in bin b.
func (j *checker) up(i, b int) bool { return at(j.r.Series[i].Up, b) == 1 }

func (j *checker) countUp(b int) int {
	return len(slices.DeleteFunc(j.nodes(nil), func(i int) bool { return !j.up(i, b) }))
}

// at returns s[b], or 0 if b is out of range.
func at[T any](s []T, b int) (zero T) {
	if b < 0 || b >= len(s) {
		return zero
	}
	return s[b]
}

// total sums a [class][bin] series over the given classes and span.
func total(s [][]uint32, classes []int, w span) (sum float64) {
	for _, k := range classes {
		if k >= len(s) {
			continue
		}
		for b := w.from; b < w.to; b++ {
			sum += float64(at(s[k], b))
		}
	}
	return sum
}

// second returns the number of bins in a second.
func (j *checker) second() int { return max(1, j.bin(time.Second)) }

// highest returns the node with the largest positive value, and that value. The first node wins a
// tie.
func highest(nodes []int, of func(i int) float64) (worst int, most float64) {
	for _, i := range nodes {
		if v := of(i); v > most {
			worst, most = i, v
		}
	}
	return worst, most
}

func (j *checker) seconds(w span) float64 { return (time.Duration(w.len()) * j.r.Bin).Seconds() }
