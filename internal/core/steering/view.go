package steering

import (
	"cmp"
	"math"
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/allocator/steer"
)

// standing is a node's status in the steering view.
type standing uint8

const (
	absent    standing = iota // unreachable; it may still be sending requests behind a partition
	left                      // announced that it is stopping
	unsteered                 // live but sends no steering report, as if its file had no steering
	reporting
)

// peer is a node of the roster, which may be this one.
type peer struct {
	report
	id       ledger.NodeID
	standing standing
	row      *ledger.Row // the last row read
	fresh    timedFlag   // set while the report is recent
	counts   []timedFlag // by backend: set while the peer's traffic is included in the capacity estimate
}

const (
	// After silentTicks ticks without a row from a busy peer, the peer's allotments (its parts of
	// the backends' capacities) stop changing.
	silentTicks = 6
	// transitTicks is the assumed network delay of a row, in ticks.
	transitTicks = 0.5
	// mainUser is the fraction of a backend's load above which a node counts as one of its main
	// users. Such a node is among the first to see the backend fail.
	mainUser = 0.1
	// maxOtherLoad caps the fraction of a backend's capacity that is attributed to outside traffic.
	// So a backend that reports full load still gets a few requests, and its reports keep arriving.
	maxOtherLoad = 0.85
)

// followRoster gives the solver's view one traffic source for each node of the roster. If this node
// is not a member, it is added at the end.
func (p *pool) followRoster() {
	if p.epoch == p.node.Epoch {
		return
	}
	p.epoch = p.node.Epoch
	known := map[ledger.NodeID]peer{}
	for _, x := range p.peers {
		known[x.id] = x
	}
	p.peers = nil
	add := func(id ledger.NodeID) {
		x, ok := known[id]
		if !ok {
			x = peer{id: id, report: newReport(len(p.Backends)), counts: make([]timedFlag, len(p.Backends))}
		}
		p.peers = append(p.peers, x)
	}
	for _, m := range p.epoch.Roster {
		add(m.ID)
	}
	p.view.Self = p.node.Pos
	if p.node.Pos < 0 {
		p.view.Self = len(p.peers)
		add(p.node.ID)
	}
	p.view.Sources = make([]steer.Source, len(p.peers))
	p.solver = steer.Node{Method: p.Method, Explore: steer.DefaultExplore}
}

// readSources updates each node's traffic figures in the solver's input from that node's newest
// report.
func (p *pool) readSources(now int64) {
	p.followRoster()
	p.ages = p.ages[:0]
	for i := range p.peers {
		x, source := &p.peers[i], &p.view.Sources[i]
		age := p.readPeer(now, x)
		*source = steer.Source{Silent: true}
		switch x.standing {
		case reporting:
			*source = steer.Source{Rate: x.rate, Limit: x.limit, Load: x.load, Delay: x.latency, Silent: x.rate > 0 && age > silentTicks}
			if x.rate > 0 && !source.Silent && i != p.view.Self {
				p.ages = append(p.ages, age)
			}
		case unsteered:
			source.Limit = p.admittedBy(i)
		}
	}
	p.view.Stale = 0
	slices.Sort(p.ages)
	if len(p.ages) > 0 {
		p.view.Stale = p.ages[len(p.ages)*95/100] + transitTicks
	}
}

// readPeer updates a peer's state from its newest row, and returns the age of that row in ticks.
func (p *pool) readPeer(now int64, x *peer) (age float64) {
	if x.id == p.node.ID { // round our own report as peers see it, so that all nodes solve the same problem
		p.encoded = p.layout.append(p.encoded[:0], &p.own)
		p.layout.read(p.encoded, &x.report)
		x.standing = reporting
		return 0
	}
	if row, part := p.node.PeerPart(x.id, ledger.TagSteering); row != x.row {
		copy(p.scratch, x.load)
		x.row, x.leaving = row, false
		if p.layout.read(part, &x.report) {
			x.fresh.raise(now, p.node.Live)
			p.followEjections(x, p.scratch)
			p.readTracked(now, x, row.Tagged.Part(ledger.TagBackends))
		}
	}
	switch live := p.node.Ledger.Live(now, x.id); {
	case x.leaving:
		x.standing = left
	case !live:
		x.standing = absent
	case x.fresh.active(now):
		x.standing = reporting
	default:
		x.standing = unsteered
	}
	return float64(p.node.Ledger.Age(now, x.id)) / float64(p.node.Tick)
}

// followEjections ejects a backend at this node too if the peer x, which sent it much traffic, has
// just ejected it. Otherwise the backend would appear lightly loaded, and would attract this node's
// traffic. A later probe shows whether the backend works from here.
func (p *pool) followEjections(x *peer, before []float64) {
	for j, load := range before {
		lost := math.IsInf(x.latency[j], 1) && load > mainUser*p.load[j]
		if lost && p.plan != nil && p.plan.Split[j] < mainUser && p.meters[j].Usable() {
			p.Table.Eject(j, "node "+p.node.Dir.Name(x.id)+" has just ejected it")
		}
	}
}

// admittedBy estimates the rate that the node at a roster position admits: the lower of its demand
// and its target in the budget.
func (p *pool) admittedBy(position int) float64 {
	b := p.budget
	if b == nil || position >= b.View.N {
		return 0
	}
	var demand allocator.Rate
	for k := range b.View.K {
		demand += b.View.Demand[k*b.View.N+position]
	}
	return perSecond(min(demand, b.Total[position]))
}

// reachablePart returns the fraction of every backend that this node and its live peers may
// use. The sides of a partition divide the backends as they divide the budget, so together
// they overload none.
func (p *pool) reachablePart() float64 {
	var present, all float64
	for i, m := range p.epoch.Roster {
		if s := p.peers[i].standing; s != left {
			all += float64(m.Weight)
			if s != absent {
				present += float64(m.Weight)
			}
		}
	}
	if present == 0 {
		return 1 / float64(len(p.peers))
	}
	part := present / all
	if b := p.budget; b != nil && b.Doc.Spec.Budget > 0 { // the live nodes may hold more of the budget than their weights imply
		var ceilings allocator.Rate
		for _, c := range b.View.Ceilings {
			ceilings += c
		}
		part = clamp(float64(ceilings)/float64(b.Doc.Spec.Budget), part, 1)
	}
	return part
}

// agreeOnBackends fills in the view's backends by combining the estimates of all nodes.
func (p *pool) agreeOnBackends() {
	p.part = p.reachablePart()
	for j, configured := range p.Backends {
		b, load := &p.view.Backends[j], 0.0
		for _, s := range p.view.Sources {
			if s.Load != nil {
				load += s.Load[j]
			}
		}
		*b = steer.Backend{}
		p.view.Other[j] = 0
		p.load[j] = load
		fraction, ok := p.median(j, func(r *report) float64 { return r.capacity[j] })
		if !ok {
			continue // no node reaches it
		}
		// Use the median of the nodes' reported capacity estimates, unless
		// the shared estimate of package adapt has lowered the backend's capacity.
		if found := p.estimatedFraction(j); found < 1 {
			fraction = found
		}
		p.meters[j].lowered, b.Capacity = configured.Capacity > 0 && fraction < lowCapacity, fraction*p.part*p.ceiling(j)
		b.Queue, _ = p.median(j, func(r *report) float64 { return r.queue[j] })
		if gap, ok := p.median(j, func(r *report) float64 { return r.gap[j] }); ok {
			p.view.Other[j] = applyLoadReport(b, load, gap)
		}
	}
}

// applyLoadReport adjusts the solver's model of a backend to the utilization that the backend
// reports. gap is the reported utilization minus the one that the nodes' traffic explains. A
// positive gap is returned as load from other clients. A negative gap lowers the modelled queueing
// delay, but does not raise the capacity.
func applyLoadReport(b *steer.Backend, load, gap float64) (other float64) {
	if gap < 0 && load > 0 {
		b.Queue *= max(b.Price(load+gap*b.Capacity)/b.Price(load), 1.0/fitRange)
	}
	return clamp(gap, 0, maxOtherLoad) * b.Capacity
}

type vote struct{ value, weight float64 }

// median returns the median of the nodes' estimates for backend j, weighted by the load that each
// node sends to it. So one node with a bad link or too little CPU does not mislead the others.
func (p *pool) median(j int, opinion func(*report) float64) (value float64, ok bool) {
	p.votes = p.votes[:0]
	half := 0.0
	for i := range p.peers {
		x := &p.peers[i]
		if v := opinion(&x.report); x.standing == reporting && !math.IsNaN(v) && !math.IsInf(x.latency[j], 1) {
			weight := x.load[j] + 1e-6
			p.votes = append(p.votes, vote{v, weight})
			half = half + weight/2
		}
	}
	slices.SortFunc(p.votes, func(a, b vote) int { return cmp.Compare(a.value, b.value) })
	for _, v := range p.votes {
		if half -= v.weight; half <= 0 {
			return v.value, true
		}
	}
	return 0, false
}

func perSecond(r allocator.Rate) float64 { return float64(r) / float64(allocator.Unit) }
