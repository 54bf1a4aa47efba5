package main

import (
	"container/heap"
	"math"
	"math/rand/v2"
	"time"

	"github.com/subak-io/subak/internal/adapt"
)

// This file simulates a cluster in front of an origin whose capacity changes, in virtual time. The
// nodes run the product's [adapt.Follower], or a competing algorithm. The seed determines the
// entire run.
//
// Each node has an equal share of the limit, in a token bucket. Requests arrive at random and are
// not retried. Times are in seconds.

// Scenario describes one simulation. The origin behaves as Before until the time Event, as During
// until the time Recovery, and then as Before again.
type Scenario struct {
	Name                 string
	Before, During       Origin
	Event, Recovery, End float64
	// Settle is the delay after Event at which the measurement begins. The measurement ends at
	// Recovery.
	Settle float64

	// Limit is in units per second, and Demand a multiple of it.
	Limit, Demand float64
	// Idle is the time before the first request.
	Idle float64
	// Cost is the mean number of tokens per request. If it is 0, each request costs 1.
	Cost    float64
	Tenants int
	// Heavy is the fraction of all requests that go to the first tenant. The remaining requests are
	// spread evenly over all tenants.
	Heavy   float64
	Latency time.Duration
	// Patience returns how long a tenant's clients wait before they abandon a request, which the
	// origin still processes. nil or 0 means that they wait for the response.
	Patience func(tenant int) float64

	// Every StallEvery seconds, the entire simulated system pauses for Stall seconds.
	StallEvery, Stall float64
	// RestartEvery is the interval between restarts of a random node.
	RestartEvery float64
	// Split partitions the nodes into two halves, from the start of the measurement until midway
	// between Event and Recovery.
	Split   bool
	RowLoss float64
	// Blind is the number of nodes that do not observe the origin's responses.
	Blind int
}

// Result holds the figures of one run. They cover the measurement period, unless a field says
// otherwise.
type Result struct {
	// Served is the throughput in units per second. Used is Served as a fraction of the maximum
	// that the origin, the limit and the demand allow.
	Served, Used float64
	// Refused is the fraction of admitted requests that the origin refused.
	Refused float64
	// Latency is the median latency divided by the median latency without load.
	Latency float64
	// RecoveryTime is how long throughput takes to return after the origin recovers at
	// Scenario.Recovery. It ends with the first second that serves 95 % of what the configured
	// limit and the demand allow, and is infinite if there is no such second.
	RecoveryTime float64
	// FactorSpread is the mean difference between the highest and the lowest rate factor among the
	// nodes. A rate factor is the multiplier that a node applies to its share of the limit.
	FactorSpread float64
	// Lowered is the mean fraction by which the first node reduced its share of the limit.
	Lowered float64
	// Highest is the largest multiplier that any node applied to its share in the entire run.
	// LongestUnder is the longest time that a node's multiplier stayed below the configured
	// minimum.
	Highest, LongestUnder float64
	ReportBytes           int
	// Seconds has one entry for each second of the entire run.
	Seconds []Second
}

// Second summarizes the requests that were sent in one second. Sent and Served are in cost units.
type Second struct {
	Sent, Served float64
	State        adapt.State // state of the first node at the end of the second
}

const (
	tick = 0.2
	// A node's token bucket holds burst seconds of its rate, and at least burstRequests requests.
	burst, burstRequests = 0.25, 8
)

type request struct {
	rule       rule
	sent, cost float64
	tenant     int
	refused    bool
	ended      bool // its client has the response, or has left
	abandoned  bool
	said       adapt.Signals
	began      adapt.Mark
}

type node struct {
	rule                      rule
	factor, tokens, at, under float64
}

type world struct {
	Scenario
	kind                     Rule
	arrivals, origin, gossip *rand.Rand
	now                      float64
	events                   events
	nodes                    []*node

	limiter  limiter
	ofTenant map[int]*limiter
	waiting  []*request
	working  int
	busy     float64 // the workers' utilization, averaged over about a second

	result                 Result
	sent, refused, samples float64
	latencies              []float64
}

// Run simulates a scenario with the given rule and number of nodes.
func Run(s Scenario, kind Rule, nodes int, seed uint64) Result {
	source := func(n uint64) *rand.Rand { return rand.New(rand.NewPCG(seed, n)) }
	w := &world{Scenario: s, kind: kind, arrivals: source(1), origin: source(2), gossip: source(3), limiter: limiter{left: math.Inf(1)}}
	w.ofTenant = map[int]*limiter{}
	w.result.Seconds = make([]Second, int(s.End))
	for i := range nodes {
		w.nodes = append(w.nodes, &node{rule: w.newRule(i), factor: 1})
		w.every(tick*w.gossip.Float64(), tick, func() { w.tick(i) })
	}
	if s.RestartEvery > 0 {
		w.every(s.RestartEvery, s.RestartEvery, func() {
			i := w.gossip.IntN(nodes)
			w.nodes[i].rule = w.newRule(i)
		})
	}
	w.at(s.Idle, func() { w.arrive(s.Idle) })
	for {
		e := heap.Pop(&w.events).(event)
		if w.now = max(w.now, w.afterStall(e.at)); w.now >= s.End {
			return w.summarize()
		}
		e.do()
	}
}

func (w *world) newRule(id int) rule {
	switch w.kind {
	case Subak:
		return newFollower(w, id)
	case AIMD:
		return &aimd{}
	case Envoy:
		return &gradient{jitter: w.gossip.Float64}
	case AWS:
		return &cubic{}
	case Optimum:
		return clairvoyant{w: w}
	}
	return passive{}
}

func (w *world) afterStall(t float64) float64 {
	if w.Stall == 0 {
		return t
	}
	if end := (math.Floor(t/w.StallEvery) + 1) * w.StallEvery; t > end-w.Stall {
		return end
	}
	return t
}

func (w *world) originAt(t float64) *Origin {
	if t >= w.Event && t < w.Recovery {
		return &w.During
	}
	return &w.Before
}

func (w *world) measured(t float64) bool { return t >= w.Event+w.Settle && t < w.Recovery }
func (w *world) meanCost() float64       { return max(w.Cost, 1) }

func (w *world) reaches(a, b int) bool {
	return !w.Split || !w.measured(w.now) || w.now > (w.Event+w.Recovery)/2 || a%2 == b%2
}

func (w *world) tick(i int) {
	n := w.nodes[i]
	w.fill(n)
	n.factor = n.rule.factor(w.now)
	w.result.Highest = max(w.result.Highest, n.factor)
	if n.factor*adapt.One >= float64(adapt.DefaultMin)-1 {
		n.under = w.now
	}
	w.result.LongestUnder = max(w.result.LongestUnder, w.now-n.under)
	if i > 0 {
		return
	}
	w.busy += tick * (float64(w.working)/float64(max(w.originAt(w.now).Workers, 1)) - w.busy)
	if f, ok := n.rule.(*follower); ok {
		w.result.Seconds[int(w.now)].State = f.state
	}
	low, high := 1.0, 0.0
	if w.measured(w.now) {
		for _, n := range w.nodes {
			low, high = min(low, n.factor), max(high, n.factor)
		}
		w.result.Lowered += 1 - n.factor
		w.result.FactorSpread, w.samples = w.result.FactorSpread+high-low, w.samples+1
	}
}

func (w *world) fill(n *node) {
	rate := n.factor * w.Limit / float64(len(w.nodes))
	n.tokens, n.at = min(n.tokens+(w.now-n.at)*rate, max(burst*rate, burstRequests*w.meanCost()*n.factor, 1)), w.now
}

// arrive handles the request that is due at t, and schedules the next one.
func (w *world) arrive(t float64) {
	next := t + w.arrivals.ExpFloat64()*w.meanCost()/(w.Demand*w.Limit)
	w.at(next, func() { w.arrive(next) })
	n := w.nodes[w.arrivals.IntN(len(w.nodes))]
	cost := 1.0
	tenant := w.arrivals.IntN(max(w.Tenants, 1))
	if w.Heavy > 0 && w.arrivals.Float64() < w.Heavy {
		tenant = 0
	}
	if w.Cost > 0 {
		cost = math.Ceil(w.Cost * logNormal(1)(w.arrivals))
	}
	// A request may overdraw the bucket, so that large requests are not starved.
	w.fill(n)
	if n.tokens <= 0 || n.factor == 0 || !n.rule.admit(w.now) {
		return
	}
	n.tokens -= cost
	r := &request{rule: n.rule, sent: w.now, cost: cost, tenant: tenant}
	if f, ok := n.rule.(*follower); ok {
		r.began = f.began
	}
	w.receive(r)
}

// receive delivers a request to the origin, which refuses or queues it.
func (w *world) receive(r *request) {
	o := w.originAt(w.now)
	ok := false
	quota := adapt.Quota{}
	retry := time.Duration(0)
	refusedOutright := o.Refuses != nil && o.Refuses(r.tenant, w.origin)
	queueFull := o.Backlog != 0 && len(w.waiting) >= o.Backlog
	if !refusedOutright && !queueFull {
		ok, quota, retry = w.limiterOf(o, r.tenant).take(o, w.now, r.cost)
	}
	r.refused, r.said.RetryAfter = !ok, retry
	if w.Cost > 0 {
		r.said.Tokens = quota
	} else {
		r.said.Requests = quota
	}
	if o.Reports {
		r.said.Utilization = int64(w.busy * adapt.One)
	}
	if o.Feedback != nil {
		r.said = *o.Feedback
	}
	w.count(r)
	if !ok {
		w.at(w.now+o.Network, func() { r.rule.onResponse(w.now, r) })
		return
	}
	if w.Patience != nil && w.Patience(r.tenant) > 0 {
		w.at(w.now+w.Patience(r.tenant), func() { w.abandon(r) })
	}
	w.waiting = append(w.waiting, r)
	w.work()
}

func (w *world) limiterOf(o *Origin, tenant int) *limiter {
	if !o.PerTenant {
		return &w.limiter
	}
	if w.ofTenant[tenant] == nil {
		w.ofTenant[tenant] = &limiter{left: math.Inf(1)}
	}
	return w.ofTenant[tenant]
}

func (w *world) work() {
	for o := w.originAt(w.now); len(w.waiting) > 0 && w.hasFreeWorker(o); w.waiting = w.waiting[1:] {
		r := w.waiting[0]
		w.working++
		w.at(w.now+o.draw(w.origin), func() {
			w.working--
			w.at(w.now+o.Network, func() { w.onResponse(r) })
			w.work()
		})
	}
}

// hasFreeWorker reports whether the origin can start another request. Zero workers means no limit.
func (w *world) hasFreeWorker(o *Origin) bool {
	return !o.Frozen && (o.Workers == 0 || w.working < o.Workers)
}

func (w *world) count(r *request) {
	w.result.Seconds[int(w.now)].Sent += r.cost
	if w.measured(w.now) {
		w.sent++
		if r.refused {
			w.refused++
		}
	}
}

func (w *world) abandon(r *request) {
	if !r.ended {
		r.ended, r.abandoned = true, true
		r.rule.onResponse(w.now, r)
	}
}

func (w *world) onResponse(r *request) {
	if r.ended {
		return
	}
	r.ended = true
	r.rule.onResponse(w.now, r)
	w.result.Seconds[int(r.sent)].Served += r.cost
	if w.measured(w.now) {
		w.result.Served += r.cost
		w.latencies = append(w.latencies, w.now-r.sent)
	}
}

func (w *world) summarize() Result {
	r, most := w.result, w.Limit*min(w.Demand, 1)
	r.Served /= w.Recovery - w.Event - w.Settle
	r.Used = r.Served / min(most, w.During.capacity(w.meanCost()))
	r.Refused, r.FactorSpread = w.refused/max(w.sent, 1), r.FactorSpread/max(w.samples, 1)
	r.Lowered /= max(w.samples, 1)
	unloaded := make([]float64, 5000)
	for i := range unloaded {
		unloaded[i] = w.During.draw(w.origin) + w.During.Network
	}
	r.Latency, r.RecoveryTime = median(w.latencies)/median(unloaded), math.Inf(1)
	for t := len(r.Seconds) - 1; t >= int(w.Recovery); t-- {
		if r.Seconds[t].Served >= 0.95*most {
			r.RecoveryTime = float64(t+1) - w.Recovery
		}
	}
	return r
}
