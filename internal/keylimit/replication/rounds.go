package replication

import (
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// roundTimeout is how long votes count for a round, and how long an ask waits for a round to be possible.
const roundTimeout = int64(1500 * time.Millisecond)

// outageAfter is how long rounds must have been impossible for asks to be refused without a wait.
// A start or a change of the roster takes less.
const outageAfter = int64(5 * time.Second)

// proposer is the home of strict limits.
//
// The units of a lot are numbered. A round claims the numbers from one amount to the next, and
// succeeds when a majority has recorded that and had seen none of them before. So no number is
// granted twice, whichever nodes believe that they are the home. The votes also bring the key's
// other lots, so the sum is checked as well.
type proposer struct {
	*cluster
	voter  *voter
	counts *count.Counts
	keys   map[uint64]*strictKey
	open   []*strictKey
	// quorumAt is the last tick at which there was a quorum for limits of any period.
	quorumAt int64
}

// strictKey is a key with asks that wait. It has at most one round at a time.
type strictKey struct {
	id     uint64
	queue  []pendingRequest
	number uint64 // of the round; 0 if there is none
	roster uint64
	ends   int64
	resume int64 // after a failed round, nothing is decided before this
	taken  count.Taken
	grants []granted
	tally  tally
}

type granted struct {
	pendingRequest
	tokens int64
}

// tally counts the members' votes.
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

func (r *proposer) isQuorum(t tally) bool {
	//mutant:majority-records set true
	return t.caughtUp >= r.majority() || t.caughtUp+t.catchingUp == len(r.members) && len(r.members) > 0
}

// quorumAvailable reports whether a round under a rule would succeed, by the members' hellos. One that
// fails uses up its numbers. A nil rule stands for any period.
func (r *proposer) quorumAvailable(rule *count.Rule) bool {
	var t tally
	for _, p := range r.peers {
		if p.member && (p == r.self || p.live && !p.silent && p.hello.Roster == r.roster) {
			t.add(r.voteOf(p, rule))
		}
	}
	return r.isQuorum(t)
}

// voteOf returns what a member's vote is worth if the member records the proposal.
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

// process answers the asks that need no round, and starts one for the others.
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
			return false // in a round of its own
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
			response.Used = 0 // a strict home learns nothing from askers
			r.respond(&g.pendingRequest, &response)
		}
		d.number, d.grants = 0, nil
		r.process(d)
	case d.tally.all == len(r.members):
		r.fail(d)
	}
}

// fail ends a round, and queues its asks again. Its numbers stay used, since another home may have
// granted them, unless the round opened the lot. So the next round waits for a tick, in which news of
// the cause can arrive, such as another roster.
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

// announce sends a key's lots to all members after a change that needs no vote.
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

// restore merges a count from a snapshot, and reports whether there was room. The snapshot is one more
// witness of the key, so it ends a round whose numbers it has seen, as a vote would. Its other
// shards need no care here, since judge adds them all up before it grants anything.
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
	r.counts.Changes(r.now, r.counts.Len()+1, func(count.Copy) {}) // proposals have carried them
}
