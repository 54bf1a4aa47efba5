package replication

import (
	"slices"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/table"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// This file opens a key for the side that this node is on. support.go says which part the side has. What the key had
// left is in its count, unless the side has lost both nodes that stored it.
//
// A side that lacks a count assumes that half of the amount is used (rule "missing-count-is-half"). That is safe,
// because a key that passes half is announced to every member (rule "half-is-announced"). A long window is then also
// copied to every member (spread.go). For any other key that is past half, the side assumes that all is used.

// sides knows for which slots this node's side lacks counts.
type sides struct {
	*support
	closures *closures
	// holders has the nodes that are known to have each slot's counts. A node that restarts is removed.
	holders [][2]*peer
	// lostAt has the time at which a slot's last holder was lost, or 0.
	lostAt []int64
	// settledAt is the value of rankedAt for which holders was last brought up to date.
	settledAt int64
	// presumed is set while holders follows from the roster, because this process has not served yet.
	presumed bool
	// startedAloneAt is when this process began to serve, for as long as it has met no peer that could send it the closures.
	startedAloneAt int64
}

func newSides(su *support, cs *closures) *sides {
	return &sides{support: su, closures: cs, holders: make([][2]*peer, len(su.slots)), lostAt: make([]int64, len(su.slots)), presumed: true}
}

// presumeHolders takes the holders from the roster, since a new process has not seen who stored the counts. It is
// among them itself only after a quick restart.
func (s *sides) presumeHolders() {
	members := ranking{top: make([][2]*peer, len(s.slots))}
	members.update(slices.DeleteFunc(slices.Clone(s.roll), func(p *peer) bool { return p != s.self && s.knowsStop(p) }))
	s.holders, s.presumed = members.top, false
	//mutant:missing-count-is-half/restart set false at 1
	if !s.quickRestart && !s.parts.NewCluster {
		s.dropHolder(s.self)
	}
	if s.present == 1 {
		s.startedAloneAt = s.now
	}
}

func (s *sides) dropHolder(p *peer) {
	for slot := range s.holders {
		if i := slices.Index(s.holders[slot][:], p); i >= 0 {
			s.holders[slot][i] = nil
		}
	}
}

// noteLostSlots must be called after slots were reassigned.
func (s *sides) noteLostSlots() {
	if s.state() == wire.Joining || !s.metAll() {
		return
	}
	starts := s.presumed
	if starts {
		s.presumeHolders()
	}
	isLive := func(p *peer) bool { return p != nil && p.live }
	hasHandedOver := func(p *peer) bool { return isLive(p) && p.hello.State == wire.Guest }
	for slot := range s.holders {
		switch holders := &s.holders[slot]; {
		case s.lostAt[slot] != 0:
		case starts && s.parts.NewCluster, slices.ContainsFunc(holders[:], hasHandedOver):
			*holders = [2]*peer(s.slots[slot][:2])
		case !slices.ContainsFunc(holders[:], isLive):
			s.lostAt[slot] = s.now
		}
	}
}

// settle takes the present owners and replicas for the holders, once their handovers have had time to end. A holder
// counts only if packets have passed in both directions meanwhile, since it may be live for a while without that.
func (s *sides) settle() {
	if s.presumed {
		s.noteLostSlots()
	}
	if s.present > 1 {
		s.startedAloneAt = 0
	}
	silence := s.heartbeat() * deadHeartbeats
	if s.presumed || s.settledAt == s.rankedAt || s.now-s.rankedAt < 2*silence || slices.ContainsFunc(s.roll, isMerging) {
		return
	}
	s.settledAt = s.rankedAt
	whole := !s.divided()
	inContact := func(p *peer) bool { return p == s.self || p != nil && p.link.ContactSince(s.rankedAt+silence/2) }
	for slot := range s.holders {
		if whole || slices.ContainsFunc(s.holders[slot][:], inContact) {
			s.holders[slot], s.lostAt[slot] = [2]*peer(s.slots[slot][:2]), 0
		}
	}
}

func isMerging(p *peer) bool { return p.live && p.unmerged }

// lacksCount reports whether a key may have units that still count, and that only unreachable nodes know of.
func (s *sides) lacksCount(id uint64, r *count.Rule) bool {
	lostAt := s.lostAt[table.SlotOf(id)]
	//mutant:missing-count-is-half set false at 1
	return lostAt != 0 && s.now-lostAt < int64(r.OldestUse()) && s.divided()
}

// mayBePastHalf reports whether a key whose count this side lacks may have used half of its amount. Closures are not saved.
func (s *sides) mayBePastHalf(id uint64, r *count.Rule) bool {
	wasSaved := r.Kind != count.Bucket && r.Period > count.SpreadFor // as a copy of the count
	missedClosure := !wasSaved && s.lostAt[table.SlotOf(id)] == s.startedAloneAt
	return missedClosure || s.closures.isPastHalf(id) || s.closures.isSlotClosed(id)
}

// openKey opens a key's count, and restricts it to this side's part.
func (s *sides) openKey(k *count.Key, counts *count.Counts, id uint64, r *count.Rule) {
	if r.IsConservedBucket() {
		s.openBucket(k, counts, id, r, s.sideOf(id, r))
		return
	}
	k.Open(counts, s.now, id, r)
	if !r.Conserved() {
		return
	}
	k.AssumeEvicted()
	//mutant:side-gets-its-part set false
	if side := s.sideOf(id, r); side.Part < count.Whole {
		k.Restrict(side, s.mostLeft(k))
	}
}

// mostLeft returns the most units that the side may assume a window to have had left.
func (s *sides) mostLeft(k *count.Key) int64 {
	r := k.Rule()
	if !s.lacksCount(k.ID(), r) {
		return r.Capacity()
	}
	wasCopied := s.now+int64(k.Reset())-s.lostAt[table.SlotOf(k.ID())] > int64(count.SpreadFor)
	hasCopy := wasCopied && k.Unrestricted() <= halfOf(r)
	//mutant:half-is-announced/short set false at 2
	if !hasCopy && s.mayBePastHalf(k.ID(), r) {
		return 0
	}
	return halfOf(r) + 1
}

func (s *sides) openBucket(k *count.Key, counts *count.Counts, id uint64, r *count.Rule, side count.Side) {
	divided, hasTokens := divide(r, side, r.IsBrief())
	k.Open(counts, s.now, id, divided)
	if !r.IsBrief() && s.lacksCount(id, r) {
		missing := r.Burst - halfOf(r) - 1
		if s.mayBePastHalf(id, r) {
			missing = r.Burst
		}
		k.AssumeFullAt(s.lostAt[table.SlotOf(id)] + int64(r.RefillTime(missing)))
	}
	if !hasTokens {
		k.Close()
	}
}

// divide returns the rule for a side's part of a conserved bucket, and whether that holds any token. With keepsRate,
// even the smallest part does.
func divide(r *count.Rule, side count.Side, keepsRate bool) (divided *count.Rule, hasTokens bool) {
	//mutant:part-follows-route set true
	if side.Part == count.Whole {
		return r, true
	}
	burst := burstOf(side, r)
	if keepsRate {
		burst = max(burst, min(r.Burst, count.MinDividedBurst))
	}
	if side.Part == 0 || burst == 0 {
		return r, false
	}
	return new(r.Divided(side.Part, burst)), true
}

// burstOf returns a side's part of a burst. It is rounded up only from nothing, because a bucket that is not full
// would otherwise gain the difference.
func burstOf(side count.Side, r *count.Rule) int64 {
	return max(count.Side{Part: side.Part}.Of(r.Burst), side.Of(1))
}

// hasNoPart reports whether a side's part of a limit is too small for any request.
func hasNoPart(side count.Side, r *count.Rule) bool {
	if side.Part == count.Whole || !r.Conserved() {
		return false
	}
	keepsRate := r.Kind == count.Bucket && r.IsBrief()
	return side.Part == 0 || !keepsRate && side.Of(r.Capacity()) == 0
}

// sideHasNoPart reports whether this node's side has no part of a limit. A refusal then says nothing about the key's usage.
func (s *sides) sideHasNoPart(r *count.Rule) bool { return hasNoPart(s.ownSide(), r) }

// cannotCount reports whether no node on this side could admit a request: this node has not joined a cluster,
// or the side has no part of the limit. A starting node first tries to meet its peers.
func (s *sides) cannotCount(r *count.Rule) bool {
	return len(s.members) == 0 || s.sideHasNoPart(r) && s.knowsItsSide()
}

// cannotCountClass is cannotCount for a bucket with classes, of which every part holds a token.
func (s *sides) cannotCountClass(r *count.Rule) bool {
	lacksPart := r.Conserved() && s.ownSide().Part == 0
	return len(s.members) == 0 || lacksPart && s.knowsItsSide()
}
