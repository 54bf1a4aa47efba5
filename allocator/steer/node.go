package steer

import (
	"cmp"
	"math"
	"slices"
)

// Method is the algorithm by which a node splits its traffic over the backends. It does not affect
// the maximum rates (Plan.Allotment), which always come from the solution of method Market.
type Method int

const (
	// Price moves the node's traffic gradually towards the routes that are cheaper at the reported
	// loads. A node falls back to Market for a single step when it starts, when sources, routes or
	// capacities change, and when its traffic to a backend exceeds its allotment. With more than 50
	// sources it always uses Market.
	Price Method = iota
	// Market solves the entire cluster's problem and takes this node's part of the solution.
	Market
)

func (m Method) String() string {
	if m == Market {
		return "market"
	}
	return "price"
}

const (
	// DefaultExplore is the value of Node.Explore that nodes use.
	DefaultExplore = 0.005
	// manySources is the number of traffic sources above which a node always uses method Market,
	// because the steps of method Price become too small.
	manySources = 50
	// capacityJump is the relative change in a backend's capacity, within one tick, that makes a
	// node use method Market for that tick.
	capacityJump = 0.1
	// usedRoute is the minimum fraction of a source's traffic at which a route counts for
	// Plan.Spread.
	usedRoute = 0.02
)

// Plan says where a node sends its traffic until the next step. All slices but Order are
// indexed by backend.
type Plan struct {
	// Split is the part of the traffic for each backend. It sums to 1, or to 0 without a route.
	Split []float64
	// Allotment is the highest rate that the node may send to each backend.
	Allotment []float64
	// Order lists the reachable backends, cheapest first. Traffic that exceeds a backend's
	// Allotment goes to the first listed backend that is still below its own Allotment, and is
	// refused if there is none.
	Order []int
	// Load is the load from all sources, and Price the price at that load.
	Load, Price []float64
	// Cost is the route's delay plus the price, or +Inf for a route that is down.
	Cost []float64
	// Spread is the highest cost of a used route minus the lowest cost of any route. It is 0 at the
	// optimum.
	Spread float64
	// Method is the method that produced this plan.
	Method Method
}

// Route divides rate over the backends according to the plan, and writes each backend's part to
// into. It returns the rate that fits no backend's allotment.
func (p *Plan) Route(rate float64, into []float64) (refused float64) {
	if len(p.Order) == 0 {
		refused = rate
	}
	for j, f := range p.Split {
		into[j] = min(rate*f, p.Allotment[j])
		refused += max(0, rate*f-into[j])
	}
	for _, j := range p.Order {
		spill := min(refused, p.Allotment[j]-into[j])
		into[j] += spill
		refused -= spill
	}
	return refused
}

// Node is the steering state of one source. The zero value is ready for use.
type Node struct {
	Method Method
	// Explore is the part of the traffic that is spread over all routes to measure them.
	Explore float64

	cluster    cluster
	history    ownHistory
	market     market
	allotments allotments
	// split is the fraction of traffic for each backend, before the Explore traffic is added.
	// target is scratch space.
	split, target []float64
	plan          Plan
}

// Step returns the plan for the next tick, which is valid until the next call.
// It allocates only when the number of sources or backends has changed.
func (n *Node) Step(v View) *Plan {
	c, p := &n.cluster, &n.plan
	if len(v.Sources) != len(c.sources) || len(v.Backends) != len(c.backends) {
		n.resize(len(v.Sources), len(v.Backends))
	}
	jumped := !slices.EqualFunc(c.backends, v.Backends, func(was, is Backend) bool {
		return math.Abs(is.Capacity-was.Capacity) <= capacityJump*was.Capacity
	})
	changed := c.read(v)
	n.history.delayed(&c.sources[c.self], c.stale)
	p.rank(c.backends, c.load, c.sources[c.self].Delay)
	n.market.solve(c, n.target)
	copy(p.Allotment, n.allotments.divide(c))

	p.Method = n.Method
	if changed || jumped || len(c.sources) > manySources || len(p.Order) == 0 || n.outgrown() {
		p.Method = Market
	}
	if p.Method == Market {
		copy(n.split, n.target)
	} else {
		n.followPrices()
	}

	p.follow(n.split, n.Explore)
	return p
}

// follow sets the plan's split to split, with the fraction explore spread evenly over all routes.
func (p *Plan) follow(split []float64, explore float64) {
	clear(p.Split)
	p.Spread = 0
	explore = min(sanitize(explore), 1)
	for _, j := range p.Order {
		p.Split[j] = (1-explore)*split[j] + explore/float64(len(p.Order))
		if split[j] >= usedRoute {
			p.Spread = p.Cost[j] - p.Cost[p.Order[0]]
		}
	}
}

// outgrown reports whether the current split would send more to some backend than this node's
// allotment there.
func (n *Node) outgrown() bool {
	rate := n.cluster.sources[n.cluster.self].Rate
	for j, f := range n.split {
		if f*rate > n.plan.Allotment[j] {
			return true
		}
	}
	return false
}

func (n *Node) resize(sources, backends int) {
	row := func() []float64 { return make([]float64, backends) }
	n.cluster, n.market = newCluster(sources, backends), newMarket(backends)
	n.history = ownHistory{delay: Matrix(echoTicks, backends)}
	n.allotments = newAllotments(sources, backends)
	n.split, n.target = row(), row()
	n.plan = newPlan(backends)
}

func newPlan(backends int) Plan {
	row := func() []float64 { return make([]float64, backends) }
	return Plan{Split: row(), Allotment: row(), Load: row(), Price: row(), Cost: row(), Order: make([]int, 0, backends)}
}

// rank prices the backends at the reported loads and orders a source's routes by cost.
func (p *Plan) rank(backends []Backend, load, delay []float64) {
	p.Order = p.Order[:0]
	for j, b := range backends {
		p.Load[j], p.Price[j] = load[j], b.Price(load[j])
		if p.Cost[j] = delay[j] + p.Price[j]; finite(p.Cost[j]) {
			p.Order = append(p.Order, j)
		}
	}
	slices.SortStableFunc(p.Order, func(a, b int) int { return cmp.Compare(p.Cost[a], p.Cost[b]) })
}
