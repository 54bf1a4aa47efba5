package replication

import (
	"slices"

	"github.com/subak-io/subak/internal/keylimit/wire"
)

// This file keeps a node that is half alive from owning keys (rule "unreliable-owns-nothing").
//
// A dead owner costs its keys one short delay, after which the replica serves them. An owner that keeps failing
// and returning costs that delay each time, and under "repeated-loss-waits" it closes its conserved keys. So such a node
// is demoted: for quietFor it owns no slots, and sends its requests to the owners, like any other requester. It keeps
// its vote on strict counts and its part of the conserved limits.
//
// In practice, a node is demoted after one outage of more than about a second, or after repeated
// shorter delays, but not for a single crash or a graceful restart. It stays ready meanwhile.
//
// Demotion changes who answers, not who stores (rule "demoted-still-stores"). The node goes on receiving the counts that
// it would store otherwise, so a later stop, crash or cut loses no more than it would without the demotion.
//
// Each hello lists the members whose link to the sender has failed (lateness.go). A link has failed if either
// end says so. A member is *unreliable* if its other links connect it with no majority. Only its peers can demote it,
// and a peer does so only if it is one of a majority of reliable members that are live. So:
//
//   - The unreliable members are fewer than half. If a failure hits most links, nobody is demoted.
//   - A sick node demotes no other, whatever it reports. It has one link to each, and is in no such majority.
//   - A node that is cut off does not demote itself, but the decision waits for it in the hellos of its peers. They
//     take it for live again only after it has echoed one of these, so its slots do not return to it in between.
//
// A demotion moves slots exactly as the owner's death would: each goes to its replica. But the demoted node knows of it, so it
// stops counting, and sends its counts and its write rights to the slots' new nodes. No two nodes count a key for
// longer than a hello takes to arrive. The node returns through the state Joining, like one that starts.
//
// The exception is a fenced node. It has no parts, and demotes itself for as long as that lasts (rule "partless-owns-nothing").

// demotion is this node's knowledge of who is unreliable.
type demotion struct {
	*support
	// outdated is set if a report, a peer's state or the roster has changed since the last call of judge.
	outdated     bool
	demotedUntil int64
}

// suspect is what a node knows of one peer's reliability.
type suspect struct {
	lateness       lateness
	helloArrivedAt int64
	reliability    wire.Reliability // from the peer's latest hello; for this node, what its hellos say except for Demotes
	unreliable     bool
	demote         bool // this node's hellos tell the peer to stop owning keys
}

func (d *demotion) isDemoted() bool { return d.now < d.demotedUntil }

// lacksParts reports whether this node would refuse all requests for the conserved keys that it owns.
func (d *demotion) lacksParts() bool { return d.parts.Of == nil && d.parts.LongestFill > 0 }

// stepsDown reports whether this node leaves its slots to a member that can admit their requests. It does not wait to be
// demoted, since it would refuse every request until then. Nodes that all lack their parts go on counting together.
func (d *demotion) stepsDown() bool {
	canAdmit := func(p *peer) bool {
		mayOwn := p.staysOwner() || p.isDemoted() && p.lastSupport.HasPart // one that only hides its stop claims no part
		return p != d.self && p.live && mayOwn && !p.reliability.LacksParts
	}
	//mutant:partless-owns-nothing set false at 1
	return d.lacksParts() && slices.ContainsFunc(d.roll, canAdmit)
}

// handleReliability records what a peer's latest hello has reported, and reports whether that demotes this node.
func (d *demotion) handleReliability(p *peer, r *wire.Reliability) (demotes bool) {
	if p.hello.Roster != d.roster {
		r.Late = wire.Set{}
	}
	if *r != p.reliability {
		p.reliability = *r
		d.outdated = true
	}
	if r.Demotes {
		demotes = !d.isDemoted()
		d.outdated = d.outdated || demotes // judge may have a reason to refuse
		d.demotedUntil = d.now + quietFor
	}
	return demotes
}

// updateDemotions brings this node's report and its decisions up to date.
func (d *demotion) updateDemotions() {
	own := wire.Reliability{LacksParts: d.lacksParts()}
	for i, p := range d.roll {
		if d.hasFailed(p) {
			own.Late.Add(i)
		}
	}
	if own != d.self.reliability {
		d.self.reliability = own
		d.announce()
		d.outdated = true
	}
	if d.outdated || d.stale {
		d.outdated = false
		d.judge()
	}
}

// judge decides which peers this node demotes, and whether it must end its own demotion.
func (d *demotion) judge() {
	unreliable, reliableLive := d.findUnreliable()
	mayDemoteAll := 2*unreliable < len(d.members)
	// An earlier demotion gives way if another member needs its place.
	wanted := func(p *peer) bool { return p.unreliable && mayDemoteAll }
	idle := countOf(d.roll, func(p *peer) bool { return wanted(p) || p.hello.State == wire.Demoted })
	//mutant:unreliable-owns-nothing/minority set false
	tooMany := 2*idle >= len(d.members)

	givesWay := tooMany && !wanted(d.self)
	if givesWay || !d.hasOtherOwner() {
		d.demotedUntil = 0
	}
	//mutant:unreliable-owns-nothing/majority set true at 1
	decides := reliableLive >= d.majority() && !d.self.unreliable && !tooMany
	// A node that was removed while it was lost still takes itself for an owner when it returns. But a node that is
	// cut off may have removed all others from its own roster, so the removed nodes must be outnumbered too.
	wasRemoved := func(p *peer) bool { return !p.member && d.hasFailed(p) }
	outnumbersRemoved := countOf(d.peers, wasRemoved) < reliableLive
	position := slices.Index(d.roll, d.self)
	for _, p := range d.peers {
		removed := wasRemoved(p) && outnumbersRemoved
		// The other members' reports may be about the peer's previous process.
		sawFailure := d.hasFailed(p) || p.reliability.Late.Has(position)
		deservesDemotion := removed || p.unreliable && sawFailure
		//mutant:unreliable-owns-nothing set false at 1
		if demote := decides && deservesDemotion; demote != p.demote {
			p.demote = demote
			p.helloDue = d.now // no other peer's hello changes
		}
	}
}

// findUnreliable marks the members whose working links connect them with no majority. It returns their number,
// and that of the other members that are live.
func (d *demotion) findUnreliable() (unreliable, reliableLive int) {
	for _, p := range d.peers {
		p.unreliable = false
	}
	for i, p := range d.roll {
		working := 0 // includes the member itself
		for j, other := range d.roll {
			if !p.reportsLate(j) && !other.reportsLate(i) {
				working++
			}
		}
		p.unreliable = working < d.majority()
		if p.unreliable {
			unreliable++
		} else if p.live {
			reliableLive++
		}
	}
	return unreliable, reliableLive
}

func (p *peer) reportsLate(index int) bool { return p.live && p.reliability.Late.Has(index) }

// hasOtherOwner reports whether another member may own the slots. One that only this node has lost probably does.
// An unreliable one does not count, because it gets the same demotion. The nodes of a minority that hears the majority, but
// is not heard, would otherwise keep handing their slots to each other.
func (d *demotion) hasOtherOwner() bool {
	for i, p := range d.roll {
		lostByOthers := slices.ContainsFunc(d.roll, func(other *peer) bool { return other != d.self && other.reportsLate(i) })
		dead := !p.live && lostByOthers
		if p != d.self && p.staysOwner() && !dead && !p.unreliable {
			return true
		}
	}
	return false
}

// staysOwner reports whether a peer owned slots or was about to, when it was last heard.
func (p *peer) staysOwner() bool {
	return p.hello.State == wire.Serving || p.hello.State == wire.Joining
}

// writeReliability adds this node's report to the hello for a peer, unless there is nothing to report.
func (d *demotion) writeReliability(p *peer) {
	r := d.self.reliability
	r.Demotes = p.demote
	if r != (wire.Reliability{}) {
		r.Code(d.begin(wire.KindReliability))
	}
}
