package replication

import (
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// roundLife is how long votes count for a round, and how long an ask waits for a round to be possible.
const roundLife = int64(1500 * time.Millisecond)

// outageAfter is how long rounds must have been impossible for asks to be refused without a wait.
// A start or a change of the roster takes less.
const outageAfter = int64(5 * time.Second)

// rounds is the home of strict limits.
//
// The units of a lot are numbered. A round claims the numbers from one amount to the next, and
// succeeds when a majority has recorded that and had seen none of them before. So no number is
// granted twice, whichever nodes believe that they are the home. The votes also bring the key's
// other lots, so the sum is checked as well.
type rounds struct {
	*cluster
	council *council
	counts  *count.Counts
	desks   map[uint64]*desk
	open    []*desk
	// possibleAt is the last tick at which there was a quorum for limits of any period.
	possibleAt int64
}

// desk is a key with asks that wait. It has at most one round at a time.
type desk struct {
	id     uint64
	queue  []parked
	number uint64 // of the round; 0 if there is none
	roster uint64
	ends   int64
	resume int64 // after a failed round, nothing is decided before this
	taken  count.Taken
	grants []granted
	tally  tally
}

type granted struct {
	parked
	tokens int64
}

// tally counts the members' votes.
type tally struct{ all, plain, whole int }

func (t *tally) add(w wire.Weight) {
	t.all++
	switch w {
	case wire.Whole:
		t.whole++
	case wire.Plain:
		t.plain++
	}
}

func (r *rounds) carries(t tally) bool {
	//mutant:majority-records set true
	return t.whole >= r.majority() || t.whole+t.plain == len(r.members) && len(r.members) > 0
}

// possible reports whether a round under a rule would succeed, by the members' hellos. One that
// fails uses up its numbers. A nil rule stands for any period.
func (r *rounds) possible(rule *count.Rule) bool {
	var t tally
	for _, p := range r.peers {
		if p.member && (p == r.self || p.live && !p.silent && p.hello.Roster == r.roster) {
			t.add(r.voteOf(p, rule))
		}
	}
	return r.carries(t)
}

// voteOf returns what a member's vote is worth if the member records the proposal.
func (r *rounds) voteOf(p *peer, rule *count.Rule) wire.Weight {
	return r.council.worth(p, max(r.council.announced(p), wire.Plain), rule)
}

func (r *rounds) asked(a parked) {
	if a.Owed > 0 {
		var k count.Key
		k.Open(r.counts, r.now, a.ID, &a.Rule)
		k.Take(a.Owed, count.Terms{Sole: true})
		r.announce(a.ID)
	}
	d := r.desks[a.ID]
	if d == nil {
		d = &desk{id: a.ID}
		r.desks[a.ID], r.open = d, append(r.open, d)
	}
	d.queue = append(d.queue, a)
	r.work(d)
}

// work answers the asks that need no round, and starts one for the others.
func (r *rounds) work(d *desk) {
	if d.number != 0 || len(d.queue) == 0 || r.now < d.resume {
		return
	}
	var k count.Key
	rule := d.queue[0].Rule
	possible := r.possible(&rule)
	k.Open(r.counts, r.now, d.id, &rule)
	var sum int64
	var stay time.Duration
	d.queue = slices.DeleteFunc(d.queue, func(a parked) bool {
		switch {
		case a.Rule.Limit != rule.Limit && r.now-a.arrived <= roundLife:
			return false // in a round of its own
		case a.Need == 0 || k.Rest < a.Least:
			answer := answerTo(&a, &k, 0, count.Taken{})
			r.answer(&a, &answer)
		case r.now-a.arrived > roundLife || !possible && r.now-r.possibleAt > outageAfter:
			r.answer(&a, &wire.Answer{Cause: wire.Unreachable})
		case !possible || k.Rest-sum < a.Least:
			return false
		default:
			n := min(a.Need, k.Rest-sum)
			d.grants, sum, stay = append(d.grants, granted{a, n}), sum+n, max(stay, a.Stay)
		}
		return true
	})
	if sum > 0 {
		r.propose(d, &k, sum, stay)
	}
}

func (r *rounds) propose(d *desk, k *count.Key, n int64, stay time.Duration) {
	voters := slices.DeleteFunc(slices.Clone(r.peers), func(p *peer) bool { return !p.member || p == r.self })
	var slowest int64
	for _, p := range voters {
		slowest = max(slowest, p.link.Distance())
	}
	var ok bool
	if d.taken, ok = k.Take(n, count.Terms{Sole: true, Stay: stay + time.Duration(slowest)}); !ok {
		for i := range d.grants {
			r.answer(&d.grants[i].parked, &wire.Answer{Cause: wire.Full})
		}
		d.grants = nil
		r.stats.Uncounted++
		return
	}
	d.number, d.roster, d.ends, d.tally = r.number(), r.roster, r.now+roundLife, tally{}
	p := wire.Proposal{Round: d.number, Roster: r.roster}
	p.Lot, _ = k.Copy(d.taken.Tag)
	p.Code(r.begin(wire.KindProposal))
	r.council.broadcast(voters)
	r.stats.Rounds++
	if r.self.member {
		d.tally.add(r.voteOf(r.self, &d.grants[0].Rule))
		r.judge(d)
	}
}

func (r *rounds) voted(from *peer, v *wire.Vote) {
	d := r.desks[v.ID]
	if d == nil || d.number != v.Round || d.number == 0 || !from.member {
		return
	}
	contested := false
	for _, lot := range v.Lots[:v.Len] {
		contested = contested || lot.Tag == d.taken.Tag && lot.Used > d.taken.From
		if lot.Left > 0 && !r.counts.Merge(r.now, lot, false) {
			v.Weight = wire.NoWeight
		}
	}
	//mutant:number-once set false
	if contested {
		r.fail(d)
		return
	}
	d.tally.add(r.council.worth(from, v.Weight, &d.grants[0].Rule))
	r.judge(d)
}

func (r *rounds) judge(d *desk) {
	var k count.Key
	k.Open(r.counts, r.now, d.id, &d.grants[0].Rule)
	switch {
	//mutant:number-once/sum set false at 1
	case k.Rest < 0 || r.now >= d.ends || d.roster != r.roster:
		r.fail(d)
	case r.carries(d.tally):
		for i := range d.grants {
			g := &d.grants[i]
			answer := answerTo(&g.parked, &k, g.tokens, d.taken)
			answer.Used = 0 // a strict home learns nothing from askers
			r.answer(&g.parked, &answer)
		}
		d.number, d.grants = 0, nil
		r.work(d)
	case d.tally.all == len(r.members):
		r.fail(d)
	}
}

// fail ends a round, and queues its asks again. Its numbers stay used, since another home may have
// granted them, unless the round opened the lot. So the next round waits for a tick, in which news of
// the cause can arrive, such as another roster.
func (r *rounds) fail(d *desk) {
	if d.taken.From == 0 {
		rule := d.grants[0].Rule
		r.giveBack(d.id, &rule, d.taken.Tag, d.taken.Used)
	}
	for i := len(d.grants) - 1; i >= 0; i-- {
		d.queue = slices.Insert(d.queue, 0, d.grants[i].parked)
	}
	d.number, d.grants, d.resume = 0, nil, r.now+busyTick
}

func (r *rounds) giveBack(id uint64, rule *count.Rule, tag uint32, n int64) {
	var k count.Key
	k.Open(r.counts, r.now, id, rule)
	k.Return(tag, n)
	r.announce(id)
}

// announce sends a key's lots to all members after a change that needs no vote.
func (r *rounds) announce(id uint64) {
	others := slices.DeleteFunc(slices.Clone(r.peers), func(p *peer) bool { return !p.member || p == r.self })
	lots := r.counts.Find(id)
	for i := range lots {
		if lots[i].End() > r.now {
			lot := count.CopyOf(r.now, &lots[i])
			r.begin(wire.KindStrictCopy).Copy(&lot)
			r.council.broadcast(others)
		}
	}
}

// restore merges a count from a snapshot, and reports whether there was room. The snapshot is one more
// witness of the key, so it ends a round whose numbers it has seen, as a vote would. Its other
// shards need no care here, since judge adds them all up before it grants anything.
func (r *rounds) restore(lot count.Copy) bool {
	merged := r.counts.Merge(r.now, lot, false)
	//mutant:number-once/restore set false
	if d := r.desks[lot.ID]; d != nil && d.number != 0 && lot.Tag == d.taken.Tag && lot.Used > d.taken.From {
		r.fail(d)
	}
	return merged
}

func (r *rounds) tick() {
	if r.possible(nil) {
		r.possibleAt = r.now
	}
	r.open = slices.DeleteFunc(r.open, func(d *desk) bool {
		if d.number != 0 && r.now >= d.ends {
			r.fail(d)
		}
		r.work(d)
		done := d.number == 0 && len(d.queue) == 0
		if done {
			delete(r.desks, d.id)
		}
		return done
	})
	r.counts.Changes(r.now, r.counts.Len()+1, func(count.Copy) {}) // proposals have carried them
}
