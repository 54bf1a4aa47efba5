package replication

import (
	"slices"
	"time"

	"github.com/subak-io/subak/internal/base/wide"
	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// This file divides conserved limits among the nodes that count them (rule "part-follows-route").
//
// Each member has a part of every conserved limit, and the parts add up to the whole. For each slot, a
// member gives its part to one node: the owner in its own view, to which it also sends its requests. Its
// hellos say which members it skips, so every node can tell whose parts it has. A node admits only the sum
// of those parts. Whatever the network connects, each part is therefore used at most once, as soon as the
// hellos are up to date.
//
// For example, a, b, c and d have a quarter each, and rank in that order for a slot. If the network is a
// chain a-b-c-d, then a has the parts of a and b. c gives its part to b, which passes c's requests on to a,
// and d gives its part to c, which does the same. The key gets half of its limit. If the link between b and
// c fails too, c counts the key for its side, and it gets the whole limit from a and c together.
//
// Three further rules cover changes:
//
//   - When a node loses a peer, it does not wait for the other members to notice. It uses the parts that
//     they gave that peer at once, and so may use them twice, for the time that they need to notice.
//   - For a token bucket, whose counts do not add up, that excess must not recur (rule "repeated-loss-waits"). If the peer has been lost before within
//     quietFor, no node takes its place early or admits on debt. Members keep giving it their parts until it has noticed the
//     loss and the parts have been idle for long enough to fill their buckets twice. One filling pays for the
//     tokens that the next node starts with, and one for those that the peer starts with when it returns.
//   - A member that returns may have admitted requests by itself. Its part counts again once its counts have
//     arrived (rule "part-follows-counts").
//   - A member that has stopped gracefully gives its part to the node that has the support of a majority
//     which knows of that stop; see stops.go.

// quietFor is how long a peer must have been reachable for its next loss to count as a first one.
const quietFor = int64(time.Minute)

// Parts says how a cluster divides its conserved limits.
type Parts struct {
	// Of has the members' parts, in millionths. No two nodes that count keys at the same time may have
	// tables whose higher entries add up to more than count.Whole. Without any entry, this node refuses all
	// requests under conserved limits.
	Of map[string]int64
	// LongestFill is the longest time in which the bucket of a conserved limit fills. It is above 0 if any limit is conserved.
	LongestFill time.Duration
	// NewCluster is set if no member can have stopped before this process started.
	NewCluster bool
}

// Apportion divides count.Whole in proportion to weights, without a remainder. Every node must pass the
// names in the same order.
func Apportion(names []string, weights []int64) map[string]int64 {
	var all, before int64
	for _, weight := range weights {
		all += weight
	}
	upTo := func(weight int64) int64 { return wide.MulDiv(weight, count.Whole, max(all, 1), count.Whole) }
	parts := map[string]int64{}
	for i, name := range names {
		parts[name] = upTo(before+weights[i]) - upTo(before)
		before += weights[i]
	}
	return parts
}

// support is this node's knowledge of where the members' parts go.
type support struct {
	stops
	parts  Parts
	stated wire.Support // what this node's hellos say
	// repeatedAt is when this node last lost a peer that had not been quiet, or 0.
	repeatedAt int64
	// hasParts is set by SetParts. Until then, the members have equal parts.
	hasParts bool
	// These cache sideOf, for windows and for token buckets, and ownSide.
	bySlot [][2]cachedSide
	ofSide cachedSide
}

// supporter is what a node knows of one peer's part.
type supporter struct {
	part int64 // in millionths

	// The peer's latest Support, if hasSupport.
	hasSupport       bool
	lastSupport      wire.Support
	supportedAt      int64 // when it arrived
	prefers, sawStop []*peer
	listsNoStop      bool  // in its latest Support, whatever the roster
	rosterDiffersAt  int64 // since when its items have been for another roster, or 0
	hasLatest        bool  // it needs no hello before its next heartbeat; see announce

	lapsedAt, returnedAt int64 // when it last responded again after it was silent or dead, and after it was dead
	lostAt               int64 // when it was last declared dead

	liveSince  int64
	unlistedAt int64 // when some member last stopped listing it as stopped
	unmerged   bool  // it may have counts that have not reached this node

	standing standing
}

// standing has all that sideOf needs of a peer and that changes with time.
type standing struct {
	supports  bool // it is live, and its Support is usable
	stopped   bool
	inTransit bool // it has stopped, and the members may not agree on that for a moment
	excused   bool // it does not count keys, although other members may still prefer it
	held      bool // it is lost, and members prefer it only under "repeated-loss-waits"
}

// SetParts sets the division of conserved limits.
func (c *Core) SetParts(now int64, p Parts) {
	c.cluster.now = now
	c.cluster.parts, c.cluster.hasParts = p, true
	c.cluster.assignParts()
	c.advanceState() // which also updates the slots. With outdated ones, this node could own a key and give its part to another.
}

func (su *support) assignParts() {
	if !su.hasParts {
		su.parts = Parts{Of: Apportion(su.members, slices.Repeat([]int64{1}, len(su.members))), LongestFill: time.Second}
	}
	for _, p := range su.peers {
		p.part = su.parts.Of[p.name]
	}
	su.dropCachedParts()
}

// deadAfter is the longest time after the last contact at which both ends of a link have declared it dead.
func (su *support) deadAfter(p *peer) int64 {
	return 2*(su.heartbeat()*deadHeartbeats+2*p.link.Distance()) + 2*su.heartbeat()
}

// quietSince reports whether a peer's last return, which is 0 if there was none, was long before the time at.
func quietSince(returned, at int64) bool {
	//mutant:repeated-loss-waits set true
	return returned == 0 || at-returned >= quietFor
}

func (su *support) noteLoss(p *peer) {
	p.lostAt = su.now
	if !quietSince(p.returnedAt, su.now) {
		su.repeatedAt = su.now
	}
}

// mayOwe reports whether this node may admit requests under a rule without tokens. A side's debt ends when
// the parts change, so a network that keeps changing must not allow any.
func (su *support) mayOwe(r *count.Rule) bool {
	return !r.IsConservedBucket() || quietSince(su.repeatedAt, su.now)
}

// mayReplace reports whether a replica may count the conserved buckets of an owner that is silent.
func (su *support) mayReplace(owner *peer) bool { return quietSince(owner.lapsedAt, su.now) }

// holdsPartFor reports whether this node still gives its part to a peer that it has lost.
func (su *support) holdsPartFor(p *peer) bool {
	hold := su.heartbeat()*deadHeartbeats + 2*min(int64(su.parts.LongestFill), quietFor/2)
	return !p.live && p.serves() && !quietSince(p.returnedAt, p.lostAt) && su.now-p.lostAt < hold
}

func (su *support) standingOf(p *peer) standing {
	s := standing{stopped: p.hasHello && p.hello.State == wire.Guest}
	current := p.rosterDiffersAt == 0 || su.now-p.rosterDiffersAt < su.deadAfter(p)
	// A node that keeps stalling declares its peers dead late, but they give their parts to other nodes in time.
	//mutant:part-follows-route/stall set true at 2
	inContact := p == su.self || p.link.ContactSince(su.now-su.deadAfter(p))
	s.supports = p.live && inContact && !s.stopped && current && p.hasSupport && !p.unmerged
	justUnlisted := p.unlistedAt != 0 && su.now-p.unlistedAt < su.heartbeat()*deadHeartbeats
	stillStopping := p.live && inContact
	s.inTransit = su.knowsStop(p) && (stillStopping || justUnlisted)
	switch {
	case !p.live:
		s.excused = inContact && (s.stopped || quietSince(p.returnedAt, p.lostAt))
		s.held = inContact || su.holdsPartFor(p)
	case p.serves():
		s.excused = inContact && p.silent && su.mayReplace(p)
	default:
		s.excused = true
	}
	return s
}

// updateSupport brings this node's own Support up to date, and drops the cached parts if anything that they
// depend on has changed.
func (su *support) updateSupport() {
	su.updateClaim(su.parts.NewCluster)
	su.updatePartRecord(su.parts.LongestFill > 0)
	su.updateUnmerged()
	own := wire.Support{Roster: su.roster, HasPart: su.claimed}
	for i, p := range su.roll {
		if !(p.live && p.serves() || su.holdsPartFor(p)) {
			own.Skips.Add(i)
		}
		if su.listsAsStopped(p) {
			own.Stopped.Add(i)
		}
	}
	if own != su.stated {
		su.stated = own
		su.announce()
		su.handleSupport(su.self, &own)
	}
	for _, p := range su.roll {
		if s := su.standingOf(p); s != p.standing {
			p.standing = s
			su.dropCachedParts()
		}
	}
}

// updateUnmerged notes which members have yet to send what they have counted without this node. Those that return
// together wait for each other, because one of them may have used the parts of all.
func (su *support) updateUnmerged() {
	var lost, returning int
	for _, p := range su.roll {
		//mutant:part-follows-counts set false at 1
		if !p.live && !su.knowsStop(p) && su.state() != wire.Joining { // a joining node waits for all handovers
			p.unmerged = true
			lost++
		}
		if p.unmerged && p.responds() && !p.hasHandedOver() && !p.isDemoted() {
			returning++
		}
	}
	for _, p := range su.roll {
		othersHadTime := lost == 0 || su.now-p.liveSince > 2*su.heartbeat()
		if p.live && p.hasHandedOver() && returning == 0 && othersHadTime {
			p.unmerged = false
		}
	}
}

func (p *peer) hasHandedOver() bool { return p.stated.HandedOver || !p.hasProtocol }

// announce makes a hello due for every peer, after a change of this node's Support or of its report of late links.
//
// Every node has such a change when one starts, stops or is demoted, so that would cost a large cluster n² packets, and
// delay it enough to demote the next node. There, the regular heartbeats carry the change. Until they arrive, the
// receivers' own standings let them use the parts that members still give to a node which no longer serves.
func (su *support) announce() {
	if su.rests() {
		return
	}
	for _, p := range su.peers {
		p.hasLatest = false
	}
}

// handleSupport records the Support in a peer's latest hello. While the rosters differ, as they briefly do
// during a change, the previous one stays in force.
func (su *support) handleSupport(p *peer, s *wire.Support) {
	p.listsNoStop = s.Stopped == wire.Set{}
	if s.Roster != su.roster {
		if p.rosterDiffersAt == 0 {
			p.rosterDiffersAt = su.now
		}
		return
	}
	p.rosterDiffersAt = 0
	if p.hasSupport && *s == p.lastSupport {
		return
	}
	for _, stopped := range p.sawStop {
		if i := slices.Index(su.roll, stopped); !s.Stopped.Has(i) {
			stopped.unlistedAt = su.now
		}
	}
	p.hasSupport, p.lastSupport, p.supportedAt = true, *s, su.now
	p.prefers, p.sawStop = p.prefers[:0], p.sawStop[:0]
	for i, member := range su.roll {
		if !s.Skips.Has(i) {
			p.prefers = append(p.prefers, member)
		}
		if s.Stopped.Has(i) {
			p.sawStop = append(p.sawStop, member)
		}
	}
	su.dropCachedParts()
}

// routeFor is route for a count with the given rule.
func (su *support) routeFor(id uint64, r *count.Rule) (to *peer, substitute bool) {
	to, substitute = su.route(id)
	if owner := su.placementOf(id)[0]; r.IsConservedBucket() && substitute && owner != nil && !su.mayReplace(owner) {
		return owner, false
	}
	return to, substitute
}
