//go:build linux

package run

import (
	"slices"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/sim/load"
	"github.com/subak-io/subak/internal/sim/origin"
	"github.com/subak-io/subak/testbed/evidence"
	"github.com/subak-io/subak/testbed/scenario"
)

// Bounds on the spread, which is the tolerance for transit time when arrivals are checked against
// the limit. The spread is the p99.9 of the transit time, clamped between minSpread and maxSpread.
// The cap excludes the few requests that a paused node delayed, which would otherwise loosen the
// check for all windows. If more than 1 % of the requests exceed maxSpread, the machine is slow,
// and the cap is spreadSlow instead.
const (
	minSpread  = time.Millisecond
	maxSpread  = 250 * time.Millisecond
	spreadSlow = time.Second
)

func spreadOf(transit load.Latency) time.Duration {
	most := maxSpread
	if transit.P99 > maxSpread {
		most = spreadSlow
	}
	return min(max(transit.P999, minSpread), most)
}

// outline returns the run's settings without any measurements.
func (r *session) outline() evidence.Run {
	s := &r.spec
	out := evidence.Run{
		Scenario: s.Name, Title: s.Title, Why: s.Why, Variant: r.opt.Variant, Version: r.opt.Binaries.Version,
		Started: r.record.start, Seed: r.seed, Topology: s.Topology, MaxRTT: r.top.MaxRTT(),
		Nodes: r.top.Names(), Weights: r.top.Weights(), Classes: r.classNames(), Machine: r.opt.Machine, Earlier: r.opt.Earlier,
		Burst: scenario.Burst, Tick: s.Cluster.Tick, Term: s.Cluster.Term, Limit: int64(s.Limit()), Bin: scenario.Bin,
	}
	if out.Started.IsZero() {
		out.Started = time.Now()
	}
	out.Reserve = reserves(s.Budget.Classes)
	for _, p := range s.Phases {
		out.Phases = append(out.Phases, evidence.Phase{Name: p.Name, From: out.Length, To: out.Length + p.Length})
		out.Length += p.Length
	}
	return out
}

// collect gathers all measurements once the load is over.
func (r *session) collect() evidence.Run {
	out := r.outline()
	out.Length = min(out.Length, r.record.now().Round(scenario.Bin)) // shorter only if the run was aborted
	r.record.fill(&out)
	out.Load = r.gen.Report()
	out.Series = r.sampler.Series(r.record.start, scenario.Bin, int(out.Length/scenario.Bin), len(out.Classes))
	out.Keys = r.keys.all()
	r.addLoad(&out)
	r.addLegit(&out)
	r.addOrigin(&out)
	r.addBackends(&out)
	wake := r.strain.latency()
	out.Network = r.network(wake)
	out.Busy = busy(&out, wake, r.origin.Report().Transit)
	return out
}

// addLoad copies the load generator's counts into the series of the nodes.
func (r *session) addLoad(out *evidence.Run) {
	bins := int(out.Length / scenario.Bin)
	cut := func(all []uint32) []uint32 { return slices.Clone(all[:min(bins, len(all))]) }
	for i := range out.Series {
		s := &out.Series[i]
		for k := range out.Classes {
			st := &out.Load.Streams[k*r.nodes+i]
			offered := cut(st.Offered)
			for b := range offered {
				offered[b] -= st.Away[b]
			}
			s.Offered = append(s.Offered, offered)
			s.Admitted = append(s.Admitted, cut(st.Admitted))
			s.Refused = append(s.Refused, cut(st.Refused))
			s.Errors = append(s.Errors, cut(st.Failed))
		}
	}
}

// addLegit estimates how many offered and admitted requests in a demand trace's lowest class were
// legitimate rather than part of the flood.
func (r *session) addLegit(out *evidence.Run) {
	if r.spec.Trace == nil {
		return
	}
	trace, err := r.spec.Contention(r.top)
	if err != nil {
		r.record.event("trace", -1, failedKind, "%v", err)
		return
	}
	demand, legit := make([]allocator.Rate, len(out.Classes)*r.nodes), make([]allocator.Rate, r.nodes)
	per := int(r.spec.Trace.Cycle / scenario.Bin)
	for n := range r.spec.Trace.Cycles {
		trace.Cycle(r.spec.Trace.First+n, demand)
		trace.Legit(r.spec.Trace.First+n, legit)
		for i := range out.Series {
			low := len(out.Classes) - 1
			all := demand[low*r.nodes+i]
			if all == 0 {
				continue
			}
			part := float64(legit[i]) / float64(all)
			out.LegitOffered += part * sum(out.Series[i].Offered[low], n*per, (n+1)*per)
			out.LegitAdmitted += part * sum(out.Series[i].Admitted[low], n*per, (n+1)*per)
		}
	}
}

// sum adds up the bins in [from, to).
func sum(bins []uint32, from, to int) (n float64) {
	for _, v := range bins[min(from, len(bins)):min(to, len(bins))] {
		n += float64(v)
	}
	return n
}

// addOrigin records the arrivals at the origin, and checks them against the bound.
func (r *session) addOrigin(out *evidence.Run) {
	seen := r.origin.Report()
	zero := load.MonotonicOf(r.record.start)
	o := &out.Origin
	o.Arrivals = r.origin.Arrivals(zero, scenario.Bin, int(out.Length/scenario.Bin))[:len(out.Classes)]
	o.Spread = spreadOf(seen.Transit)
	expectation := origin.Expectation{
		Limit: out.Limit, Changes: limitChanges(out.Limit, out.Limits, zero), Burst: out.Burst,
		Slots: int64(r.nodes * len(out.Classes)), Spread: o.Spread, TryAll: true,
	}
	j, err := r.origin.Check(expectation)
	if err != nil {
		r.record.event("origin", -1, failedKind, "%v", err)
		r.record.fill(out)
		return
	}
	o.Slower = j.Slower[0] // a testbed run uses only the origin's first phase
	o.Bound = j.Bound
	for i := range o.Bound.Results {
		o.Bound.Results[i].Start -= zero
	}
}

// network returns the emulated network's counters and the machine's wake-up delays.
func (r *session) network(wake load.Latency) map[string]int64 {
	s := r.net.Stats()
	return map[string]int64{
		"received": s.Received, "delivered": s.Delivered, "lost": s.Lost, "blocked": s.Blocked,
		"overflow": s.Overflow, "unroutable": s.Unroutable, "malformed": s.Malformed, "refused": s.Refused,
		"late": s.Late, "late_max_us": s.LateMax.Microseconds(),
		"host_drop": s.HostDrop, "wake_late_p99_us": wake.P99.Microseconds(), "wake_late_max_us": wake.Max.Microseconds(),
	}
}
