// Package judge decides which claims of a scenario a run has kept.
//
// # Model
//
// [Judge] uses only the scenario and the evidence. Expected values, such as bases and the time
// a restart may take, follow from the scenario's weights, limit, term and delays. The window
// bound was checked at the origin in exact integers; see [bound.Report].
//
// A claim that was kept because nothing happened proves nothing. So the first
// verdict is whether every fault did happen, and a claim whose premise was not
// met fails as "not tested".
//
// # Units
//
// Times count from the start of the load. A time read from a series is accurate to one bin of
// the run. Rates are requests/s.
//
// The package is pure and safe for concurrent use.
package judge

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/sim/report"
	"github.com/subak-io/subak/testbed/evidence"
	"github.com/subak-io/subak/testbed/scenario"
)

// Judge returns the verdicts on every claim about the run's variant: first that
// the faults happened, then the claims in the scenario's order.
func Judge(s *scenario.Scenario, r *evidence.Run) []report.Claim {
	sized := s.Sized(r.Machine.Size)
	j := judge{s: sized.For(r.Variant), r: r}
	if v := j.unusable(); v != nil {
		return v
	}
	all := j.happened()
	for i := range j.s.Claims {
		all = append(all, j.claim(&j.s.Claims[i])...)
	}
	return all
}

type judge struct {
	s scenario.Scenario // resolved for the run's variant
	r *evidence.Run
}

// unusable returns a single failing verdict if the evidence is incomplete, otherwise nil.
func (j *judge) unusable() []report.Claim {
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
	return []report.Claim{{Claim: "the run left its evidence", Measured: what, Bound: "all of it"}}
}

func (j *judge) claim(c *scenario.Claim) []report.Claim {
	switch c.Kind {
	case scenario.BoundKept:
		return j.boundKept()
	case scenario.BoundBroken:
		return j.boundBroken(c)
	case scenario.Served:
		return one(j.served(c))
	case scenario.Simulated:
		return one(j.simulated(c))
	case scenario.Idle:
		return one(j.idle(c))
	case scenario.Silence:
		return one(j.silence(c))
	case scenario.Errors:
		return one(j.errors(c))
	case scenario.Used:
		return j.used(c)
	case scenario.OwnBase:
		return one(j.ownBase(c))
	case scenario.Unseen:
		return one(j.unseen(c))
	case scenario.Reconverged, scenario.Live, scenario.Digest:
		return one(j.healed(c))
	case scenario.Reaction:
		return j.reaction(c)
	case scenario.Steady:
		return one(j.steady(c))
	case scenario.Changes:
		return one(j.changes(c))
	case scenario.Latency:
		return one(j.latency(c))
	case scenario.Ready:
		return one(j.ready(c))
	case scenario.InForce:
		return one(j.inForce(c))
	case scenario.LeaveSeen:
		return one(j.leaveSeen(c))
	case scenario.Exit:
		return one(j.exit(c))
	case scenario.Reuse:
		return j.reuse(c)
	case scenario.TakenOver:
		return j.takenOver(c)
	case scenario.BaseBack:
		return one(j.baseBack(c))
	case scenario.OneShort:
		return one(j.oneShort(c))
	case scenario.Refused:
		return j.refused(c)
	case scenario.Doctored:
		return one(j.doctored(c))
	case scenario.CounterAtMost, scenario.CounterAtLeast:
		return one(j.counter(c))
	case scenario.Memory:
		return one(j.memory(c))
	case scenario.CPU:
		return one(j.cpu(c))
	case scenario.Faster:
		return one(j.faster(c))
	case scenario.CapacityKept:
		return one(j.capacityKept(c))
	case scenario.Ejected:
		return one(j.ejected(c))
	case scenario.Gossip:
		return one(j.gossip(c))
	}
	return one(report.Claim{Claim: string(c.Kind), Measured: "this kind of claim is not known", Bound: "a kind that is"})
}

func one(v report.Claim) []report.Claim { return []report.Claim{v} }

// untested is the verdict on a claim whose premise was not met.
func untested(claim, bound, format string, args ...any) report.Claim {
	return report.Claim{Claim: claim, Measured: "not tested: " + fmt.Sprintf(format, args...), Bound: bound}
}

// span is the range of bins [from, to).
type span struct{ from, to int }

func (s span) len() int { return max(0, s.to-s.from) }

func (j *judge) bins() int { return j.bin(j.r.Length + j.r.Bin - 1) }

// bin is the bin of an instant; it may lie outside the run.
func (j *judge) bin(at time.Duration) int { return int(at / j.r.Bin) }

// since returns the time from at to the start of bin b, or 0 if b began earlier.
func (j *judge) since(at time.Duration, b int) time.Duration {
	return max(0, time.Duration(b)*j.r.Bin-at)
}

// spanOf is the whole bins between two instants.
func (j *judge) spanOf(from, to time.Duration) span {
	return span{min(j.bin(from+j.r.Bin-1), j.bins()), min(j.bin(to), j.bins())}
}

// phase is a phase's span; the whole run for "".
func (j *judge) phase(name string) span {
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

// during returns " during PHASE", or "" for the whole run.
func during(phase string) string {
	if phase == "" {
		return ""
	}
	return " during " + phase
}

func (j *judge) band(fault string) (evidence.Band, bool) {
	i := slices.IndexFunc(j.r.Bands, func(b evidence.Band) bool { return b.Label == fault })
	if i < 0 {
		return evidence.Band{}, false
	}
	return j.r.Bands[i], true
}

// events returns a fault's events of the given kinds in time order. An empty fault matches all.
func (j *judge) events(fault string, kinds ...string) (all []evidence.Event) {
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
func (j *judge) nodes(names []string) (all []int) {
	for i, n := range j.r.Nodes {
		if len(names) == 0 || slices.Contains(names, n) {
			all = append(all, i)
		}
	}
	return all
}

// classes returns the index of the named class, or of all classes if name is empty.
func (j *judge) classes(name string) (all []int) {
	for k, n := range j.r.Classes {
		if name == "" || n == name {
			all = append(all, k)
		}
	}
	return all
}

// up reports whether a node answered in a bin.
func (j *judge) up(i, b int) bool { return at(j.r.Series[i].Up, b) == 1 }

func (j *judge) countUp(b int) (n int) {
	for i := range j.r.Nodes {
		if j.up(i, b) {
			n++
		}
	}
	return n
}

// at returns s[b], or 0 if b is out of range.
func at[T uint8 | uint32 | int | int64 | uint64 | float64](s []T, b int) (zero T) {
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

func (j *judge) seconds(w span) float64 { return (time.Duration(w.len()) * j.r.Bin).Seconds() }
