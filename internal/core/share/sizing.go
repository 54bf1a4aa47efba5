package share

import (
	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/core/local"
	"github.com/subak-io/subak/internal/sharedbucket"
)

// A node keeps most of its token bucket when it lends its rate, and says so in its row. A node whose proxies
// claim whole bursts cannot do that, because it creates a bucket for any rate that it borrows.
// A loan to such a node takes its part of the lender's
// bucket with it (rule "capacity-with-rate").

// Sizing is how this node sizes its buckets, and what it knows about the sizing of its peers.
type Sizing struct {
	node *local.Node
	set  *Set

	claims *sharedbucket.WholeBursts

	// byRate is set while the node does not announce that it keeps its buckets. Its buckets
	// follow its rate from byRateFrom on.
	byRate     bool
	byRateFrom int64
	leaving    bool

	// As of the last Settle: the other members whose buckets follow their rate, and whether this node
	// exchanges tokens with any member.
	peersByRate []ledger.NodeID
	anyKeeps    bool
}

// Begin must be called before the node's first row. If a claim is in force already, the buckets follow
// their rate at once, because no peer has lent this process anything.
func (z *Sizing) Begin(now int64, claims *sharedbucket.WholeBursts) {
	z.claims = claims
	z.byRate = claims.Update(now, true)
	z.byRateFrom = now
}

// followClaims makes the buckets follow their rate for as long as a proxy claims whole bursts.
//
// Peers keep the buckets of the rate that they have lent to this node. So the node first stops announcing
// that it keeps its own, and waits until those loans and its grants have ended. The way back needs no wait:
// the proxies' tokens have expired with their claim, and the buckets shrink before the next row is sent.
func (z *Sizing) followClaims(now int64) {
	claimed := z.claims.Update(now, z.followsRate(now))
	if claimed == z.byRate {
		return
	}
	z.byRate = claimed
	z.byRateFrom = now + 2*max(z.node.Term.Nanoseconds(), sharedbucket.Term)
	z.node.Urgent = true
	z.set.MarkAll()
}

func (z *Sizing) followsRate(now int64) bool { return z.byRate && now >= z.byRateFrom }

func (z *Sizing) keepsBucket(id ledger.NodeID) bool {
	_, part := z.node.PeerPart(id, ledger.TagBuckets)
	return part != nil
}

// read updates what the node knows about the sizing of its peers.
func (z *Sizing) read(now int64) {
	z.followClaims(now)
	kept := z.anyKeeps
	z.peersByRate = z.peersByRate[:0]
	z.anyKeeps = false
	for _, m := range z.node.Epoch.Roster {
		switch {
		case m.ID == z.node.ID:
		case !z.keepsBucket(m.ID):
			z.peersByRate = append(z.peersByRate, m.ID)
		case !z.byRate && !z.anyKeeps:
			z.anyKeeps = z.node.Pos >= 0 && !z.node.Ledger.Frozen() && z.node.Ledger.Live(now, m.ID)
		}
	}
	// A change of the configuration may move this node's base to a peer that does not wait for
	// capacity to settle. So may a stop, by a handover.
	if z.leaving || len(z.peersByRate) > 0 && z.node.Ledger.Active() != z.node.Epoch.ID {
		z.anyKeeps = false
	}
	if z.anyKeeps != kept {
		z.set.MarkAll()
	}
}

// exchanges reports whether the node may request and grant tokens of a bucket that holds one burst.
func (z *Sizing) exchanges(b *Budget) bool {
	return z.anyKeeps && !b.Paused() && !b.hasShortBurst() && !b.keepsTokensForTurns()
}

// grantsEnd returns the time by which this node's grants for some budgets have expired, if some peer
// would not wait for that before it uses this node's base. Otherwise it returns 0.
func (z *Sizing) grantsEnd(now int64, budgets ...*Budget) (end int64) {
	for _, b := range budgets {
		if len(z.peersByRate) > 0 && !b.Pace().Kind.HoldsPeriod() {
			end = max(end, b.shared.account.GrantsEnd(now))
		}
	}
	return end
}

// lendingFloor returns the rate that the node must not lend, because some peer would get the
// capacity with the rate while other peers are still using it.
func (z *Sizing) lendingFloor(now int64, b *Budget) allocator.Rate {
	if len(z.peersByRate) == 0 {
		return 0
	}
	return allocator.Rate(b.shared.account.RateWithheld(now))
}
