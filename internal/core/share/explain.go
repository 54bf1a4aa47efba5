package share

import (
	"fmt"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/core/demand"
)

// Explanation extends the allocator's explanation with the second allocation round, for repeats
// (early retries). Target and Headroom are the values after that round, and ForRepeats is an
// additional component of Target.
type Explanation struct {
	allocator.Explanation
	Repeats    allocator.Rate // the demand of repeats in this class at this node
	ForRepeats allocator.Rate // the rate allocated to those repeats
	ToRepeats  allocator.Rate // headroom that went to repeats at other nodes or in other classes
	ForTenants allocator.Rate // the rate that the division by tenants added to Target; may be negative

	// The following fields are set only for the local node.
	DemandReason *demand.Reason // the rule that decided Demand
	NotNew       allocator.Rate // the part of Demand that is not new requests, such as the base that a node demands after a refusal
	// Reach is the rate that the class could obtain at this node. It is set only if the tenants'
	// limits are computed from that rate instead of from the class's current share.
	Reach allocator.Rate
}

// Explain refreshes the view and says how a class at a roster position got its target.
func (p *Planner) Explain(now int64, b *Budget, class, position int, frozen bool) (Explanation, error) {
	p.set.wake(b)
	p.refreshView(now, b)
	view := p.source.View(b)
	if err := b.Alloc.SetCeilings(p.takeover.entitled(b, view)); err != nil {
		return Explanation{}, err
	}
	first, err := b.Alloc.Explain(class, position, view.Demand)
	if err != nil {
		return Explanation{}, err
	}
	p.allocate(b) // cannot fail, since Explain succeeded on the same input
	cell := class*b.View.N + position
	e := Explanation{Explanation: first, Repeats: p.secondDemand(b, 0)[cell]}
	e.Target = b.Target[cell]
	if class < len(b.Divisions) && b.Divisions[class] != nil {
		e.ForTenants = b.Divisions[class].Moved[position]
		first.Target += e.ForTenants
	}
	above := first.Headroom + e.Target - first.Target
	e.ForRepeats = min(above, e.Repeats)
	e.Headroom, e.ToRepeats = above-e.ForRepeats, max(0, first.Target-e.Target)
	if position == p.node.Pos && !frozen {
		e.DemandReason = new(b.Reason(class))
		e.NotNew = max(0, b.Demand[class]-b.Fresh(class))
		if b.reach != nil && b.Pressure.Tenants>>class&1 != 0 && b.reach[class] > max(e.Target, e.Base) {
			e.Reach = b.reach[class]
		}
	}
	return e, nil
}

// Words extends [allocator.Explanation.Words] with the reason for the demand, and with sentences about
// repeats and tenants.
func (e Explanation) Words(perSecond func(allocator.Rate) string) []string {
	first := e.Explanation.Words(perSecond)
	lines := []string{first[0]}
	say := func(amount allocator.Rate, format string) {
		if amount > 0 {
			lines = append(lines, fmt.Sprintf(format, perSecond(amount)))
		}
	}
	if e.NotNew == 0 && e.Repeats > 0 {
		lines = append(lines, "Up to the node's own base, that figure includes repeats of refused requests.")
	}
	say(e.NotNew, "Of that, %s is not new requests.")
	if e.DemandReason != nil {
		lines = append(lines, e.DemandReason.Words())
	}
	lines = append(lines, first[1:len(first)-1]...)
	say(e.Repeats, "Repeats of refused requests asked for %s more, counted up to the limit.")
	say(e.ForRepeats, "They got %s that no new request asked for.")
	say(e.ToRepeats, "It gave %s of headroom to repeats of refused requests at other nodes or in other classes.")
	say(e.Reach, "A tenant wants more than its part, so tenants get their part of the %s that the class could have here.")
	say(e.ForTenants, "It got %s from nodes whose tenants would have had more than their parts.")
	say(-e.ForTenants, "It gave %s to nodes whose tenants would have had less than their parts.")
	if e.ForTenants != 0 {
		return append(lines, fmt.Sprintf("Its target is %s: what its tenants get when the tenants of all nodes share by weight.", perSecond(e.Target)))
	}
	if e.Reason == allocator.DemandMet && e.ForRepeats < e.Repeats {
		return append(lines, fmt.Sprintf("Its target is %s: no more, because repeats get only what new requests leave.", perSecond(e.Target)))
	}
	return append(lines, first[len(first)-1])
}
