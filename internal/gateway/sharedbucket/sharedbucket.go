// Package sharedbucket makes the buckets that all nodes have of one budget act as one bucket of about a
// period, such as a language model's provider has.
//
// # Model
//
// Each node owns *room*: its part of the whole bucket. It saves up tokens in that. A node whose
// requests lack tokens asks its peers (ask.go), who take saved tokens out of their buckets and send
// them (give.go). For a call that is larger than its room, it also borrows room. Rates move by
// loans as in any budget; this only moves what was saved. docs/internals/protocol.md has the rules.
//
// # Invariants
//
//   - A token is in one place. It leaves the giver's bucket before the gift is sent, a repeated
//     ask gets the same gift, and the asker takes one gift for an ask (rule "gift-once").
//   - The giver withholds the room that it lent, and that of the tokens on their way, for longer
//     than the asker may use either (rules "room-first" and "room-expires"). So all nodes together
//     never have more saved than their own rooms add up to.
//   - Notes may be lost, late, repeated or overtaken. That loses tokens, and never makes any.
//
// Amounts are micro-units, and instants nanoseconds of the lease clock. One goroutine owns an Account.
package sharedbucket

import (
	"slices"
	"time"

	"github.com/subak-io/subak/internal/base/wide"
)

const (
	// Term is how long after an ask's first sending its gift may be taken, and its room used.
	Term = int64(2 * time.Second)
	// withheldFor is that at the giver, with a margin for the rates of clocks.
	withheldFor = Term + Term/8
	// OverflowTTL is how long tokens that fit in no bucket here are kept for peers.
	OverflowTTL = int64(3 * time.Second)

	// A node keeps these parts of its own room, and of the tokens in it, for its own calls.
	keptCapacityParts, keptParts = 4, 8
	// A claim is given this part of the whole rate, so smaller calls at half load never notice it.
	// They keep at least half of the node's rate.
	earmarkParts = 3
	// A node has long been short once it has strained for sustainedAfter. Strain adds up to at most
	// shortageMax, and fades more slowly than it grows, so that pauses for Retry-After do not hide it.
	sustainedAfter, shortageMax, shortageDecayParts = int64(2 * time.Second), int64(4 * time.Second), 4
)

// Amount returns what a rate earns in some time.
func Amount(rate int64, d time.Duration) int64 {
	return wide.MulDiv(rate, int64(d), int64(time.Second), amountMax)
}

// Config are what the rest of the core says about a budget.
type Config struct {
	Buckets     Buckets
	Self        string
	Incarnation uint64
	Budget      string
	Classes     []string
	Period      time.Duration

	PeriodLimit int64   // the limit of a period, as written
	ClusterRate int64   // the rate of all nodes together
	Rates       []int64 // by class: this node's own rate, which decides its room
	MinSize     int64   // see Room
	// Reserve is what fair tenants may have to leave in a bucket.
	Reserve int64
	Peers   []Peer // the live ones that may give and take
}

// Peer is another node, with the rate that decides its room.
type Peer struct {
	Name string
	Rate int64
}

// Account is one node's part in a joint bucket. The zero value has none until Configure.
type Account struct {
	Config
	own          int64
	filled       int64 // of own; see Fill
	checkpointed bool  // see Stow
	parts        []int64
	capacity     *Room   // in force
	capacityOf   Buckets // that were told it
	peerStates   []*peerState
	classes      []class
	overflow     overflowBuffer

	steppedAt, lastRequestID int64
	next                     int      // counts rounds of asks, so that peers and classes take turns
	shortage, smallShortage  shortage // of all calls, and of small ones
	usedAt                   int64    // when this node last had requests; 0 for never
	peerShortUntil           int64    // a peer has long been short
	yielding                 bool
	since                    uint64 // see Note.Since
}

// class is what one class lacks.
type class struct {
	Want
	earmark int64
}

func (c *class) goal() int64 { return max(c.Short, c.Claim) }

// Configure puts terms in force. A smaller room applies when it returns. The account keeps t's slices.
func (a *Account) Configure(now int64, t Config) {
	was, all := a.own, a.ClusterRate
	if !slices.Equal(t.Classes, a.Classes) {
		a.classes, a.overflow = make([]class, len(t.Classes)), overflowBuffer{}
	}
	a.Config, a.own, a.parts = t, 0, make([]int64, len(t.Rates))
	for k, rate := range t.Rates {
		if !a.checkpointed {
			a.parts[k] = Amount(rate, Depth(t.Period))
		}
		a.own += a.parts[k]
	}
	switch {
	case t.ClusterRate < all-all/50:
		a.discardStoredTokens(now)
	case a.own < was && t.ClusterRate == all: // the room has gone to other nodes, and its tokens follow
		a.takeOut(now, max(a.size(now), 0), func(k int, tokens int64) { a.overflow.add(now, k, tokens) })
	}
	a.resize(now)
}

// discardStoredTokens drops most saved tokens when the rate is lowered. The origin has shown that it
// has not saved as much.
func (a *Account) discardStoredTokens(now int64) {
	keep := a.own / keptCapacityParts
	for k := range a.classes {
		keep = max(keep, a.classes[k].earmark)
	}
	a.overflow = overflowBuffer{}
	a.takeOut(now, keep, func(int, int64) {})
}

// takeOut withdraws all tokens above floor, from the lowest class up.
func (a *Account) takeOut(now, floor int64, to func(class int, tokens int64)) {
	for k := range slices.Backward(a.classes) {
		to(k, a.Buckets.Withdraw(now, k, amountMax, floor))
	}
}

// Fill fills the node's own room, as the origin's bucket is full before the first request. A later
// call fills only what the room has grown by. It reports false if the buckets can hold nothing yet.
// Unless stowed is nil, it has the most that each class gets, and is reduced by that.
func (a *Account) Fill(now int64, checkpointed []int64) bool {
	if _, size := a.Buckets.Level(now, -1); size == 0 {
		return false
	}
	for k, part := range a.parts {
		tokens := wide.MulDiv(part, max(a.own-a.filled, 0), a.own, part)
		if checkpointed != nil {
			tokens = min(tokens, max(checkpointed[k], 0))
			checkpointed[k] -= tokens
		}
		a.Buckets.Deposit(now, k, tokens)
	}
	a.filled = max(a.filled, a.own)
	return true
}

// Checkpoint takes out the tokens in the node's own room, by class, for its next life. They keep that
// room, so this life has none from now on.
func (a *Account) Checkpoint(now int64) []int64 {
	tokens, capacity := make([]int64, len(a.classes)), max(a.own-a.withheld(now), 0)
	for k := range tokens {
		has, _ := a.Buckets.Level(now, k) // or it would take what other classes lend
		tokens[k] = a.Buckets.Withdraw(now, k, max(min(has, capacity), 0), 0)
		capacity -= tokens[k]
	}
	a.checkpointed, a.own, a.parts = true, 0, make([]int64, len(a.parts))
	a.resize(now)
	return tokens
}

// withheld returns the part of its own room that the node may not use.
func (a *Account) withheld(now int64) (sum int64) {
	for _, d := range a.peerStates {
		sum = min(sum+d.lent.withheld(now), amountMax)
	}
	return sum
}

// size returns the room that the node may use.
func (a *Account) size(now int64) int64 {
	size := a.own - a.withheld(now)
	for _, d := range a.peerStates {
		size += d.inUse(now)
	}
	return size
}

// resize tells the buckets their room.
func (a *Account) resize(now int64) {
	r := Room{Own: a.own - a.withheld(now), Parts: a.parts, Least: a.MinSize}
	for _, d := range a.peerStates {
		if d.inUse(now) > 0 {
			r.Held = append(r.Held, d.borrowed)
		}
	}
	if !r.Equal(a.capacity) || a.capacityOf != a.Buckets {
		a.capacity, a.capacityOf = new(r), a.Buckets
		a.Buckets.SetRoom(now, a.capacity)
	}
}

// Step reads what requests lack, and sends the notes that are due. used says that there were
// requests since the last step. It reports whether the next step should come soon.
func (a *Account) Step(now int64, wallMillis uint64, used bool, send func(to string, n Message)) (busy bool) {
	if used {
		a.usedAt = now
	}
	a.peerStates = slices.DeleteFunc(a.peerStates, func(d *peerState) bool { return d.expire(now) && !a.isPeer(d.name) })
	a.resize(now)
	short := a.readDeficits(now, wallMillis)
	a.drainOverflow(now, send)
	a.sendRequests(now, send)
	a.advise(now)
	a.updateYielding(now, short)
	return short || len(a.overflow.batches) > 0 || slices.ContainsFunc(a.peerStates, func(d *peerState) bool { return d.pending })
}

// readDeficits reports whether some class lacks tokens.
func (a *Account) readDeficits(now int64, wallMillis uint64) (short bool) {
	passed := min(max(now-a.steppedAt, 0), int64(time.Second))
	a.steppedAt = now
	goal, renewed, small := int64(0), false, false
	for k := range a.classes {
		c, w := &a.classes[k], a.Buckets.Want(now, k)
		if w.Claim == 0 || w.Claims != c.Claims {
			c.earmark, renewed = 0, renewed || c.Claim > 0
		} else {
			rate := min(a.ClusterRate/earmarkParts, a.Buckets.Rate(now, k)/2)
			c.earmark = min(c.earmark+Amount(rate, time.Duration(passed)), w.Claim)
		}
		c.Want = w
		goal, short = max(goal, c.goal()), short || a.lacks(now, k)
		small = small || c.Short > 0 && a.small(c.Short)
	}
	switch {
	case goal <= a.own-a.lentCapacity(now):
		a.since = 0
	case a.since == 0 || renewed:
		a.since = max(wallMillis, 1)
	}
	a.shortage.pass(passed, short)
	a.smallShortage.pass(passed, small)
	return short
}

// shortage is for how long a node has lately been short; see sustainedAfter.
type shortage int64

func (s *shortage) pass(passed int64, short bool) {
	if !short {
		passed /= -shortageDecayParts
	}
	*s = shortage(min(max(int64(*s)+passed, 0), shortageMax))
}

func (s shortage) sustained() bool { return int64(s) > sustainedAfter }

// lacks reports whether a class refuses requests, or has yet to gather its claim.
func (a *Account) lacks(now int64, k int) bool {
	c := &a.classes[k]
	if c.goal() == 0 {
		return false
	}
	tokens, _ := a.Buckets.Level(now, k)
	return c.Short > 0 || tokens < c.Claim
}

// small reports whether a call needs no more than an average node keeps.
func (a *Account) small(goal int64) bool {
	return goal <= max(Amount(a.ClusterRate, Depth(a.Period))/int64(1+len(a.Peers))/keptParts, a.MinSize*2)
}

// keep returns the tokens that stay for the node's own calls.
func (a *Account) keep() int64 { return min(a.own/keptParts+a.Reserve, a.own/keptCapacityParts) }

// advise tells the decisions what the peers can do for them.
func (a *Account) advise(now int64) {
	maximum, peersEmpty := a.own, true
	for _, p := range a.Peers {
		d := a.find(p.Name)
		if d == nil || !d.unresponsive {
			capacity := Amount(p.Rate, Depth(a.Period))
			maximum = min(maximum+capacity-capacity/keptCapacityParts, amountMax)
			peersEmpty = peersEmpty && d != nil && now < d.emptyUntil
		}
	}
	for k := range a.classes {
		a.Buckets.Advise(k, Advice{
			Whole: a.PeriodLimit, Period: a.Period, Most: maximum, Rate: a.Rates[k], All: a.ClusterRate,
			Earmark: a.classes[k].earmark, Dry: peersEmpty, Lasting: a.smallShortage.sustained(),
		})
	}
}

// updateYielding decides on Eased. The two levels are far apart, because each move of a rate loses a little.
func (a *Account) updateYielding(now int64, short bool) {
	tokens, _ := a.Buckets.Level(now, -1)
	enough := a.keep() - a.keep()/8
	if a.yielding {
		enough = a.keep() / 2
	}
	a.yielding = !short && now < a.peerShortUntil && tokens >= enough
}

// Yielding reports whether the node should ask only for the rate that it uses. Peers have long been
// short, and loans divide the rest among them by classes and tenants, which gifts do not.
func (a *Account) Yielding() bool { return a.yielding }

func (a *Account) isPeer(name string) bool {
	return slices.ContainsFunc(a.Peers, func(p Peer) bool { return p.Name == name })
}

// Receive takes a note about the budget.
func (a *Account) Receive(now int64, from string, n *Message, send func(to string, n Message)) {
	class := slices.Index(a.Classes, n.Class)
	switch {
	case class < 0:
	case n.Kind == Grant:
		a.handleGrant(now, from, class, n)
	case !a.isPeer(from):
	case n.Kind == Request:
		a.handleRequest(now, a.stateOf(from), class, n, send)
	case n.Kind == Offer:
		d := a.stateOf(from)
		d.offered, d.offeredClass, d.unresponsive, d.due = true, class, false, 0
	}
}
