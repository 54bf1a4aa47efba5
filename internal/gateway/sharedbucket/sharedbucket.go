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
	// PocketLife is how long tokens that fit in no bucket here are kept for peers.
	PocketLife = int64(3 * time.Second)

	// A node keeps these parts of its own room, and of the tokens in it, for its own calls.
	keptRoomParts, keptParts = 4, 8
	// A claim is given this part of the whole rate, so smaller calls at half load never notice it.
	// They keep at least half of the node's rate.
	earmarkParts = 3
	// A node has long been short once it has strained for lastingAfter. Strain adds up to at most
	// strainMax, and fades more slowly than it grows, so that pauses for Retry-After do not hide it.
	lastingAfter, strainMax, strainFadeParts = int64(2 * time.Second), int64(4 * time.Second), 4
)

// Amount returns what a rate earns in some time.
func Amount(rate int64, d time.Duration) int64 {
	return wide.MulDiv(rate, int64(d), int64(time.Second), amountMax)
}

// Terms are what the rest of the core says about a budget.
type Terms struct {
	Buckets Buckets
	Self    string
	Life    uint64
	Budget  string
	Classes []string
	Period  time.Duration

	Whole int64   // the limit of a period, as written
	All   int64   // the rate of all nodes together
	Rates []int64 // by class: this node's own rate, which decides its room
	Least int64   // see Room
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
	Terms
	own     int64
	filled  int64 // of own; see Fill
	stowed  bool  // see Stow
	parts   []int64
	room    *Room   // in force
	roomOf  Buckets // that were told it
	dealers []*dealer
	classes []class
	pocket  pocket

	steppedAt, askedAt  int64
	next                int    // counts rounds of asks, so that peers and classes take turns
	strain, smallStrain strain // of all calls, and of small ones
	usedAt              int64  // when this node last had requests; 0 for never
	pressedUntil        int64  // a peer has long been short
	eased               bool
	since               uint64 // see Note.Since
}

// class is what one class lacks.
type class struct {
	Want
	earmark int64
}

func (c *class) goal() int64 { return max(c.Short, c.Claim) }

// Configure puts terms in force. A smaller room applies when it returns. The account keeps t's slices.
func (a *Account) Configure(now int64, t Terms) {
	was, all := a.own, a.All
	if !slices.Equal(t.Classes, a.Classes) {
		a.classes, a.pocket = make([]class, len(t.Classes)), pocket{}
	}
	a.Terms, a.own, a.parts = t, 0, make([]int64, len(t.Rates))
	for k, rate := range t.Rates {
		if !a.stowed {
			a.parts[k] = Amount(rate, Depth(t.Period))
		}
		a.own += a.parts[k]
	}
	switch {
	case t.All < all-all/50:
		a.distrustSavings(now)
	case a.own < was && t.All == all: // the room has gone to other nodes, and its tokens follow
		a.takeOut(now, max(a.size(now), 0), func(k int, tokens int64) { a.pocket.add(now, k, tokens) })
	}
	a.resize(now)
}

// distrustSavings drops most saved tokens when the rate is lowered. The origin has shown that it
// has not saved as much.
func (a *Account) distrustSavings(now int64) {
	keep := a.own / keptRoomParts
	for k := range a.classes {
		keep = max(keep, a.classes[k].earmark)
	}
	a.pocket = pocket{}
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
func (a *Account) Fill(now int64, stowed []int64) bool {
	if _, size := a.Buckets.Level(now, -1); size == 0 {
		return false
	}
	for k, part := range a.parts {
		tokens := wide.MulDiv(part, max(a.own-a.filled, 0), a.own, part)
		if stowed != nil {
			tokens = min(tokens, max(stowed[k], 0))
			stowed[k] -= tokens
		}
		a.Buckets.Deposit(now, k, tokens)
	}
	a.filled = max(a.filled, a.own)
	return true
}

// Stow takes out the tokens in the node's own room, by class, for its next life. They keep that
// room, so this life has none from now on.
func (a *Account) Stow(now int64) []int64 {
	tokens, room := make([]int64, len(a.classes)), max(a.own-a.withheld(now), 0)
	for k := range tokens {
		has, _ := a.Buckets.Level(now, k) // or it would take what other classes lend
		tokens[k] = a.Buckets.Withdraw(now, k, max(min(has, room), 0), 0)
		room -= tokens[k]
	}
	a.stowed, a.own, a.parts = true, 0, make([]int64, len(a.parts))
	a.resize(now)
	return tokens
}

// withheld returns the part of its own room that the node may not use.
func (a *Account) withheld(now int64) (sum int64) {
	for _, d := range a.dealers {
		sum = min(sum+d.lent.withheld(now), amountMax)
	}
	return sum
}

// size returns the room that the node may use.
func (a *Account) size(now int64) int64 {
	size := a.own - a.withheld(now)
	for _, d := range a.dealers {
		size += d.holds(now)
	}
	return size
}

// resize tells the buckets their room.
func (a *Account) resize(now int64) {
	r := Room{Own: a.own - a.withheld(now), Parts: a.parts, Least: a.Least}
	for _, d := range a.dealers {
		if d.holds(now) > 0 {
			r.Held = append(r.Held, d.held)
		}
	}
	if !r.Equal(a.room) || a.roomOf != a.Buckets {
		a.room, a.roomOf = new(r), a.Buckets
		a.Buckets.SetRoom(now, a.room)
	}
}

// Step reads what requests lack, and sends the notes that are due. used says that there were
// requests since the last step. It reports whether the next step should come soon.
func (a *Account) Step(now int64, wallMillis uint64, used bool, send func(to string, n Note)) (busy bool) {
	if used {
		a.usedAt = now
	}
	a.dealers = slices.DeleteFunc(a.dealers, func(d *dealer) bool { return d.expire(now) && !a.isPeer(d.name) })
	a.resize(now)
	short := a.readWants(now, wallMillis)
	a.emptyPocket(now, send)
	a.ask(now, send)
	a.advise(now)
	a.ease(now, short)
	return short || len(a.pocket.lots) > 0 || slices.ContainsFunc(a.dealers, func(d *dealer) bool { return d.asking })
}

// readWants reports whether some class lacks tokens.
func (a *Account) readWants(now int64, wallMillis uint64) (short bool) {
	passed := min(max(now-a.steppedAt, 0), int64(time.Second))
	a.steppedAt = now
	goal, renewed, small := int64(0), false, false
	for k := range a.classes {
		c, w := &a.classes[k], a.Buckets.Want(now, k)
		if w.Claim == 0 || w.Claims != c.Claims {
			c.earmark, renewed = 0, renewed || c.Claim > 0
		} else {
			rate := min(a.All/earmarkParts, a.Buckets.Rate(now, k)/2)
			c.earmark = min(c.earmark+Amount(rate, time.Duration(passed)), w.Claim)
		}
		c.Want = w
		goal, short = max(goal, c.goal()), short || a.lacks(now, k)
		small = small || c.Short > 0 && a.small(c.Short)
	}
	switch {
	case goal <= a.own-a.lentRoom(now):
		a.since = 0
	case a.since == 0 || renewed:
		a.since = max(wallMillis, 1)
	}
	a.strain.pass(passed, short)
	a.smallStrain.pass(passed, small)
	return short
}

// strain is for how long a node has lately been short; see lastingAfter.
type strain int64

func (s *strain) pass(passed int64, short bool) {
	if !short {
		passed /= -strainFadeParts
	}
	*s = strain(min(max(int64(*s)+passed, 0), strainMax))
}

func (s strain) lasting() bool { return int64(s) > lastingAfter }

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
	return goal <= max(Amount(a.All, Depth(a.Period))/int64(1+len(a.Peers))/keptParts, a.Least*2)
}

// keep returns the tokens that stay for the node's own calls.
func (a *Account) keep() int64 { return min(a.own/keptParts+a.Reserve, a.own/keptRoomParts) }

// advise tells the decisions what the peers can do for them.
func (a *Account) advise(now int64) {
	most, dry := a.own, true
	for _, p := range a.Peers {
		d := a.find(p.Name)
		if d == nil || !d.silent {
			room := Amount(p.Rate, Depth(a.Period))
			most = min(most+room-room/keptRoomParts, amountMax)
			dry = dry && d != nil && now < d.dryUntil
		}
	}
	for k := range a.classes {
		a.Buckets.Advise(k, Advice{
			Whole: a.Whole, Period: a.Period, Most: most, Rate: a.Rates[k], All: a.All,
			Earmark: a.classes[k].earmark, Dry: dry, Lasting: a.smallStrain.lasting(),
		})
	}
}

// ease decides on Eased. The two levels are far apart, because each move of a rate loses a little.
func (a *Account) ease(now int64, short bool) {
	tokens, _ := a.Buckets.Level(now, -1)
	enough := a.keep() - a.keep()/8
	if a.eased {
		enough = a.keep() / 2
	}
	a.eased = !short && now < a.pressedUntil && tokens >= enough
}

// Eased reports whether the node should ask only for the rate that it uses. Peers have long been
// short, and loans divide the rest among them by classes and tenants, which gifts do not.
func (a *Account) Eased() bool { return a.eased }

func (a *Account) isPeer(name string) bool {
	return slices.ContainsFunc(a.Peers, func(p Peer) bool { return p.Name == name })
}

// Receive takes a note about the budget.
func (a *Account) Receive(now int64, from string, n *Note, send func(to string, n Note)) {
	class := slices.Index(a.Classes, n.Class)
	switch {
	case class < 0:
	case n.Kind == Gift:
		a.accept(now, from, class, n)
	case !a.isPeer(from):
	case n.Kind == Ask:
		a.answer(now, a.dealer(from), class, n, send)
	case n.Kind == Offer:
		d := a.dealer(from)
		d.offered, d.offeredClass, d.silent, d.due = true, class, false, 0
	}
}
