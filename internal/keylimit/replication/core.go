// Package replication decides the limits of keys over a cluster: all that one node does for them.
//
// Every key has a home, the one node that counts it (view.go). Other nodes ask the home for
// tokens, and spend them (asker.go, holder.go). The home grants them, and recalls those that lie
// unused before it refuses (home.go, loans.go, returns.go). It sends copies of its counts to the
// node that would follow it, and all counts to a node that joins (copier.go). The right to increment
// a count moves with it (rights.go).
//
// Nodes may briefly disagree on a home. Both then count, and the counts add up. A strict limit
// does not rely on the home at all: a majority of the members records every count before its
// tokens are granted (rounds.go), and a member that lost its memory has no full vote until it has
// caught up (council.go).
//
// The package is pure. It is told the time, in ns of a clock that never steps back, and calls
// Config.Send. A Core is not safe for concurrent use.
package replication

import (
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// Config describes one life of a node.
type Config struct {
	Name        string
	Incarnation uint64 // differs at every start; not 0
	Random      func() uint64
	// Send hands a packet to the network, which may lose it. It must not keep the bytes, or call
	// the Core.
	Send func(peer string, packet []byte)
	// Slots is 0, but in simulations whose IDs all lie in that many first slots. They run faster so.
	Slots int
	Tuning
}

// Tuning is what may change while a node runs.
type Tuning struct {
	// MaxShards bounds the node's table, copies included. Strict limits have a second one of this size.
	MaxShards int
	// Wait is the longest round trip to a home that a request waits for, unless its limit is strict.
	Wait time.Duration
}

// Request is a demand on one limit of one key.
type Request struct {
	ID   uint64 // a hash of key and limit, not 0; its top bits choose the home
	Rule count.Rule
	Cost int64 // 0 only asks whether anything is left
}

// Verdict decides a request.
type Verdict struct {
	OK        bool
	Cause     wire.Cause    // of a refusal
	Tag       uint32        // for Correct
	Remaining int64         // without the tokens that other nodes hold
	Reset     time.Duration // see count.Key.Reset
	Retry     time.Duration // after a refusal
}

// Waiter is a request that waits for the key's home.
type Waiter struct {
	// Done gets the verdict, once. It must not call the Core.
	Done  func(Verdict)
	cost  int64
	since int64
	probe bool // it takes nothing; see probe.go
}

// Core is one node.
type Core struct {
	cluster    *cluster
	counts     *count.Counts
	replicator *replicator
	voter      *voter
	proposer   *proposer
	owner      *owner
	requester  *requester

	// The item that is being read. As a variable it would be allocated, or too large for the stack.
	request     wire.TokenRequest
	tokenReturn wire.TokenReturn
	vote        wire.Vote

	reader   *wire.Coder
	deferred []deferredRequest
	leaving  bool
	tickedAt int64
}

// New returns a node that has no counts, among these members.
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

// SetMembers sets the roster: the nodes that may be homes, and that vote. This node need not be
// among them. Each change must have been agreed by a majority of the roster before it.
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

// Take decides a request if that needs no answer from another node. If it does, nothing has been
// taken, and the caller goes on with Wait. The rule must be valid.
func (c *Core) Take(now int64, r *Request) (v Verdict, decided bool) {
	if c.TakeFast(now, r, &v) {
		return v, true
	}
	c.cluster.now = now
	if r.Cost > r.Rule.Capacity() {
		return Verdict{Cause: wire.TooLarge}, true
	}
	if len(c.cluster.members) == 0 { // the node does not know its cluster, so nobody would count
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

// Wait asks the home for a request that Take did not decide. Some later call tells the waiter.
func (c *Core) Wait(now int64, r *Request, w *Waiter) {
	c.cluster.now = now
	w.cost, w.since, w.probe = r.Cost, now, false
	c.requester.wait(r, w)
}

// Timeout decides a request that cannot wait any longer, unless it has been decided.
func (c *Core) Timeout(now int64, id uint64, w *Waiter) {
	c.cluster.now = now
	c.requester.timeout(id, w)
}

// Correct changes the cost of an admitted request by r.Cost, which may be negative. tag is from its
// verdict. More is always counted, as a debt if need be.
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

// Inspect returns the standing of a key without taking anything, if this node is its home. Elsewhere
// a request of cost 0 gives it.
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

// IsSoleOwner reports whether this node is a key's home, and no other node can be counting the key.
func (c *Core) IsSoleOwner(id uint64) bool {
	to, substitute := c.cluster.route(id)
	return to == c.cluster.self && !substitute && c.cluster.stable()
}

// Leave begins a planned stop. The node decides requests as before.
func (c *Core) Leave() { c.leaving = true }

// Left reports whether other nodes have all that this one knew, as far as there are any.
func (c *Core) Left() bool {
	cl := c.cluster
	return c.leaving && cl.state() == wire.Guest && cl.now-cl.stateAt > silenceTimeout && // for what is on its way here
		!c.counts.Changed() && c.replicator.rights.done() && c.requester.drained() && !c.owner.relaying() && cl.delivered() &&
		!c.voter.transferPending()
}

// Ready reports whether the node has its counts, and a vote that lets the next node restart. It
// waits only briefly for the vote, which may need nodes that are not there.
func (c *Core) Ready() bool {
	s := c.cluster.state()
	return (s == wire.Serving || s == wire.Guest && !c.cluster.self.member) &&
		(c.voter.caughtUp || c.cluster.now-c.cluster.began > 2*roundTimeout)
}
