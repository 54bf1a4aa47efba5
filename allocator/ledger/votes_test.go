package ledger

import (
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
)

// newIdleVoters returns three members that have had no demand for a long time.
func newIdleVoters(t *testing.T) *voters {
	v := newVoters(t, 3, 50)
	v.busy = e
	v.run(2 * termAndMargin)
	return v
}

// withSecondBudget adds a budget, and activates that change.
func (v *voters) withSecondBudget(takeover bool) {
	ep := softEpoch(2, v.epoch, 50, a, b, c)
	ep.Budgets = append(ep.Budgets, BudgetBase{Name: "search", Classes: 1, Base: ep.Budgets[0].Base, Takeover: takeover})
	v.adopt(ep)
	v.run(5 * round)
}

// send passes a node's next row to one peer.
func (v *voters) send(from, to NodeID) {
	v.all[to].Merge(v.now, v.all[from].Publish(v.now, 0))
	v.all[to].Control(v.now)
}

func TestAnIdleClusterIsQuietUntilANodeNeedsItsVotesRenewed(t *testing.T) {
	for name, tc := range map[string]struct {
		atB   func(*voters)
		needs bool
	}{
		"nothing":                    {func(*voters) {}, false},
		"demand":                     {func(v *voters) { v.all[b].SetDemand(0, []allocator.Rate{unit}) }, true},
		"demand without takeover":    {func(v *voters) { v.all[b].SetDemand(1, []allocator.Rate{unit}) }, false},
		"a delegation to a proxy":    {func(v *voters) { v.all[b].RenewOften(v.now) }, true},
		"its votes are about to end": {func(v *voters) { v.now += int64(term * 4 / 5) }, true},
	} {
		v := newIdleVoters(t)
		v.withSecondBudget(false)
		v.run(2 * termAndMargin)
		tc.atB(v)
		due := v.all[b].VotesDue(v.now)
		v.send(b, a)
		v.send(b, a)
		if got := []bool{due, !v.all[b].Quiet(), v.all[a].VotesDue(v.now), !v.all[a].Quiet()}; slices.Contains(got, !tc.needs) {
			t.Errorf("%s: b's row is due, b is busy, a's row is due, a is busy: %v", name, got)
		}
		// Rows now flow at every tick, so no further reason makes one due earlier.
		v.send(a, b)
		v.send(b, a)
		v.all[a].RenewOften(v.now)
		if got := v.all[a].VotesDue(v.now); got == tc.needs {
			t.Errorf("%s: after its response, a's row is due: %v", name, got)
		}
	}
}

func TestANodeWakesWhenTakeoverChangesWithoutARow(t *testing.T) {
	v := newIdleVoters(t)
	l, start := v.all[a], v.now
	l.DeferPortions(start + 100*ms)
	l.DeferHandover(start + 200*ms)
	l.Control(v.now)
	wantNext := func(what string, after int64) {
		t.Helper()
		if v.now = l.NextEvent(v.now); v.now != start+after {
			t.Fatalf("%s: the next event is after %d ns, want %d", what, v.now-start, after)
		}
		l.Control(v.now)
	}
	wantNext("portions are allowed", 100*ms)
	wantNext("tenure ends", int64(term-guard))
	wantNext("the peers are gone", leaseWait(l, term))
	if !l.VotesDue(v.now) {
		t.Error("the new votes are not due")
	}
	l.Publish(v.now, 0)
	wantNext("its own votes are counted", leaseWait(l, term)+1)

	v = newIdleVoters(t)
	l, start = v.all[a], v.now
	l.DeferHandover(start + 200*ms)
	l.Leave()
	l.Control(v.now)
	wantNext("the handover is allowed", 200*ms)
}

func TestANodeTakesNoPortionWhileThatIsDeferredOrItIsFrozen(t *testing.T) {
	v := newVoters(t, 3, 50)
	v.stop(c)
	until := v.now + int64(termAndMargin) + ms
	v.all[a].DeferPortions(until)
	v.all[a].DeferPortions(0)
	v.run(termAndMargin)
	wantCeiling := func(when string, units allocator.Rate) {
		t.Helper()
		v.all[a].Control(v.now)
		if got := v.all[a].Ceiling(v.now, 0); got != units*unit {
			t.Errorf("%s: the ceiling is %d, want %d units", when, got, units)
		}
	}
	wantCeiling("while deferred", 12)
	if got, want := v.all[b].Portions(v.now, 0), []Portion{{c, b, 3 * unit}}; !slices.Equal(got, want) {
		t.Errorf("b reports the portions %v, want %v", got, want)
	}
	v.now = until
	wantCeiling("afterwards", 15)
	v.all[a].Freeze(true)
	wantCeiling("while frozen", 12)
}

func TestRuleOwnFraction_APortionFollowsAHigherLimitToo(t *testing.T) {
	for scales, want := range map[bool]allocator.Rate{true: 30, false: 15} {
		v := newVoters(t, 3, 50)
		v.stop(c)
		v.run(termAndMargin)
		doubled := withBases(2, v.epoch, 24, 24, 24)
		doubled.Scales = scales
		v.adopt(doubled)
		v.all[a].Control(v.now)
		if got := v.all[a].Ceiling(v.now, 0); got != want*unit {
			t.Errorf("scales %v: the ceiling is %d, want %d units", scales, got, want)
		}
	}
}

func TestADeadNodeIsVotedGoneUntilItsRemovalIsActive(t *testing.T) {
	v := newVoters(t, 3, 100)
	v.stop(c)
	v.run(termAndMargin)
	removal := softEpoch(2, v.epoch, 100, a, b)
	removal.Budgets[0].Base = []allocator.Rate{18 * unit, 18 * unit}
	removal.Forced = map[NodeID]uint64{c: v.all[a].HighestOf(c)}
	v.adopt(removal)
	for v.all[a].Active() != removal.ID {
		v.run(round)
		v.want(18, 18)
		if got := v.all[b].VoteOf(a, c); got != Gone && v.all[a].Active() != removal.ID || v.now > int64(10*term) {
			t.Fatalf("at %d b sees the vote %v", v.now, got)
		}
	}
	v.run(round)
	v.wantVote(a, c, NoVote)
	for _, want := range [][]string{{"c"}, nil} { // the state has the vote for as long as it may count
		if got := v.all[a].Stored().Votes.Gone; !slices.Equal(got, want) {
			t.Errorf("at %d the state has votes against %v, want %v", v.now, got, want)
		}
		v.run(termAndMargin)
	}
}

func TestOnlyAMemberThatIsNewToTheVotingGetsATermToAppear(t *testing.T) {
	for name, tc := range map[string]struct {
		before  int64 // the soft percentage
		members []NodeID
		absent  NodeID
		want    Vote
	}{
		"a member that joins":        {50, []NodeID{a, b, c, d}, d, NoVote},
		"takeover is turned on":      {-1, []NodeID{a, b, c}, c, NoVote},
		"a member that was voted on": {50, []NodeID{a, b, c}, c, Gone},
	} {
		t.Run(name, func(t *testing.T) {
			v := newVoters(t, 3, tc.before)
			v.run(termAndMargin)
			v.stop(c)
			v.run(term - round)
			v.adopt(softEpoch(2, v.epoch, 50, tc.members...))
			v.run(term)
			v.wantVote(a, tc.absent, tc.want)
			v.run(2 * round)
			v.wantVote(a, tc.absent, Gone)
		})
	}
}

func TestTenureCountsTheVotesOfTheRosterWithTheFewestToSpare(t *testing.T) {
	v := newVoters(t, 4, 50)
	want := func(when string, votes, needed int) {
		t.Helper()
		if got := v.all[b].Tenure(v.now); got.Votes != votes || got.Needed != needed {
			t.Errorf("%s: got %+v, want %d of %d", when, got, votes, needed)
		}
	}
	want("four members, of which a has two votes", 5, 3)
	v.all[d].DeferAck(1 << 60)
	first := v.epoch
	for i, step := range []struct {
		percent       int64
		members       []NodeID
		votes, needed int
	}{{-1, []NodeID{b, c, d}, 5, 3}, {50, []NodeID{b, c, d}, 3, 2}, {50, []NodeID{a, b, c, d}, 3, 2}} {
		v.adopt(softEpoch(uint64(2+i), first, step.percent, step.members...))
		v.run(3 * round)
		want("during a change", step.votes, step.needed)
	}
}

func TestRuleVotesSaved_TheStateKeepsVotesForAsLongAsTheyMayCount(t *testing.T) {
	v := newVoters(t, 3, 50)
	state := v.stop(a)
	v.start(a, func(cfg *Config) {
		state(cfg)
		cfg.Term = term / 2
	})
	l := v.all[a]
	for _, want := range []time.Duration{term, term / 2} {
		v.run(term * 3 / 4)
		if got := l.Stored().Votes.Term; got != want || l.Remember(v.now) != (want != term) {
			t.Errorf("at %d the stored term is %v, want %v; a save is useful: %v", v.now, got, want, l.Remember(v.now))
		}
	}

	v = newIdleVoters(t)
	v.adopt(softEpoch(2, v.epoch, -1, a, b, c))
	v.run(term / 2)
	if l := v.all[a]; l.Active() != v.epoch.ID || l.Stored().Votes == nil || l.VoteOf(a, b) != NoVote {
		t.Errorf("just after takeover was turned off, the state is %+v", l.Stored())
	}
}

func TestABallotOfAliveVotesTakesOneByteAlsoDuringAChange(t *testing.T) {
	v := newIdleVoters(t)
	v.all[c].DeferAck(1 << 60)
	for _, ep := range []*Epoch{v.epoch, softEpoch(2, v.epoch, 50, a, b, c), softEpoch(3, v.epoch, 50, a, b)} {
		v.adopt(ep)
		v.run(3 * round)
		if got := v.all[a].Publish(v.now, 0).Tagged.Part(TagTakeover); len(got) != 1 {
			t.Errorf("under epoch %v the ballot is %x", ep.ID, got)
		}
	}
	v.wantVote(a, c, NoVote) // it is being removed
	if got := v.all[a].VoteOf(b, b); got != NoVote {
		t.Errorf("b votes %v on itself", got)
	}
}

func TestNoRowIsDueToWithdrawAVoteOrFromASupersededIncarnation(t *testing.T) {
	v := newIdleVoters(t)
	l := v.all[a]
	l.Distrust(c, true)
	if l.VotesDue(v.now) {
		t.Error("a row is due, although the vote will expire")
	}
	successor := *l.Publish(v.now, 0)
	successor.Inc++
	l.Merge(v.now, &successor)
	l.RenewOften(v.now)
	if l.VotesDue(v.now) {
		t.Error("a row is due, although the node may publish none")
	}
}

func TestRuleBothRosters_ANodeDependsOnTheVotesOfANewEpochAsSoonAsThatCostsNothing(t *testing.T) {
	for name, tc := range map[string]struct {
		before  int64 // the soft percentage
		prepare func(*voters, *Epoch)
		awaits  bool
	}{
		"takeover is turned on":         {-1, func(*voters, *Epoch) {}, false},
		"the same, while saves fail":    {-1, func(v *voters, ep *Epoch) { v.adopt(ep); v.all[a].Hold(true) }, true},
		"the same, with a dead node":    {-1, func(v *voters, ep *Epoch) { v.stop(c); ep.Forced = map[NodeID]uint64{c: MaxIncarnation} }, false},
		"a change while a node is gone": {50, func(v *voters, _ *Epoch) { v.stop(c); v.run(termAndMargin) }, false},
	} {
		v := newVoters(t, 3, tc.before)
		ep := softEpoch(2, v.epoch, 50, a, b, c)
		tc.prepare(v, ep)
		v.adopt(ep)
		v.run(3 * round)
		if got := v.all[a].AwaitsVotes(); got != tc.awaits {
			t.Errorf("%s: the node awaits votes: %v", name, got)
		}
	}
}

func TestRuleBothRosters_NoAcknowledgementWhileALoanOutlastsTheVotes(t *testing.T) {
	v := newVoters(t, 3, -1)
	v.busy = a
	v.run(5 * round)
	v.adopt(softEpoch(2, v.epoch, 100, a, b, c))
	for l := v.all[b]; l.Active() != v.epoch.ID; {
		v.run(round)
		if _, loansEnd := l.Fallback(0); l.Standing().Acked && loansEnd > l.Tenure(v.now).Until || v.now > int64(5*term) {
			t.Fatalf("at %d the loans end at %d, and the node has %+v", v.now, loansEnd, l.Tenure(v.now))
		}
	}
}

func TestRuleSoftPartExpires_StepsNeedNoControlAfterAPause(t *testing.T) {
	v := newVoters(t, 3, 50)
	v.now += int64(term)
	v.want(6, 6, 6)
}
