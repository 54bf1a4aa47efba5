package drill

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/sharedbucket"
	"github.com/subak-io/subak/internal/sim/bound"
	"github.com/subak-io/subak/internal/sim/central"
	"github.com/subak-io/subak/internal/sim/report"
)

const (
	// visitorsPart is the part of its reserve that each class asks for, and floodTimes how many times
	// the limit a flood does.
	visitorsPart, floodTimes = 0.4, 1.5
	// storedMax is how many seconds of requests at the highest rate it may take to empty a full bucket.
	storedMax = 30
	costMax   = 1_000_000_000 // of a listener's rule
)

// The senders of requests, as tenants or keys.
const visitors, flooder = "visitors", "flood"

// budget keeps the file's rates. To scale it down, each request costs more.
type budget struct {
	config.Budget
	plan     *Plan
	each     int64         // the cost of a request
	reserves []float64     // units/s, by class
	demand   [][]float64   // units/s, by class and node
	stored   time.Duration // the burst in force
	bound    bound.Config
}

// newBudget plans a budget that admits at most rate requests/s. demand may be nil.
func (p *Plan) newBudget(own config.Budget, rate float64, demand [][]float64) *budget {
	b := &budget{Budget: own, plan: p, stored: own.BurstInForce()}
	size := p.cfg.Sizes()[b.Name]
	if size.SharedBucket {
		b.stored = sharedbucket.Depth(b.Limit.Period)
	}
	b.simplify()
	spec := p.cfg.Specs()[slices.IndexFunc(p.cfg.Budgets, func(x config.Budget) bool { return x.Name == b.Name })]
	asked := 0.0
	for k, c := range spec.Classes {
		b.reserves = append(b.reserves, perSecond(c.Reservation))
		byNode := p.weights()
		for i, total := 0, sum(byNode); i < len(byNode); i++ {
			byNode[i] *= visitorsPart * b.reserves[k] / total
		}
		if demand != nil {
			clear(byNode)
			for i, d := range demand[k] {
				byNode[i%len(byNode)] += d
			}
			b.capDemand(byNode, c.Name)
		}
		b.demand, asked = append(b.demand, byNode), asked+sum(byNode)
	}
	busiest := max(b.rate(), asked/floodTimes, b.rate()*b.stored.Seconds()/storedMax)
	usual := max(size.Typical, 1)
	if b.each = min(max(int64(math.Ceil(busiest/rate)), usual), costMax); b.each > usual {
		p.note("Budget %s is scaled down: each request costs %s, and the limit is unchanged.", b.Name, report.Count(float64(b.each)))
	}
	if !(Result{requests: int(b.rate() * p.length.Seconds() / float64(b.each))}).countable() {
		p.note("Budget %s admits too few requests in a phase to compare it with a central limiter. Only its bound is checked.", b.Name)
	}
	p.idle = max(p.idle, min(b.stored, idleMax))
	b.planBound(size.SharedBucket, max(b.each, size.Largest))
	return b
}

// capDemand lowers a class's recorded demand to a flood. More would only be refused, and would make each request cost more.
func (b *budget) capDemand(byNode []float64, class string) {
	times := sum(byNode) / (floodTimes * b.rate())
	if times <= 1 {
		return
	}
	for i := range byNode {
		byNode[i] /= times
	}
	b.plan.note("The trace's demand of class %s is scaled down to %.0f %% of the limit.", class, 100*floodTimes)
}

// simplify removes the settings that refuse requests for reasons other than the limit, or that refuse none.
func (b *budget) simplify() {
	isSet := map[string]bool{"shadow": b.Shadow, "adapt": b.Adapt != nil, "allowances": len(b.Allowances) > 0}
	b.Classes = slices.Clone(b.Classes)
	for k := range b.Classes {
		c, t := &b.Classes[k], b.Tenants
		if c.Tenants != nil {
			t, c.Tenants = c.Tenants, nil
		}
		if t != nil && (len(t.Named) > 0 || t.Each != config.TenantBound{}) {
			isSet["the caps and names of tenants"] = true
		}
		if t != nil && t.Fair {
			c.Tenants = &config.Tenants{Fair: true, Keys: t.Keys}
		}
	}
	b.Cells = slices.DeleteFunc(slices.Clone(b.Cells), func(c config.Cell) bool { return !slices.Contains(b.plan.Names(), c.Node) })
	b.Shadow, b.Adapt, b.Allowances, b.Tenants = false, nil, nil, nil
	b.plan.noteDropped("Budget "+b.Name, isSet)
}

// planBound follows "The bound" in docs/reference/guarantees.md.
func (b *budget) planBound(shared bool, largest int64) {
	const slowRate, slowRequests, restarts = 5, 8, 5 * time.Second
	nodes := int64(len(b.plan.nodes))
	b.bound = bound.Config{
		Limit: b.Limit.Rate, Burst: b.stored, Slots: nodes * int64(len(b.Classes)), Cost: largest,
		Windows: []time.Duration{time.Second, 10 * time.Second, b.plan.length},
	}
	switch {
	case shared:
		b.bound.Burst += restarts
	case b.Limit.Period > 0 && b.Burst == 0 && b.rate() < float64(slowRate*nodes*largest):
		b.bound.Slots += slowRequests * nodes
	}
}

func perSecond(r allocator.Rate) float64 { return float64(r) / float64(allocator.Unit) }

func (b *budget) rate() float64 { return perSecond(b.Limit.Rate) }
func (b *budget) cost() int64   { return b.each }

func (b *budget) describe() LimitReport {
	return LimitReport{Kind: budgetKind, Name: b.Name, Limit: b.Limit.String(), Unit: string(b.Limit.Unit)}
}

func (b *budget) configure(f *file, id string) {
	f.budgets = append(f.budgets, b.Budget)
	for k, c := range b.Classes {
		match := section{"query": section{"limit": id}, "header": section{classHeader: fmt.Sprint(k)}}
		f.rules = append(f.rules, section{"match": match, "budget": b.Name, "class": c.Name, "cost": b.each, "tenant": section{"header": senderHeader}})
	}
}

// streams returns the visitors of all classes, and floods in the last one. The first flood empties the
// bucket during the lead. A fault adds a flood at all nodes, so that the lenders want their capacity back.
func (b *budget) streams(ph *Phase) (all []stream) {
	end, each := b.plan.length+recovery, float64(b.each)
	for k, demand := range b.demand {
		all = append(all, stream{class: k, sender: visitors, visitor: k == 0, rate: sum(demand) / each, weights: demand, from: -lead, to: end})
	}
	add := func(times float64, weights []float64, from, to time.Duration) {
		all = append(all, stream{class: len(b.Classes) - 1, sender: flooder, rate: times * b.rate() / each, weights: weights, from: from, to: to})
	}
	if ph.Name != calm {
		add(floodTimes, b.plan.only(ph.target), -lead, end)
		add(b.stored.Seconds()/lead.Seconds(), b.plan.weights(), -lead, 0)
	}
	if ph.inject != nil {
		add(floodTimes, b.plan.weights(), 0, end)
	}
	return all
}

func (b *budget) central() func(*request) bool {
	tenants := make([]int, len(b.Classes))
	last := len(b.Classes) - 1
	if b.Classes[last].Tenants != nil {
		tenants[last] = 2
	}
	limiter := central.New(central.Config{Reserves: b.reserves, Burst: b.stored, Tenants: tenants, Largest: float64(b.each)})
	return func(q *request) bool {
		tenant := 0
		if q.sender == flooder && tenants[q.class] > 0 {
			tenant = 1
		}
		return limiter.Admit(lead+q.at, q.class, tenant, float64(b.each))
	}
}

func (b *budget) fullest(_ *Phase, arrived []*request) (fullest Window) {
	var admissions []bound.Admission
	for _, q := range arrived {
		admissions = append(admissions, bound.Admission{At: int64(lead + q.arrivedAt), Cost: b.each})
	}
	checked, err := bound.Check(b.bound, admissions)
	if err != nil {
		panic(err)
	}
	for i, r := range checked.Results {
		if w := (Window{r.Window.Seconds(), r.Peak, r.Bound}); i == 0 || w.used() > fullest.used() {
			fullest = w
		}
	}
	return fullest
}

// guaranteed follows "Classes" and "Service" in docs/reference/guarantees.md: at the nodes that a fault
// spares, the first class gets those nodes' part of its protected reserve.
func (b *budget) guaranteed(ph *Phase) func(*request) bool {
	p, first := b.plan, b.Classes[0]
	needsMajority := b.Takeover > 0 || p.cfg.Nodes.Auto()
	switch {
	case len(b.Classes) == 1 && ph.Name != calm: // the visitors share their class with the flood
	case needsMajority && !p.keepsMajority(ph):
	case slices.ContainsFunc(b.Cells, func(c config.Cell) bool { return c.Class == first.Name }):
	default:
		part := p.sparedPart(ph) * float64(first.Protect) / float64(config.Whole)
		limiter := central.New(central.Config{Reserves: []float64{b.reserves[0] * part}, Largest: float64(b.each), Burst: min(b.stored, time.Second)})
		return func(q *request) bool {
			return !slices.Contains(ph.affected, q.node) && limiter.Admit(lead+q.at, 0, 0, float64(b.each))
		}
	}
	return func(*request) bool { return false }
}

func (b *budget) advise(ph *Phase, r Result) (text, setting string) {
	p, first := b.plan, b.Classes[0]
	idle := 1 - r.settledRate/r.CentralRate
	lendsFreely := !slices.ContainsFunc(b.Classes, func(c config.Class) bool { return c.Lend < config.Whole || c.Borrow != config.Unlimited })
	switch {
	case p.regroups() && (ph.Name == halves || ph.Name == cut): // a phase may be too short to exceed the bound
		return "with regroup, a side of a partition takes the whole limit while the other still serves", "membership.without_majority"
	case !r.countable():
	case ph.Name == flood && len(b.Classes) == 1 && first.Tenants == nil:
		return fmt.Sprintf("a flood leaves other visitors %s of their requests, because they share its class", r.served()), "classes, or tenants.fair"
	case ph.Name == crash && len(p.nodes) == 1:
		return "nothing is served while the only node is down", "nodes"
	case ph.Name == crash && !p.keepsMajority(ph) && idle > noticeable:
		return fmt.Sprintf("a crash of %s leaves no majority, and idles %.0f %% of the limit until you act", p.nodes[ph.target].Name, 100*idle), "nodes"
	case ph.Name == crash && lendsFreely && b.Takeover < config.Whole && idle > noticeable:
		return fmt.Sprintf("a crash of %s idles %.0f %% of the limit until it returns or you run subak forget", p.nodes[ph.target].Name, 100*idle), "takeover"
	case !r.servesFewer() || len(b.Classes) == 1:
	case ph.partitions() && p.cfg.Nodes.Auto():
		return r.comparison() + ", because nodes without a majority stop admitting requests", "membership.remove_after"
	case ph.partitions() && b.Takeover > 0:
		return r.comparison() + ", because nodes without a majority give up that part of their capacity", "takeover"
	default:
		return fmt.Sprintf("%s, while it asked for %s", r.comparison(), api.RateWords(sum(b.demand[0]), string(b.Limit.Unit))), "classes[].reserve"
	}
	return "", ""
}
