package replication

import (
	"slices"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/table"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// This file adds up the parts that the members give to this node; support.go has the rules.

// cachedSide is a count.Side in few bytes. Its zero value is unknown.
type cachedSide struct {
	part            int32
	roundsUp, known bool
}

func (c cachedSide) side() count.Side { return count.Side{Part: int64(c.part), RoundsUp: c.roundsUp} }

func (su *support) dropCachedParts() {
	clear(su.bySlot)
	su.ofSide = cachedSide{}
}

// divided reports whether this node's side lacks some member's part.
func (su *support) divided() bool { return su.ownSide().Part < count.Whole }

// ownSide returns the parts of the members that this node reaches. A key's owner has them if they all reach each other.
func (su *support) ownSide() count.Side {
	if !su.ofSide.known {
		su.ofSide = su.sumParts(su.reachable())
	}
	return su.ofSide.side()
}

// reachable returns the members whose parts this node's side has, if all of them reach each other.
func (su *support) reachable() []*peer {
	if su.state() == wire.Guest && su.serving == 0 { // this node is stopping, and counts for itself
		return []*peer{su.self}
	}
	return slices.DeleteFunc(slices.Clone(su.roll), func(p *peer) bool { return !p.standing.supports })
}

// sideOf returns the part of a conserved key that this node may admit. For a key that another node counts, it is
// an estimate of that node's part. Such a key is decided here only while its owner does not respond.
func (su *support) sideOf(id uint64, r *count.Rule) count.Side {
	isBucket := r.Kind == count.Bucket
	owner := su.placementOf(id)[0]
	to, _ := su.routeFor(id, r)
	standsIn := owner != nil && owner != su.self
	if to != su.self || standsIn && !isBucket {
		return su.ownSide()
	}
	slot := table.SlotOf(id)
	cached := &su.bySlot[slot][0]
	if isBucket {
		cached = &su.bySlot[slot][1]
	}
	if !cached.known {
		*cached = su.sumParts(su.supportersOf(slot, isBucket))
	}
	return cached.side()
}

// supportersOf returns the members that prefer no other node to this one for a slot.
func (su *support) supportersOf(slot int, forBucket bool) (supporters []*peer) {
	if forBucket && su.state() == wire.Demoted && len(su.self.prefers) > 0 { // it still gives its part to an owner that it has lost
		return nil
	}
	if !su.self.serves() { // no node serves, so each counts for itself
		return []*peer{su.self}
	}
	own := rankOf(slot, su.self)
	rival := func(p *peer) bool {
		excused := p.standing.excused || p.standing.held && !forBucket
		return !excused && rankOf(slot, p) > own
	}
	for _, p := range su.roll {
		//mutant:part-follows-route/overlap set true at 2
		if p.standing.supports && !slices.ContainsFunc(p.prefers, rival) {
			supporters = append(supporters, p)
		}
	}
	return supporters
}

// sumParts returns the parts of the supporters, and of the stopped members that come with them. Of two equal
// halves, the one with the first member rounds up.
func (su *support) sumParts(supporters []*peer) cachedSide {
	var sum int64
	for _, p := range su.roll {
		if su.hasPartOf(p, supporters) {
			sum += p.part
		}
	}
	sum = min(sum, count.Whole)
	winsTie := 2*sum == count.Whole && slices.Contains(supporters, su.roll[0])
	return cachedSide{part: int32(sum), roundsUp: 2*sum > count.Whole || winsTie, known: true}
}

// hasPartOf reports whether a node with these supporters may use a member's part. A supporter that has not
// claimed its part yet gives it only to a majority, which overlaps every group of witnesses of its stop.
// A node that is stopping may use its part while it is the only one that counts.
func (su *support) hasPartOf(p *peer, supporters []*peer) bool {
	selfIsGuest := p == su.self && su.state() == wire.Guest
	mayGive := p.lastSupport.HasPart || selfIsGuest || len(supporters) >= su.majority()
	if mayGive && slices.Contains(supporters, p) {
		return true
	}
	return slices.Contains(su.self.sawStop, p) && su.mayUseStopped(p, supporters)
}

// IdleParts returns the part of the conserved limits that this node's side has, in millionths, and the members
// whose parts it lacks.
func (c *Core) IdleParts() (part int64, idle []string) {
	cl := c.cluster
	side := cl.reachable()
	for _, p := range cl.roll {
		if !cl.hasPartOf(p, side) {
			idle = append(idle, p.name)
		}
	}
	return cl.ownSide().Part, idle
}

// Divided reports whether this node's side lacks some member's part of the conserved limits.
func (c *Core) Divided() bool { return c.cluster.divided() }
