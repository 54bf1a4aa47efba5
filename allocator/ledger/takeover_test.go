package ledger

import (
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger/internal/ballot"
	"github.com/subak-io/subak/allocator/ledger/internal/model"
)

// voters is a cluster of real ledgers with bases of 12 units, on one clock.
type voters struct {
	*testing.T
	all   []*Ledger // nil while stopped
	epoch *Epoch
	dir   *Directory
	now   int64
	hears func(from, to NodeID) bool // nil if all links work
	busy  NodeID                     // the node that demands the entire budget, or -1
}

const (
	round = 100 * time.Millisecond
	// termAndMargin is one loan term with its safety margins, plus a few gossip rounds for rows to
	// spread.
	termAndMargin = term + 5*round
)

func softEpoch(version uint64, parent *Epoch, percent int64, members ...NodeID) *Epoch {
	bases := map[NodeID]allocator.Rate{}
	for _, id := range members {
		bases[id] = 12
	}
	ep := epochOf(version, parent, bases)
	ep.Budgets[0].Takeover, ep.Budgets[0].SoftPPM = percent >= 0, max(0, percent)*10_000
	return ep
}

// newVoters starts n members. A negative percentage means no takeover.
func newVoters(t *testing.T, n int, percent int64) *voters {
	v := &voters{T: t, all: make([]*Ledger, 5), dir: directory(), busy: -1, epoch: softEpoch(1, nil, percent, []NodeID{a, b, c, d, e}[:n]...)}
	for id := range NodeID(n) {
		v.start(id, bootstrapped)
	}
	v.run(5 * round)
	return v
}

func (v *voters) start(id NodeID, mod func(*Config)) {
	v.now++
	cfg := config(v.dir)
	cfg.Self = id
	cfg.Inc = uint64(v.now)
	cfg.Durable = true
	mod(&cfg)
	var err error
	if v.all[id], err = New(cfg, v.epoch, v.now); err != nil {
		v.Fatal(err)
	}
}

// stop ends a process, and returns the option that restarts it from its persisted state.
func (v *voters) stop(id NodeID) func(*Config) {
	s := store(v.T, v.all[id])
	v.all[id] = nil
	return func(cfg *Config) { cfg.Stored = s }
}

func (v *voters) split(side ...NodeID) {
	v.hears = func(from, to NodeID) bool { return slices.Contains(side, from) == slices.Contains(side, to) }
}

func (v *voters) adopt(ep *Epoch) {
	v.epoch = ep
	for _, l := range v.all {
		if l != nil && l.Adopt(v.now, ep) != nil {
			v.Fatal("epoch refused")
		}
	}
}

// run advances the time by d. Each node publishes a row once a round, and after each row the sum of
// all shares is checked against the budget.
func (v *voters) run(d time.Duration) {
	v.Helper()
	for range d / round {
		v.now += int64(round)
		for from, l := range v.all {
			if l != nil {
				v.publish(NodeID(from), l)
			}
		}
	}
}

func (v *voters) publish(from NodeID, l *Ledger) {
	v.Helper()
	l.Control(v.now)
	demand := 1000 * unit
	if v.busy >= 0 && from != v.busy {
		demand = 0
	}
	l.SetDemand(0, []allocator.Rate{demand})
	var view View
	l.View(v.now, 0, &view)
	l.Settle(v.now, 0, targets(&view))
	r := l.Publish(v.now, 0)
	var sum allocator.Rate
	for to, peer := range v.all {
		if peer != nil && (v.hears == nil || v.hears(from, NodeID(to))) {
			peer.Merge(v.now, r)
			peer.Control(v.now)
		}
		sum += v.share(NodeID(to))
	}
	if limit := 12 * unit * allocator.Rate(max(len(v.epoch.Roster), len(v.epoch.ParentRoster))); sum > limit {
		v.Fatalf("at %v the shares add up to %d, over %d", time.Duration(v.now), sum, limit)
	}
}

func (v *voters) share(id NodeID) allocator.Rate {
	if v.all[id] == nil {
		return 0
	}
	return v.all[id].Steps(v.now, 0, nil)[0].Rate
}

func (v *voters) want(units ...allocator.Rate) {
	v.Helper()
	got := make([]allocator.Rate, len(units))
	for id := range got {
		got[id] = (v.share(NodeID(id)) + unit/1000) / unit // loans are rounded down
	}
	if !slices.Equal(got, units) {
		v.Errorf("at %v the shares are %v, want %v", time.Duration(v.now), got, units)
	}
}

func (v *voters) wantVote(voter, about NodeID, want Vote) {
	v.Helper()
	if got := v.all[voter].VoteOf(voter, about); got != want {
		v.Errorf("at %v node %d votes %v on node %d, want %v", time.Duration(v.now), voter, got, about, want)
	}
}

func TestRuleSoftPartExpires_TheScheduleFallsToTheHardPartByItself(t *testing.T) {
	v := newVoters(t, 3, 50)
	v.stop(c)
	v.run(termAndMargin)
	want := []Step{{Until: v.now + int64(term-guard), Rate: 15 * unit}, {Until: model.Forever, Rate: 6 * unit}}
	if got := v.all[a].Steps(v.now, 0, nil); !slices.Equal(got, want) {
		t.Errorf("steps %v, want %v", got, want)
	}
	if got, _ := v.all[a].Fallback(0); got != 6*unit {
		t.Errorf("the watchdog may enforce %d, want the hard part", got)
	}
}

func TestRuleLoanWithinTenure_ALoanInAMinorityEndsWithTheLendersTenure(t *testing.T) {
	v := newVoters(t, 5, 100)
	v.busy = e
	v.run(5 * round)
	v.want(0, 0, 0, 0, 60)
	v.split(d, e)
	v.run(term / 2)
	if end, tenure := mirrorsOf(v.all[e]).books[0].in[d].end, v.all[d].Tenure(v.now).Until; end <= v.now || end > tenure {
		t.Errorf("the loan ends at %d, want after %d and by %d", end, v.now, tenure)
	}
	v.run(termAndMargin)
	v.want(20, 20, 20, 0, 0)
}

func TestRuleVoteGap_ATermLiesBetweenAliveAndGoneEachWay(t *testing.T) {
	v := newVoters(t, 3, 100)
	// C receives nothing, but node a cannot rule out that its votes are still in flight to c.
	v.hears = func(_, to NodeID) bool { return to != c }
	v.run(2*term + round)
	v.wantVote(a, c, NoVote)
	v.run(termAndMargin)
	v.wantVote(a, c, Gone)
	v.hears = nil
	v.run(term)
	v.wantVote(a, c, NoVote)
	v.run(5 * round)
	v.want(12, 12, 12)
}

func TestRuleVoteFromSend_ALateVoteGivesNoTenure(t *testing.T) {
	v := newVoters(t, 3, 100)
	late := v.all[b].Publish(v.now, 0)
	v.now += int64(term)
	v.all[a].Merge(v.now, late)
	v.all[a].Control(v.now)
	v.want(0)
}

func TestRuleMajority_OneHalfOfAnEvenSplitHasIt(t *testing.T) {
	v := newVoters(t, 4, 50)
	v.split(a, d)
	v.run(termAndMargin)
	v.want(18, 6, 6, 18)
	if got := v.all[b].Tenure(v.now); got != (Tenure{On: true, Votes: 2, Needed: 3}) {
		t.Errorf("b has %+v", got)
	}
	v.epoch.Roster[c].Weight, v.epoch.Roster[d].Weight = 2, 2
	if got := v.epoch.TieBreaker(); got != 2 {
		t.Errorf("position %d breaks ties, want the first of the heaviest", got)
	}
}

func TestRulePortions_ANodeOutOfSightKeepsItsPortion(t *testing.T) {
	v := newVoters(t, 5, 100)
	v.stop(e)
	v.hears = func(from, to NodeID) bool { return from+to != a+b }
	v.run(termAndMargin)
	v.want(15, 15, 15, 15)
	want := []Portion{{e, a, 3 * unit}, {e, b, 3 * unit}, {e, c, 3 * unit}, {e, d, 3 * unit}}
	if got := v.all[c].Portions(v.now, 0); !slices.Equal(got, want) {
		t.Errorf("portions %v, want %v", got, want)
	}
}

func TestRuleVotesSaved_ARestartedVoterDoesNotChangeSidesAtOnce(t *testing.T) {
	for name, restart := range map[string]func(*voters){
		"with persisted state":    func(v *voters) { v.start(b, v.stop(b)) },
		"without persisted state": func(v *voters) { v.start(b, withoutState) },
		"twice":                   func(v *voters) { v.start(b, withoutState); v.start(b, v.stop(b)) },
	} {
		t.Run(name, func(t *testing.T) {
			v := newVoters(t, 3, 100)
			v.split(c)
			v.run(termAndMargin)
			restart(v)
			v.split(a)
			v.run(term)
			v.wantVote(b, c, NoVote)
			v.run(5 * round)
			v.wantVote(b, c, Alive)
		})
	}
}

func TestAFullDiskChangesNoVoteAndBlocksNoRow(t *testing.T) {
	v := newVoters(t, 3, 100)
	l := v.all[a]
	l.Hold(true)
	version := l.StoredVersion()
	v.stop(c)
	v.run(termAndMargin)
	v.want(12, 12)
	if l.StoredVersion() != version {
		t.Error("the next row waits for a save")
	}
	l.Hold(false)
	if !l.Remember(v.now) || !slices.Equal(l.Stored().Votes.Gone, []string{"c"}) {
		t.Errorf("no save is asked for, or it has %+v", l.Stored().Votes)
	}
	v.run(2 * round)
	v.want(18, 18)
}

func TestRuleBothRosters_AnAcknowledgedRosterMustAgreeToo(t *testing.T) {
	v := newVoters(t, 5, 100)
	v.all[e].DeferAck(model.Forever) // the change cannot complete
	v.adopt(softEpoch(2, v.epoch, 100, a, b, c))
	v.run(3 * round)
	v.split(b, c)
	v.run(termAndMargin)
	v.want(0, 0, 0) // a has a majority of the old roster only, b and c of the new one only
}

func TestNoShareFallsWhileTakeoverIsTurnedOnOrTheRosterGrows(t *testing.T) {
	v := newVoters(t, 2, -1)
	for _, members := range [][]NodeID{{a, b}, {a, b, c, d, e}} {
		v.adopt(softEpoch(v.epoch.ID.Version+1, v.epoch, 100, members...))
		for _, id := range members[2:] {
			v.start(id, withoutState)
		}
		for range termAndMargin / round {
			v.run(round)
			v.want(12, 12)
		}
		if v.all[b].Active() != v.epoch.ID {
			t.Fatalf("epoch %v is not active", v.epoch.ID)
		}
	}
}

func TestTakeoverIsNotInForceBeforeAllMembersKnowIt(t *testing.T) {
	v := newVoters(t, 3, -1)
	unaware := v.all[c]
	v.all[c] = nil
	v.adopt(softEpoch(2, v.epoch, 100, a, b, c))
	v.all[c] = unaware
	v.run(4 * termAndMargin)
	v.split(b)
	v.run(termAndMargin)
	if v.share(b) != 12*unit || v.share(c) != 12*unit || !v.all[b].AwaitsVotes() {
		t.Errorf("b and c enforce %d and %d", v.share(b), v.share(c))
	}
}

func TestWithoutTakeoverRowsAndStateHaveNoVotes(t *testing.T) {
	without, turnedOff := newVoters(t, 3, -1), newVoters(t, 3, 100)
	turnedOff.adopt(softEpoch(2, turnedOff.epoch, -1, a, b, c))
	turnedOff.run(termAndMargin)
	for _, v := range []*voters{without, turnedOff} {
		v.want(12, 12, 12)
		if l := v.all[a]; l.last.Tagged != nil || l.Stored().Votes != nil {
			t.Errorf("the row has %x and the persisted state %+v", l.last.Tagged, l.Stored().Votes)
		}
	}
}

func TestRuleHandover_ItWaitsForLoansAndThenFreesTheWholeBase(t *testing.T) {
	v := newVoters(t, 5, 0)
	v.busy = a
	v.run(5 * round)
	v.all[e].Leave()
	v.split(a)
	v.run(term / 2)
	v.wantVote(b, e, Alive)
	if !v.all[e].HandingOver(v.now) {
		t.Error("e would stop before its handover")
	}
	v.hears, v.busy = nil, -1
	v.run(6 * round)
	v.want(15, 15, 15, 15, 0)
	if v.all[e].HandingOver(v.now) {
		t.Error("e keeps waiting")
	}
}

// afterHandover makes c hand over its base and stop. It returns c's persisted state and last row.
func afterHandover(t *testing.T) (v *voters, state func(*Config), last *Row) {
	v = newVoters(t, 3, 50)
	v.all[c].Leave()
	v.run(3 * round)
	v.want(18, 18, 0)
	last = v.all[c].last
	return v, v.stop(c), last
}

func TestRuleHandoverEnds_TheNextIncarnationHasNoBaseBeforeTenure(t *testing.T) {
	v, memory, _ := afterHandover(t)
	v.start(c, memory)
	v.run(term / 2)
	v.want(18, 18, 0)
	if !v.all[c].Usable() {
		t.Fatal("c is still in quarantine, so this shows nothing")
	}
	v.run(termAndMargin - term/2)
	v.want(12, 12, 12)
}

func TestRuleHandoverEnds_OnlyTheVotersStateCarriesItOverARestart(t *testing.T) {
	v, _, last := afterHandover(t)
	v.start(a, v.stop(a))
	v.start(b, withoutState)
	v.all[b].Merge(v.now, last)
	v.run(termAndMargin)
	v.wantVote(a, c, Left)
	v.wantVote(b, c, Gone)
}

func TestADistrustedPeerGetsAndGivesNoVotes(t *testing.T) {
	v := newVoters(t, 3, 50)
	v.all[a].Distrust(c, true)
	v.all[c].Distrust(b, true)
	v.run(2 * termAndMargin)
	v.want(12, 12, 6)
}

func TestNoBallotOfOnePeerChangesAShare(t *testing.T) {
	seat := rapid.OneOf(rapid.ByteMax(15), rapid.Byte())
	rapid.Check(t, func(rt *rapid.T) {
		raw := append([]byte{rapid.Byte().Draw(rt, "flags")}, rapid.SliceOfN(seat, 0, 12).Draw(rt, "rest")...)
		v := newVoters(t, 3, 50)
		r := *v.all[b].Publish(v.now, 0)
		r.Tagged = Tagged(nil).With(TagTakeover, raw)
		got := v.all[a].Merge(v.now, &r)
		v.all[a].Control(v.now)
		if (got == Applied) != ballot.Ballot(raw).WellFormed(v.epoch.model()) || v.share(a) != 12*unit {
			rt.Errorf("the row is %v, and the share %d", got, v.share(a))
		}
	})
}
