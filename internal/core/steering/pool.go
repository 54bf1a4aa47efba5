package steering

import (
	"math"
	"slices"
	"time"

	"gonum.org/v1/gonum/floats"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/allocator/steer"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/route"
	"github.com/subak-io/subak/internal/core/local"
	"github.com/subak-io/subak/internal/core/share"
)

const (
	// A backend with fewer than warmAfter latency samples gets extra requests, so that it is
	// measured. Its extra fraction of the traffic is warmUp divided by the number of usable
	// backends.
	warmAfter, warmUp = 4, 0.1
	// The weights follow a moving average, over weightSmoothing, of the planned traffic split. They
	// are updated only when that average differs from them by more than weightStep. If the split
	// itself jumps by more than weightJump, they adopt it immediately.
	weightSmoothing, weightStep, weightJump = 3 * time.Second, 0.02, 0.2
	driftSmoothing                          = time.Second
)

// pool steers one listener. Its slices are indexed by backend unless they say otherwise.
type pool struct {
	Listener
	node   *local.Node
	budget *share.Budget // nil if the listener's budget is not in force
	layout layout
	shares []float64 // see route.Shares

	measured int64 // time of the last measurement
	meters   []meter
	own      report
	admitted int64 // the budget's count of admitted units at the last measurement; -1 if unknown
	refused  uint64
	refusing timedFlag

	epoch *ledger.Epoch
	peers []peer // indexed like view.Sources
	view  steer.View
	part  float64   // the fraction of each backend that this node and its live peers may use
	load  []float64 // total from all nodes

	solver           steer.Node
	plan             *steer.Plan // nil before the first tick
	average, weights []float64   // nil until all routes are known
	replicas         route.Set   // empty unless requests are sticky
	inForce          []float64   // the weights after levelled has redistributed them among equivalent backends

	// Scratch space.
	samples       []route.Sample
	counts        []enforce.Counts
	votes         []vote
	scratch, ages []float64
	encoded       []byte
}

func newPool(now int64, node *local.Node, l Listener) *pool {
	if l.Sticky || l.Exported {
		// Listeners that route by key (Sticky) or through an external proxy (Exported) use weights
		// that change slowly, so they need steer.Market. steer.Price expects traffic to follow each
		// adjustment within a tick, and would oscillate.
		l.Method = steer.Market
	}
	n := len(l.Backends)
	capacities := make([]float64, n)
	for j, b := range l.Backends {
		capacities[j] = b.Capacity
	}
	p := &pool{
		Listener: l, node: node, layout: newLayout(l), shares: route.Shares(capacities), measured: now, admitted: -1,
		meters: make([]meter, n), own: newReport(n), load: make([]float64, n),
		view:    steer.View{Backends: make([]steer.Backend, n), Other: make([]float64, n)},
		samples: make([]route.Sample, n), scratch: make([]float64, n),
	}
	for j := range p.meters {
		p.meters[j].capacity = p.newTracker(now, j)
	}
	return p
}

func (p *pool) inherit(old *pool) {
	p.own.rate, p.refused = old.own.rate, old.refused
	if p.Table == old.Table {
		p.measured = old.measured
		p.average = old.average
		p.weights = old.weights
	}
	for j, b := range p.Backends {
		if k := slices.IndexFunc(old.Backends, func(o Backend) bool { return o.Name == b.Name }); k >= 0 {
			p.meters[j], p.own.load[j] = old.meters[k], old.own.load[k]
		}
	}
}

func (p *pool) tick(now int64) {
	elapsed := time.Duration(now - p.measured).Seconds()
	p.measured = now
	p.measureTraffic(now, elapsed)
	p.measureBackends(now, elapsed)
	p.describeRoutes(now)
	p.replicas = p.findReplicas(now)
	p.levelLatencies()
	p.readSources(now)
	p.agreeOnBackends()
	p.plan = p.solver.Step(p.view)
	p.moveWeights(elapsed)
	p.install(now)
	p.expectLoads() // publish the loads that the new plan will cause, a tick before they could be measured
}

// measureTraffic updates this node's request rate, and the load that it sends to each backend under
// the last routing plan.
func (p *pool) measureTraffic(now int64, elapsed float64) {
	count := p.Table.Collect(p.samples)
	p.refused += uint64(count)
	if count > 0 {
		p.refusing.raise(now, problemLasts)
	}
	for j := range p.samples {
		count += p.samples[j].Sent
	}
	p.own.rate = smoothRate(p.own.rate, max(float64(count), p.newlyAdmitted(elapsed)), elapsed)
	if p.Sheds && p.budget != nil {
		p.own.limit = perSecond(p.budget.Limiter.Schedule().Share(now, nil))
	}
	if p.plan == nil {
		return
	}
	p.divide(float64(count)/elapsed, p.scratch)
	for j, planned := range p.scratch {
		m := &p.meters[j]
		m.drift += (float64(p.samples[j].Sent)/elapsed - planned - m.drift) * fade(elapsed, driftSmoothing)
	}
	p.expectLoads()
}

// newlyAdmitted returns the number of requests that the budget has admitted since the last tick, if
// an external proxy routes them. Those requests bypass the routing table, so the table does not
// count them. For other listeners it returns 0.
func (p *pool) newlyAdmitted(elapsed float64) float64 {
	if !p.Exported || p.budget == nil {
		return 0
	}
	// A proxy with quotas reports its counts in batches, so estimate from the demand instead.
	if p.budget.Limiter.Schedule().Delegating() && p.node.Pos >= 0 {
		p.admitted = -1
		return elapsed * p.admittedBy(p.node.Pos)
	}
	p.counts = slices.Grow(p.counts[:0], p.budget.Classes())[:p.budget.Classes()]
	p.budget.Limiter.Counts(p.counts)
	before := p.admitted
	p.admitted = 0
	for _, c := range p.counts {
		p.admitted += c.Admitted
		if p.budget.Doc.Shadow {
			p.admitted += c.Refused
		}
	}
	if before < 0 {
		return 0
	}
	return float64(p.admitted - before)
}

func (p *pool) divide(rate float64, into []float64) {
	if p.Exported && p.weights != nil {
		floats.ScaleTo(into, rate, p.weights)
	} else {
		p.plan.Route(rate, into)
	}
}

// expectLoads computes the load that this node sends to each backend from its request rate and
// routing plan. The measured counts of a single tick are too noisy for the solver, so they
// contribute only a smoothed correction, meter.drift.
func (p *pool) expectLoads() {
	p.divide(p.own.rate, p.own.load)
	for j, planned := range p.own.load {
		p.own.load[j] = 0
		if p.meters[j].Usable() {
			p.own.load[j] = clamp(planned+p.meters[j].drift, 0, p.own.rate)
		}
	}
}

// measureBackends updates each backend's measurements from the responses since the last tick. It
// uses the previous tick's capacities and loads, which applied when the requests were sent.
func (p *pool) measureBackends(now int64, elapsed float64) {
	for j, b := range p.view.Backends {
		m, s := &p.meters[j], &p.samples[j]
		m.observe(now, elapsed, s)
		if b.Capacity == 0 {
			m.overloaded = 0
			continue
		}
		m.readReport(now, p.Metric, s, p.load[j]/b.Capacity)
		p.track(now, j, elapsed, s)
		u := p.plan.Load[j] / b.Capacity
		if !m.capacity.Busy(now) && p.part == 1 {
			m.queue.observe(elapsed, s, u)
		}
		m.overloaded += elapsed
		if u < 1 && !(m.reported.active(now) && m.utilization >= 1) {
			m.overloaded = 0
		}
	}
}

// describeRoutes writes the node's latencies and its estimates for each backend into its report.
func (p *pool) describeRoutes(now int64) {
	service := 0.0
	for j := range p.meters {
		service = max(service, p.meters[j].responses.minimum()-p.meters[j].probes.minimum())
	}
	for j, b := range p.Backends {
		m := &p.meters[j]
		p.own.latency[j], p.own.gap[j] = math.Inf(1), math.NaN()
		if m.Usable() {
			p.own.latency[j] = m.latency(now, service) + m.errors.penalty() + b.Penalty.Seconds()
		}
		if m.reported.active(now) {
			p.own.gap[j] = m.gap
		}
		p.own.queue[j], p.own.capacity[j] = m.queue.delay(p.ceiling(j)), p.estimatedFraction(j)
	}
}

// moveWeights updates the backends' weights from the routing plan. It ignores small changes,
// because each change moves sticky keys to other backends or makes an external proxy reload.
func (p *pool) moveWeights(elapsed float64) {
	split := p.plan.Split
	if p.weights == nil {
		if !slices.ContainsFunc(p.meters, func(m meter) bool { return m.Usable() && m.probes.count+m.responses.count == 0 }) {
			p.average, p.weights = slices.Clone(split), slices.Clone(split)
		}
		return
	}
	jumped, moved := false, false
	for j, f := range split {
		p.average[j] += (f - p.average[j]) * fade(elapsed, weightSmoothing)
		jumped = jumped || (f == 0) != (p.weights[j] == 0) || math.Abs(f-p.average[j]) > weightJump
		moved = moved || math.Abs(p.average[j]-p.weights[j]) > weightStep
	}
	if jumped {
		copy(p.average, split)
	}
	if jumped || moved {
		copy(p.weights, p.average)
	}
}

func (p *pool) install(now int64) {
	plan := route.Plan{Split: p.scratch, Weights: p.levelled(), Allotment: p.plan.Allotment, Order: p.plan.Order, Burst: time.Second}
	copy(plan.Split, p.plan.Split)
	for _, j := range plan.Order {
		if m := &p.meters[j]; m.responses.count < warmAfter && m.errors < manyErrors && m.unanswered < stuckAfter {
			plan.Split[j] += warmUp / float64(len(plan.Order))
		}
	}
	if p.Sheds && p.budget != nil {
		plan.Burst = max(plan.Burst, p.budget.Limiter.Burst())
	}
	p.Table.SetPlan(now, plan)
}

// admissible returns the rate that the whole cluster may admit.
func (p *pool) admissible() (total float64) {
	for j, b := range p.view.Backends {
		var using, avoiding float64
		for _, s := range p.view.Sources {
			if s.Delay != nil && math.IsInf(s.Delay[j], 1) {
				avoiding += s.Rate
			} else {
				using += s.Rate
			}
		}
		free := steer.MaxUtilization*b.Capacity - p.view.Other[j]
		if avoiding > using { // most traffic avoids the backend; idle nodes have not noticed that it is failing
			free = min(free, using)
		}
		total += free
	}
	return total / p.part
}

// shedTo returns the rate to which the budget is lowered so that the healthy backends can serve it.
// With all backends down it returns 0, which leaves the budget unchanged: clients should then see
// an outage (503), not a rate limit (429).
func (p *pool) shedTo() allocator.Rate {
	return allocator.Rate(math.Round(min(p.admissible(), maxRate) * float64(allocator.Unit)))
}
