package replication

import (
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// roundTimeout is how long a round waits for votes, and how long a token request waits for a quorum
// to become available.
const roundTimeout = int64(1500 * time.Millisecond)

// outageAfter is how long a quorum must have been unavailable before token requests are refused
// without waiting. It is longer than the interruption that a startup or a membership change causes.
const outageAfter = int64(5 * time.Second)

// proposer is the owner's role for strict limits: it runs a voting round before it grants tokens.
//
// The units of a counter shard are numbered. A round claims the numbers between the shard's old and
// new amounts. It succeeds when a quorum has recorded the new amount, and none of those voters had
// recorded any of the numbers before. So no number is granted twice, even if several nodes act as
// the owner. Votes also carry the key's other shards, so the proposer checks their sum against the
// limit too.
type proposer struct {
	*cluster
	voter  *voter
	counts *count.Counts
	keys   map[uint64]*strictKey
	open   []*strictKey
	// quorumAt is the last tick at which a quorum was available for limits of any period.
	quorumAt int64
}

// strictKey is a strict key with pending token requests. It has at most one voting round at a time,
// which batches the queued requests.
type strictKey struct {
	id     uint64
	queue  []pendingRequest
	number uint64 // the current round, or 0 if there is none
	roster uint64
	ends   int64
	resume int64 // the end of the backoff after a failed round
	taken  count.Taken
	grants []granted
	tally  tally
}

type granted struct {
	pendingRequest
	tokens int64
}

// tally counts the votes of one round, by weight.
type tally struct{ all, catchingUp, caughtUp int }

func (t *tally) add(w wire.Weight) {
	t.all++
	switch w {
	case wire.CaughtUp:
		t.caughtUp++
	case wire.CatchingUp:
		t.catchingUp++
	}
}

// isQuorum reports whether the votes are from a majority of caught-up voters (those that have all
// earlier counts), or from all members. The second case lets a cluster serve while too few voters
// have caught up.
func (r *proposer) isQuorum(t tally) bool {
	//mutant:majority-records set true
	return t.caughtUp >= r.majority() || t.caughtUp+t.catchingUp == len(r.members) && len(r.members) > 0
}

// quorumAvailable predicts from the members' heartbeats whether a voting round for the rule would
// reach a quorum. Checking first matters because the units of a failed round stay counted against
// the key. With a nil rule, the quorum must hold for limits of any period.
func (r *proposer) quorumAvailable(rule *count.Rule) bool {
	var t tally
	for _, p := range r.peers {
		if p.member && (p == r.self || p.live && !p.silent && p.hello.Roster == r.roster) {
			t.add(r.voteOf(p, rule))
		}
	}
	return r.isQuorum(t)
}

// voteOf returns the weight that a member's vote has if the member records the proposal.
func (r *proposer) voteOf(p *peer, rule *count.Rule) wire.Weight {
	return r.voter.effectiveWeight(p, max(r.voter.announcedWeight(p), wire.CatchingUp), rule)
}

func (r *proposer) handleRequest(a pendingRequest) {
	if a.Debt > 0 {
		var k count.Key
		k.Open(r.counts, r.now, a.ID, &a.Rule)
		k.Take(a.Debt, count.TakeOptions{Exclusive: true})
		r.announce(a.ID)
	}
	d := r.keys[a.ID]
	if d == nil {
		d = &strictKey{id: a.ID}
		r.keys[a.ID], r.open = d, append(r.open, d)
	}
	d.queue = append(d.queue, a)
	r.process(d)
}

// process responds to the queued token requests that need no vote, and starts a round for the
// others.
func (r *proposer) process(d *strictKey) {
	if d.number != 0 || len(d.queue) == 0 || r.now < d.resume {
		return
	}
	var k count.Key
	rule := d.queue[0].Rule
	possible := r.quorumAvailable(&rule)
	k.Open(r.counts, r.now, d.id, &rule)
	var sum int64
	var validFor time.Duration
	d.queue = slices.DeleteFunc(d.queue, func(a pendingRequest) bool {
		switch {
		case a.Rule.Limit != rule.Limit && r.now-a.arrived <= roundTimeout:
			return false // a different limit needs its own round
		case a.Need == 0 || k.Remaining < a.Minimum:
			response := responseFor(&a, &k, 0, count.Taken{})
			r.respond(&a, &response)
		case r.now-a.arrived > roundTimeout || !possible && r.now-r.quorumAt > outageAfter:
			r.respond(&a, &wire.TokenResponse{Cause: wire.Unreachable})
		case !possible || k.Remaining-sum < a.Minimum:
			return false
		default:
			n := min(a.Need, k.Remaining-sum)
			d.grants, sum, validFor = append(d.grants, granted{a, n}), sum+n, max(validFor, a.ValidFor)
		}
		return true
	})
	if sum > 0 {
		r.propose(d, &k, sum, validFor)
	}
}

// propose starts a voting round: it counts n units locally, and sends the resulting counter shard
// to all voters. It extends the units' validity by the round trip to the most distant voter, since
// they cannot be used before the vote ends.
func (r *proposer) propose(d *strictKey, k *count.Key, n int64, validFor time.Duration) {
	voters := slices.DeleteFunc(slices.Clone(r.peers), func(p *peer) bool { return !p.member || p == r.self })
	var slowest int64
	for _, p := range voters {
		slowest = max(slowest, p.link.Distance())
	}
	var ok bool
	if d.taken, ok = k.Take(n, count.TakeOptions{Exclusive: true, ValidFor: validFor + time.Duration(slowest)}); !ok {
		for i := range d.grants {
			r.respond(&d.grants[i].pendingRequest, &wire.TokenResponse{Cause: wire.Full})
		}
		d.grants = nil
		r.stats.Uncounted++
		return
	}
	d.number, d.roster, d.ends, d.tally = r.number(), r.roster, r.now+roundTimeout, tally{}
	p := wire.Proposal{Round: d.number, Roster: r.roster}
	p.Shard, _ = k.Copy(d.taken.Tag)
	p.Code(r.begin(wire.KindProposal))
	r.voter.broadcast(voters)
	r.stats.Rounds++
	if r.self.member {
		d.tally.add(r.voteOf(r.self, &d.grants[0].Rule))
		r.evaluate(d)
	}
}

// handleVote merges the counter shards in a vote, and tallies the vote. If the voter's copy of the
// proposed shard was already higher than this round's starting amount, another round has claimed
// the same units, and this round fails.
func (r *proposer) handleVote(from *peer, v *wire.Vote) {
	d := r.keys[v.ID]
	if d == nil || d.number != v.Round || d.number == 0 || !from.member {
		return
	}
	contested := false
	for _, shard := range v.Shards[:v.Len] {
		contested = contested || shard.Tag == d.taken.Tag && shard.Used > d.taken.From
		if shard.TTL > 0 && !r.counts.Merge(r.now, shard, false) {
			v.Weight = wire.NoWeight
		}
	}
	//mutant:number-once set false
	if contested {
		r.fail(d)
		return
	}
	d.tally.add(r.voter.effectiveWeight(from, v.Weight, &d.grants[0].Rule))
	r.evaluate(d)
}

// evaluate grants the tokens of a round that has a quorum. It fails the round if the merged shards
// exceed the limit, the round has timed out, the roster has changed, or all members have voted without
// forming a quorum.
func (r *proposer) evaluate(d *strictKey) {
	var k count.Key
	k.Open(r.counts, r.now, d.id, &d.grants[0].Rule)
	switch {
	//mutant:number-once/sum set false at 1
	case k.Remaining < 0 || r.now >= d.ends || d.roster != r.roster:
		r.fail(d)
	case r.isQuorum(d.tally):
		for i := range d.grants {
			g := &d.grants[i]
			response := responseFor(&g.pendingRequest, &k, g.tokens, d.taken)
			response.Used = 0 // omit the shard's amount, which a requester would forward to the key's next owner without a vote
			r.respond(&g.pendingRequest, &response)
		}
		d.number, d.grants = 0, nil
		r.process(d)
	case d.tally.all == len(r.members):
		r.fail(d)
	}
}

// fail aborts a voting round, and queues its token requests again. The round's units stay counted,
// because a competing owner may have granted the same units. They are refunded only if this round
// created the counter shard. Since each failure wastes units, the next round waits for a tick, so
// that whatever caused the failure, such as a membership change, can reach this node.
func (r *proposer) fail(d *strictKey) {
	if d.taken.From == 0 {
		rule := d.grants[0].Rule
		r.refund(d.id, &rule, d.taken.Tag, d.taken.Used)
	}
	for i := len(d.grants) - 1; i >= 0; i-- {
		d.queue = slices.Insert(d.queue, 0, d.grants[i].pendingRequest)
	}
	d.number, d.grants, d.resume = 0, nil, r.now+busyTick
}

func (r *proposer) refund(id uint64, rule *count.Rule, tag uint32, n int64) {
	var k count.Key
	k.Open(r.counts, r.now, id, rule)
	k.Refund(tag, n)
	r.announce(id)
}

// announce sends a key's shards to all members after a change that needs no vote, namely a debt or
// a refund.
func (r *proposer) announce(id uint64) {
	others := slices.DeleteFunc(slices.Clone(r.peers), func(p *peer) bool { return !p.member || p == r.self })
	shards := r.counts.Find(id)
	for i := range shards {
		if shards[i].End() > r.now {
			shard := count.CopyOf(r.now, &shards[i])
			r.begin(wire.KindStrictCopy).Copy(&shard)
			r.voter.broadcast(others)
		}
	}
}

// restore merges a strict count from a snapshot, and reports whether the table had space. If the
// snapshot shows that the units of a voting round in progress were already used, that round fails,
// as it would after such a vote. The key's other shards need no check here, since evaluate sums all
// shards before it grants anything.
func (r *proposer) restore(shard count.Copy) bool {
	merged := r.counts.Merge(r.now, shard, false)
	//mutant:number-once/restore set false
	if d := r.keys[shard.ID]; d != nil && d.number != 0 && shard.Tag == d.taken.Tag && shard.Used > d.taken.From {
		r.fail(d)
	}
	return merged
}

func (r *proposer) tick() {
	if r.quorumAvailable(nil) {
		r.quorumAt = r.now
	}
	r.open = slices.DeleteFunc(r.open, func(d *strictKey) bool {
		if d.number != 0 && r.now >= d.ends {
			r.fail(d)
		}
		r.process(d)
		done := d.number == 0 && len(d.queue) == 0
		if done {
			delete(r.keys, d.id)
		}
		return done
	})
	// Only clear the dirty flags. Strict counts need no separate replication, because voting rounds
	// have already sent the changes.
	r.counts.Changes(r.now, r.counts.Len()+1, func(count.Copy) {})
}
