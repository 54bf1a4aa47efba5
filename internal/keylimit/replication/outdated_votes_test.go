package replication_test

import (
	"testing"

	"github.com/subak-io/subak/internal/keylimit/wire"
)

func TestARoundIsRepeatedEarlyOnlyIfAVoterHasCaughtUpSinceItsVote(t *testing.T) {
	for _, tc := range []struct {
		name          string
		before, after wire.Weight // what b announces
		vote          wire.Weight
		rounds        int
	}{
		{"it has caught up since", wire.CatchingUp, wire.CaughtUp, wire.CatchingUp, 1},
		{"it is still catching up", wire.CatchingUp, wire.CatchingUp, wire.CatchingUp, 0},
		{"its table is full", wire.CaughtUp, wire.CaughtUp, wire.NoWeight, 0},
	} {
		n, b, c, k := voted(t)
		c.become(wire.Demoted)
		b.hello.Weight = tc.before
		b.announce()
		n.run(tick)
		n.request(k, 1)
		b.voteOn(all[wire.Proposal](b)[0], tc.vote)
		b.hello.Weight = tc.after
		b.announce()
		n.run(5 * tick)
		if got := len(all[wire.Proposal](b)); got != tc.rounds {
			t.Errorf("%s: %d further rounds, want %d", tc.name, got, tc.rounds)
		}
	}
}

func TestARoundWaitsForAReliableVoterAlthoughADemotedOneHasVoted(t *testing.T) {
	n, b, c, k := voted(t)
	c.hello.Weight = wire.CatchingUp
	c.become(wire.Demoted)
	n.run(tick)
	o := n.request(k, 1)
	c.voteOn(all[wire.Proposal](c)[0], wire.CatchingUp)
	c.hello.Weight = wire.CaughtUp
	c.announce()
	n.run(5 * tick)
	proposals := all[wire.Proposal](b)
	b.voteOn(proposals[0], wire.CaughtUp)
	if len(proposals) != 1 || !o.OK {
		t.Errorf("%d rounds, and the verdict %+v", len(proposals), o)
	}
}
