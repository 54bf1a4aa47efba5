package replication

import (
	"slices"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/table"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// A debt is added to a strict count without a vote, because its request has already been served.
// After a pause, this node's shard may lack what the key's substitute has added. Copies merge to the
// higher amount, so a debt on top of the outdated amount would be lost. The node therefore first
// reads the key's shards from a majority, with a proposal that claims no units.

// refresh is a token request with a debt that waits for the voters' shards.
type refresh struct {
	request pendingRequest
	round   uint64
	votes   int
}

// startRefresh reports whether the request now waits. A key without a shard needs no refresh,
// because its debt goes into a new one.
func (pr *proposer) startRefresh(a pendingRequest) bool {
	shards := pr.counts.Find(a.ID)
	i := slices.IndexFunc(shards, func(l table.Shard) bool { return l.End() > pr.now })
	if i < 0 || !pr.self.member || len(pr.members) == 1 || len(pr.refreshes) >= maxDeferred {
		return false
	}
	p := wire.Proposal{Round: pr.number(), Roster: pr.roster, Shard: count.CopyOf(pr.now, &shards[i])}
	p.Code(pr.begin(wire.KindProposal))
	pr.voter.broadcast(pr.otherMembers())
	pr.refreshes = append(pr.refreshes, refresh{request: a, round: p.Round, votes: 1})
	return true
}

// handleRefreshVote merges the shards in a vote, if a refresh waits for it.
func (pr *proposer) handleRefreshVote(from *peer, v *wire.Vote) {
	i := slices.IndexFunc(pr.refreshes, func(r refresh) bool { return r.round == v.Round && r.request.ID == v.ID })
	if i < 0 || !from.member {
		return
	}
	for _, shard := range v.Shards[:v.Len] {
		if shard.TTL > 0 {
			pr.counts.Merge(pr.now, shard, false)
		}
	}
	pr.refreshes[i].votes++
	pr.finishRefreshes()
}

// finishRefreshes accepts the requests that have a majority. It also accepts those that have timed
// out, before their senders repeat the debt.
func (pr *proposer) finishRefreshes() {
	pr.refreshes = slices.DeleteFunc(pr.refreshes, func(r refresh) bool {
		done := r.votes >= pr.majority() || pr.now-r.request.arrived > roundTimeout
		if done {
			pr.accept(r.request)
		}
		return done
	})
}
