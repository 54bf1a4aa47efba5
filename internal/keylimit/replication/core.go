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
	// PartRecordChanged is called when [Core.PartRecordToSave] has a new record. It must not call the Core,
	// and may be nil.
	PartRecordChanged func()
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
	// ("far") owner, requests are admitted from a local reserve or optimistically, unless the limit is strict.
	Wait time.Duration
}

// Request is a client request's charge against one count of one key.
type Request struct {
	ID   uint64 // an odd hash of key and limit; its top bits select the slot, and thus the owner
	Rule count.Rule
	Cost int64 // 0 only checks whether any units remain
}

// Verdict is the decision on a Request.
type Verdict struct {
	OK        bool
	Queues    bool          // the refused request of a class may wait for a token; see Intent
	Cause     wire.Cause    // the reason for a refusal
	Tag       uint32        // the shard that was charged; pass it to Correct
	Remaining int64         // excludes tokens that are leased to other nodes
	Reset     time.Duration // see count.Key.Reset
	Retry     time.Duration // the time until a refused request may succeed
}

// Waiter is a client request that is waiting for a response from the key's owner.
type Waiter struct {
	// Done is called exactly once with the verdict. It must not call the Core.
	Done   func(Verdict)
	cost   int64
	since  int64
	probe  bool   // the request takes no tokens; see probe.go
	intent Intent // of a request in a class
	call   *Call  // the command in flight, if the key is contended

	abandoned bool // set during Core.Abandon
}

// Core is the protocol state machine of one node. It combines the node's roles: owner, requester,
// commander, replicator, proposer and voter. Its own methods decide requests and run the timers. Those of the
// embedded parts save and restore counts, read monthly usage, and order the calls that wait.
type Core struct {
	*storage
	*archive
	*voter
	*waitlists

	dispatcher *dispatcher
	cluster    *cluster
	counts     *count.Counts
	replicator *replicator
	lister     *lister
	proposer   *proposer
	owner      *owner
	requester  *requester
	commander  *commander

	leaving  bool
	tickedAt int64
	// hasNews is set if a hello has changed a peer since the last advanceState. That call costs a pass over all slots, so
	// one serves for all hellos up to the next Turn or packet of another kind. A node that is short of CPU time has many.
	hasNews bool
}

// New returns a Core without counts, with the given membership roster.
func New(cfg Config, now int64, members []string) *Core {
	c := &Core{cluster: newCluster(cfg, now), tickedAt: now}
	c.counts = count.New(cfg.MaxShards, true, cfg.Random)
	strict := count.New(cfg.MaxShards, false, cfg.Random)
	c.replicator = &replicator{cluster: c.cluster, counts: c.counts, rights: rights{cluster: c.cluster, counts: c.counts}}
	c.archive = &archive{cluster: c.cluster, counts: c.counts, strict: strict, replicator: c.replicator}
	c.replicator.archive = c.archive
	c.voter = &voter{cluster: c.cluster, counts: strict}
	c.proposer = &proposer{cluster: c.cluster, voter: c.voter, counts: strict, ordinary: c.counts, keys: map[uint64]*strictKey{}, quorumAt: now}
	c.requester = &requester{cluster: c.cluster, counts: c.counts, proposer: c.proposer, archive: c.archive, keys: map[uint64]*remoteKey{}, balanceCache: newBalanceCache(len(c.cluster.slots))}
	c.lister = &lister{cluster: c.cluster, counts: c.counts}
	c.owner = newOwner(c.cluster, c.replicator, c.proposer, c.requester, c.lister)
	c.owner.archive = c.archive
	c.commander = &commander{cluster: c.cluster, requester: c.requester, owner: c.owner, attempts: map[uint64]*attempt{}, tickedAt: now, stalledAt: now - maxWait, cutOffAt: now - maxWait}
	c.waitlists = &waitlists{cluster: c.cluster, byID: map[uint64]*waitlist{}, lanes: map[uint64]*lane{}}
	c.storage = &storage{cluster: c.cluster, counts: c.counts, archive: c.archive, replicator: c.replicator, proposer: c.proposer}
	c.dispatcher = &dispatcher{core: c, reader: wire.NewReader()}
	c.proposer.missedWithin = c.commander.missedWithin
	c.owner.outdated = c.commander.outdated
	//mutant:copy-holds drop
	c.counts.Replicate = c.replicator.copyChange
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
	c.cluster.closures.keys.SetCapacity(t.MaxShards / closuresDivisor)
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
	if c.cluster.cannotCount(&r.Rule) {
		return Verdict{Cause: wire.Unreachable, Retry: time.Second}, true
	}
	to, substitute := c.cluster.routeFor(r.ID, &r.Rule)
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
	w.cost = r.Cost
	w.since = now
	w.probe = false
	w.intent = Intent{}
	if !c.waitContended(r, w) {
		c.requester.wait(r, w)
	}
}

// Timeout decides a waiting request locally, because its owner counts as failed. It does nothing if
// the request is already decided.
func (c *Core) Timeout(now int64, id uint64, w *Waiter) {
	c.cluster.now = now
	if w.call != nil {
		c.commander.giveUp(w.call)
	} else {
		c.requester.timeout(id, w)
	}
}

// Correct adjusts the cost of an admitted request by r.Cost, which may be negative. tag comes from
// the request's verdict. An increase is always counted, as a debt if necessary.
func (c *Core) Correct(now int64, r *Request, tag uint32) {
	c.cluster.now = now
	if to, substitute := c.cluster.routeFor(r.ID, &r.Rule); to == c.cluster.self && !r.Rule.Strict && !c.requester.grantedElsewhere(r, tag) {
		c.owner.correct(r, tag, substitute)
	} else if !r.Rule.Strict && c.requester.flooded(r.ID, to) {
		c.owner.correct(r, tag, true)
	} else {
		c.requester.correct(r, tag, false)
	}
}

// CorrectCurrent is Correct for a request that was admitted in the calendar window that r.Rule
// describes. A monthly refund then takes effect even at a node that has no copy of the charge.
func (c *Core) CorrectCurrent(now int64, r *Request, tag uint32) {
	if r.Cost >= 0 || !r.Rule.Monthly() {
		c.Correct(now, r, tag)
		return
	}
	c.cluster.now = now
	if to, _ := c.cluster.route(r.ID); !r.Rule.Strict && (to == c.cluster.self || c.requester.flooded(r.ID, to)) {
		c.owner.refundCurrent(r, tag)
	} else {
		c.requester.correct(r, tag, true)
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
		cl.oldestAdjustment() == never && !cl.hasOpenDoubts() && len(c.commander.calls) == 0 && !c.voter.transferPending() && !cl.awaitsStopRecord()
}

// Ready reports whether the node has received the counts of the keys that it owns, and the counts
// that it needs to vote on strict limits. A rolling restart can then proceed to the next node. The
// strict counts may depend on absent nodes, so Ready waits only briefly for them.
func (c *Core) Ready() bool {
	s := c.cluster.state()
	ownsNothing := s == wire.Demoted || s == wire.Guest && !c.cluster.self.member
	mayVote := c.voter.caughtUp || c.cluster.now-c.cluster.began > 2*roundTimeout
	return (s == wire.Serving || ownsNothing) && mayVote
}
