// Package replication implements one node's part of the protocol that counts keys across a cluster.
//
// The package does no I/O. Callers pass in the time, in nanoseconds of a monotonic clock, and
// packets leave through Config.Send. A [Core] is not safe for concurrent use; keylimit.Counter adds
// the lock. Comments cite the rules in docs/internals/protocol.md by name.
//
// # Ownership and replication
//
// A key hashes to one of 4,096 slots. Rendezvous hashing over the live members gives each slot an
// owner, which counts its keys, and a replica, which has a copy and serves while the owner is
// unresponsive (view.go). The owner sends changed counts to the replica every 100 ms, and every
// node sends entire slots to each new owner or replica (replicator.go). A joining node becomes an
// owner only after it has received its slots.
//
// Any other node is a requester for the key: it requests tokens from the owner (requester.go,
// remotekey.go, owner.go). For a busy key it also leases extra tokens, and admits later requests
// from them locally (leases.go, returns.go). If the round trip to the owner exceeds Tuning.Wait,
// the owner is "far". The requester then does not wait, but admits requests optimistically, and
// reports their cost as a debt.
//
// There is no consensus on ownership, so two nodes may briefly both act as the owner. That is
// tolerable because a count is a set of grow-only shards (see package count). The invariants are:
//
//   - Only the node with a shard's write right increments it (rights.go), so concurrent owners use
//     different shards, and their counts add up when they are merged. count/rights.go has the
//     exception that bounds the number of shards.
//   - An owner counts tokens before it grants them. A lost response can waste tokens, but never
//     creates any.
//   - An owner recalls leased tokens before it refuses a request, so that a key below its limit is
//     not refused.
//   - Between two responses, a requester optimistically admits at most 1/N of the key's remaining
//     units with N serving nodes (1/4 if it is the only lessee and N is larger), but at least one
//     request.
//   - A partition with fewer than half of the members uses only its fraction of a key's remaining
//     units.
//
// # Example of ownership
//
// A key may use 1,200 units an hour. Node a is its owner, b is the replica, and c is a requester
// near a.
//
//  1. a admits 300 requests, and counts them in its shard A = 300. Within 100 ms, b has a copy.
//  2. c needs 1 token, and requests a lease of 40 more. a sets A = 341, copies A to b at once,
//     and grants 41 tokens. c spends 10 of the leased tokens, and reports that 30 are left.
//  3. a admits 859 more requests, so A = 1,200. Before it refuses the next one, it recalls the
//     lease. c returns 30 tokens, which a records in a refund shard A' = 30.
//  4. a admits 5 requests, so A = 1,205, and crashes before the next copy.
//  5. b takes over. It has no write right to A, so it counts in a new shard B, and admits
//     1,200 - (1,200 - 30) = 30 requests.
//
// The key has used 1,205 units. The excess is what a admitted after its last copy.
//
// # Voting on strict counts
//
// A strict limit must never be exceeded, so it does not rely on ownership. It leases no tokens, and
// admits nothing optimistically. The owner acts as a proposer: it grants tokens only after a quorum
// of the members (the voters) has recorded them. Each vote returns the voter's earlier shards of
// the key, so one round trip is both the read and the write (proposer.go, voter.go). The invariants
// are:
//
//   - The units of a shard are numbered, and no number is granted twice. A round claims a range of
//     numbers, and fails if a voter has already recorded any of them.
//   - A round commits only if the sum of all shards that the proposer and the voters have fits the
//     limit.
//   - A quorum is a majority of caught-up voters, or else all voters. Any two quorums share a
//     voter, which reports the earlier round's count to the later round.
//   - Votes are kept in memory. So after a restart or a roster change, a voter counts towards a
//     majority only once it has caught up: it has received the counts of a member of every earlier
//     majority (transfer.go), or has restored its state from a clean stop (marker.go).
//
// The comment on type voter has the details of catching up. Only an accepted loss (waiting.go) or a
// new cluster lineage lets a voter go without the counts of earlier majorities.
//
// # Example of voting
//
// A key may use 20 units a month, and all voters a, b and c have its shard S = 18. The link between
// a and c fails, and both act as the owner.
//
//  1. a needs 2 tokens, and proposes S = 20, which claims the numbers 19 and 20. b records 20,
//     and votes with its earlier value 18. a and b are a majority, so a grants the tokens.
//  2. c still has S = 18, needs 1 token, and proposes S = 19. b votes with S = 20.
//  3. The number 19 is taken, so c's round fails. c has merged S = 20, and refuses the request.
//
// Had c proposed a new shard T = 1 instead, the sum 20 + 1 would have failed the round.
//
// # Other files
//
//   - core.go, turn.go: the API, packet dispatch, timers and the node's lifecycle
//   - cluster.go, link.go: heartbeats, failure detection and reliable delivery
//   - fastpath.go, probe.go: the common request, and checks that take no tokens
//   - flood.go, deferred.go: floods of new keys, and requests from peers that are not live yet
//   - saved.go: exporting and importing counts for disks and snapshots
package replication

import (
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// Config configures one incarnation of a node, that is, one run of its process.
type Config struct {
	Name        string
	Incarnation uint64 // must differ at every start, and must not be 0
	Random      func() uint64
	// Send passes a packet to the network, which may drop it. It must not retain the bytes or call
	// the Core.
	Send func(peer string, packet []byte)
	// Slots is 0 in production. A simulation can run faster by setting it, if all its IDs lie in
	// the first Slots slots.
	Slots int
	Tuning
}

// Tuning holds the settings that may change while a node runs.
type Tuning struct {
	// MaxShards bounds the node's table, including replicated shards. Strict limits have a second
	// table of this size.
	MaxShards int
	// Wait is the longest round trip to an owner that a request waits for. With a more distant
	// ("far") owner, requests are admitted optimistically, unless the limit is strict.
	Wait time.Duration
}

// Request is a client request's charge against one count of one key.
type Request struct {
	ID   uint64 // a nonzero hash of key and limit; its top bits select the slot, and thus the owner
	Rule count.Rule
	Cost int64 // 0 only checks whether any units remain
}

// Verdict is the decision on a Request.
type Verdict struct {
	OK        bool
	Cause     wire.Cause    // the reason for a refusal
	Tag       uint32        // the shard that was charged; pass it to Correct
	Remaining int64         // excludes tokens that are leased to other nodes
	Reset     time.Duration // see count.Key.Reset
	Retry     time.Duration // the time until a refused request may succeed
}

// Waiter is a client request that is waiting for a response from the key's owner.
type Waiter struct {
	// Done is called exactly once with the verdict. It must not call the Core.
	Done  func(Verdict)
	cost  int64
	since int64
	probe bool // the request takes no tokens; see probe.go
}

// Core is the protocol state machine of one node. It combines the node's roles: owner, requester,
// replicator, proposer and voter.
type Core struct {
	cluster    *cluster
	counts     *count.Counts
	replicator *replicator
	voter      *voter
	proposer   *proposer
	owner      *owner
	requester  *requester

	// Buffers for the item that is being decoded. As local variables, they would be heap-allocated
	// or too large for the stack.
	request     wire.TokenRequest
	tokenReturn wire.TokenReturn
	vote        wire.Vote

	reader   *wire.Coder
	deferred []deferredRequest
	leaving  bool
	tickedAt int64
}

// New returns a Core without counts, with the given membership roster.
func New(cfg Config, now int64, members []string) *Core {
	c := &Core{cluster: newCluster(cfg, now), reader: wire.NewReader(), tickedAt: now}
	c.counts = count.New(cfg.MaxShards, true, cfg.Random)
	strict := count.New(cfg.MaxShards, false, cfg.Random)
	c.replicator = &replicator{cluster: c.cluster, counts: c.counts, rights: rights{cluster: c.cluster, counts: c.counts}}
	c.voter = &voter{cluster: c.cluster, counts: strict}
	c.proposer = &proposer{cluster: c.cluster, voter: c.voter, counts: strict, keys: map[uint64]*strictKey{}, quorumAt: now}
	c.owner = newOwner(c.cluster, c.replicator, c.proposer)
	c.requester = &requester{cluster: c.cluster, counts: c.counts, keys: map[uint64]*remoteKey{}, balanceCache: newBalanceCache(len(c.cluster.slots))}
	c.SetMembers(now, members)
	return c
}

// SetMembers sets the membership roster: the nodes that may own keys, and that vote on strict
// counts. This node need not be among them. Each change must have been agreed by a majority of the
// previous roster.
func (c *Core) SetMembers(now int64, names []string) {
	c.cluster.now = now
	if c.cluster.setMembers(names) {
		c.voter.newRoster()
		c.advanceState()
	}
}

// Tune changes the tuning.
func (c *Core) Tune(t Tuning) {
	c.cluster.Tuning = t
	c.counts.SetCapacity(t.MaxShards)
	c.proposer.counts.SetCapacity(t.MaxShards)
}

// Take admits or refuses a request if that is possible without waiting for another node. Otherwise
// it takes no tokens and returns false for decided, and the caller must call Wait. r.Rule must be
// valid.
func (c *Core) Take(now int64, r *Request) (v Verdict, decided bool) {
	if c.TakeFast(now, r, &v) {
		return v, true
	}
	c.cluster.now = now
	if r.Cost > r.Rule.Capacity() {
		return Verdict{Cause: wire.TooLarge}, true
	}
	if len(c.cluster.members) == 0 { // the node has not joined a cluster, so no node would count the key
		return Verdict{Cause: wire.Unreachable, Retry: time.Second}, true
	}
	to, substitute := c.cluster.route(r.ID)
	if to == c.cluster.self && !r.Rule.Strict {
		return c.owner.take(r, substitute)
	}
	if c.requester.flooded(r.ID, to) {
		if v, decided = c.takeInFlood(r); decided {
			return v, true
		}
	}
	return c.requester.take(r, to)
}

// Wait requests tokens from the owner for a request that Take did not decide. A later call on the
// Core invokes w.Done.
func (c *Core) Wait(now int64, r *Request, w *Waiter) {
	c.cluster.now = now
	w.cost, w.since, w.probe = r.Cost, now, false
	c.requester.wait(r, w)
}

// Timeout decides a waiting request locally, because its deadline has passed. It does nothing if
// the request is already decided.
func (c *Core) Timeout(now int64, id uint64, w *Waiter) {
	c.cluster.now = now
	c.requester.timeout(id, w)
}

// Correct adjusts the cost of an admitted request by r.Cost, which may be negative. tag comes from
// the request's verdict. An increase is always counted, as a debt if necessary.
func (c *Core) Correct(now int64, r *Request, tag uint32) {
	c.cluster.now = now
	if to, substitute := c.cluster.route(r.ID); to == c.cluster.self && !r.Rule.Strict {
		c.owner.correct(r, tag, substitute)
	} else if !r.Rule.Strict && c.requester.flooded(r.ID, to) {
		c.owner.correct(r, tag, true)
	} else {
		c.requester.correct(r, tag)
	}
}

// Inspect returns a key's state without taking tokens, if this node owns the key and the limit is
// not strict. Otherwise, the caller must Wait with a request of cost 0.
func (c *Core) Inspect(now int64, r *Request) (v Verdict, isOwner bool) {
	c.cluster.now = now
	if to, _ := c.cluster.route(r.ID); to != c.cluster.self || r.Rule.Strict {
		return Verdict{}, false
	}
	return c.owner.take(&Request{ID: r.ID, Rule: r.Rule}, false)
}

// OwnerOf returns the name of the node that counts a key, or "" while there is none.
func (c *Core) OwnerOf(id uint64) string {
	if to, _ := c.cluster.route(id); to != nil {
		return to.name
	}
	return ""
}

// IsSoleOwner reports whether this node owns a key, and the cluster has been stable for so long
// that no other node can be counting it.
func (c *Core) IsSoleOwner(id uint64) bool {
	to, substitute := c.cluster.route(id)
	return to == c.cluster.self && !substitute && c.cluster.stable()
}

// Leave starts a graceful shutdown, which hands this node's slots over. The node continues to
// decide requests.
func (c *Core) Leave() { c.leaving = true }

// Left reports whether the graceful shutdown is complete: the remaining nodes, if any, have all of
// this node's counts, tokens and debts.
func (c *Core) Left() bool {
	cl := c.cluster
	return c.leaving && cl.state() == wire.Guest && cl.now-cl.stateAt > silenceTimeout && // lets packets that are in flight to this node arrive
		!c.counts.Changed() && c.replicator.rights.done() && c.requester.drained() && !c.owner.relaying() && cl.delivered() &&
		!c.voter.transferPending()
}

// Ready reports whether the node has received the counts of the keys that it owns, and the counts
// that it needs to vote on strict limits. A rolling restart can then proceed to the next node. The
// strict counts may depend on absent nodes, so Ready waits only briefly for them.
func (c *Core) Ready() bool {
	s := c.cluster.state()
	return (s == wire.Serving || s == wire.Guest && !c.cluster.self.member) &&
		(c.voter.caughtUp || c.cluster.now-c.cluster.began > 2*roundTimeout)
}
