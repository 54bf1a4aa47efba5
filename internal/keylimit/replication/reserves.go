package replication

import (
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// A member that is far from an owner has a *local reserve* of each of that owner's keys: its part of half the amount.
// Only that reserve, and leased tokens, admit a request without waiting (rule "reserve-bounds-debt"). The member reports
// what it has admitted as a debt, and has its whole reserve again if the response shows that more than half is left.
//
// The owner never grants the units of an open reserve (rule "reserves-are-withheld"), so the count and the unreported
// debts never exceed the amount. At half, it closes the reserves. Each holder confirms that once its debts have arrived
// (rule "confirm-after-debts"), and the owner may then grant that holder's units to any node.
//
// For example, a key has 100 a minute among five distant nodes, and a is its owner.
//
//  1. b admits 3 requests from its reserve of 10. The response says that 97 are left, so its reserve is 10 again.
//  2. c's requests bring the count to 50. a sends a closure to the other four, and withholds their 40 units.
//  3. a grants 10 more. Further requests wait.
//  4. d has just admitted 2 requests, and confirms with that debt. The count is 62, and a may grant d's other 8.
//
// This file is the owner's part, and reserves_requester.go the holder's.

// closingFor is how long an owner waits for the confirmations of a closure, before the next request sends it again.
const closingFor = requestTimeout

// reserves is the owner's knowledge of the reserves that other nodes have.
type reserves struct {
	*cluster
	lister  *lister
	holders []*peer // those that may use reserves of this node's keys
	closing map[uint64]*closing
	oldest  ring[*closing]
}

// closing is a closure that some holders have not confirmed yet.
type closing struct {
	id, number uint64
	sentAt     int64
	until      int64
	deadline   int64 // when requests stop waiting for the confirmations
	open       []*peer
}

// reserveOf returns a member's local reserve of a key.
func reserveOf(p *peer, r *count.Rule) int64 { return count.Side{Part: p.part}.Of(halfOf(r)) }

// closesAt returns the remaining units at which the reserves of a key are closed. They cover all reserves of this side.
func (su *support) closesAt(r *count.Rule) int64 {
	if !r.Conserved() || r.IsDivided() {
		return halfOf(r)
	}
	return su.ownSide().Of(halfOf(r))
}

// mayHoldReserves is false for a peer that is lost, because this side does not use its part. A node that stops uses no
// reserves, and is a guest only a round trip later.
func (p *peer) mayHoldReserves() bool {
	return p.holdsReserves && p.live && p.member && p.hello.State != wire.Guest
}

// tick offers reserves to the members that have turned out to be far, and gives up on old closures.
func (rs *reserves) tick() {
	rs.holders = rs.holders[:0]
	for _, p := range rs.roll {
		if !p.holdsReserves && rs.lister.getsClosures(p) && rs.far(p) {
			p.holdsReserves, p.list = true, closureList{} // it may lack the closures that needed no confirmation
		}
		if p.holdsReserves && rs.lister.hasList(p) {
			p.own.GrantsReserves = true
		}
		if p.holdsReserves {
			rs.holders = append(rs.holders, p)
		}
	}
	for rs.oldest.len() > 0 && rs.now-rs.oldest.items[rs.oldest.head].sentAt > closingFor {
		if c := rs.oldest.pop(); rs.closing[c.id] == c {
			rs.finish(c)
			delete(rs.closing, c.id)
		}
	}
}

// expiry returns when a unit that is granted now stops counting. Reserves must stay closed until then (rule "closure-is-kept").
func (rs *reserves) expiry(k *count.Key) int64 {
	if k.Rule().Kind == count.Window {
		return rs.now + int64(k.Reset())
	}
	return rs.now + int64(k.Rule().Lifetime())
}

// grantable returns the units of a key that this node may grant. If that is at least need, the result may be lower than the truth.
func (rs *reserves) grantable(k *count.Key, r *count.Rule, need int64) int64 {
	//mutant:reserves-are-withheld set true at 1
	if len(rs.holders) == 0 || !isClosable(r) {
		return k.Remaining
	}
	if beyondHalf := k.Remaining - halfOf(r); beyondHalf >= need {
		return beyondHalf
	}
	open, expiry := rs.holders, rs.expiry(k)
	if confirmedUntil(rs.closureOf(k.ID())) >= expiry {
		return k.Remaining
	}
	if c := rs.closing[k.ID()]; c != nil && c.until >= expiry {
		open = c.open
	}
	units := k.Remaining
	for _, p := range open {
		if p.mayHoldReserves() {
			units -= reserveOf(p, r)
		}
	}
	return units
}

// mustWait closes the reserves of a key if they keep it from granting need units. It reports whether a request
// should wait for confirmations, because not even the least that is of use to it can be granted.
func (rs *reserves) mustWait(k *count.Key, r *count.Rule, least, need int64) bool {
	if k.Remaining < least {
		return false
	}
	free := rs.grantable(k, r, need)
	if free < min(need, k.Remaining) {
		rs.close(k, r)
	}
	return free < least && rs.isClosing(k.ID())
}

// isClosing reports whether a confirmation for a key may still arrive in time.
func (rs *reserves) isClosing(id uint64) bool {
	c := rs.closing[id]
	return c != nil && rs.now < c.deadline && slices.ContainsFunc(c.open, func(p *peer) bool { return p.mayHoldReserves() && !p.silent })
}

// afterCharge closes a key that has at most half left.
func (rs *reserves) afterCharge(k *count.Key, r *count.Rule) {
	//mutant:half-is-announced set false at 1
	if k.Remaining <= halfOf(r) && len(rs.roll) > 1 && isClosable(r) && k.Remaining <= rs.closesAt(k.Rule()) {
		rs.close(k, r)
	}
}

// close sends a closure to all members, unless they have one that lasts long enough.
func (rs *reserves) close(k *count.Key, r *count.Rule) {
	id, needed, length := k.ID(), rs.expiry(k), closureLength(k)
	if r.Kind != count.Window {
		needed += int64(length / 8) // renews the closure before requests have to wait for that
	}
	pastHalf := k.Unrestricted() <= halfOf(k.Rule()) && !rs.lacksCount(id, r)
	known := rs.closureOf(id)
	if pastHalf && known != nil && known.Level() == 0 {
		rs.closeKey(id, 0, true)
		rs.lister.unsent = append(rs.lister.unsent, id)
	}
	if c := rs.closing[id]; confirmedUntil(known) >= needed || c != nil && c.until >= needed {
		return
	}
	if rs.oldest.len() >= maxLeases { // the reserves stay withheld
		return
	}
	if rs.closeKey(id, length, pastHalf) != nil {
		rs.lister.unsent = append(rs.lister.unsent, id)
	}
	rs.askHolders(&wire.Closure{ID: id, Number: rs.number(), For: length, PastHalf: pastHalf}, r)
}

// closureLength returns a time that covers the units of the key's present window, or those of the next lifetime.
func closureLength(k *count.Key) time.Duration {
	switch r := k.Rule(); {
	case r.WindowLeft > 0:
		return k.Reset() + time.Minute // the nodes' calendars differ
	case r.Kind == count.Window && k.Started():
		return k.Reset()
	default:
		return 2 * r.Lifetime()
	}
}

func (rs *reserves) askHolders(m *wire.Closure, r *count.Rule) {
	c := closing{id: m.ID, number: m.Number, sentAt: rs.now, until: rs.now + int64(m.For)}
	for _, p := range rs.holders {
		if !p.mayHoldReserves() || reserveOf(p, r) == 0 {
			continue
		}
		c.open = append(c.open, p)
		// The holder may need a round trip of its own before it confirms.
		c.deadline = max(c.deadline, rs.now+min(3*p.link.RTT()+silenceTimeout, maxWait/2))
		m.Code(rs.begin(wire.KindClosure))
		rs.enqueue(p)
	}
	if !rs.finish(&c) {
		kept := new(c) // a copy, so that a closure without holders stays off the heap
		rs.closing[c.id] = kept
		rs.oldest.push(kept)
	}
}

// finish records a closure as confirmed if no holder is left, and reports whether it has.
func (rs *reserves) finish(c *closing) bool {
	if slices.ContainsFunc(c.open, (*peer).mayHoldReserves) {
		return false
	}
	l := rs.closureOf(c.id)
	setConfirmedUntil(l, c.until)
	return l != nil || c.deadline == 0 // without room for the record, the closing itself serves for a while
}

// handleClosed counts a holder's last debt, and serves the requests that have waited for its reserve.
func (o *owner) handleClosed(from *peer, m *wire.Closed) {
	if m.Debt > 0 {
		to, _ := o.route(m.ID)
		o.correct(&Request{m.ID, m.Rule, m.Debt}, count.AnyShard, to != o.self)
	}
	c := o.reserves.closing[m.ID]
	if c == nil || c.number != m.Number {
		return
	}
	c.open = slices.DeleteFunc(c.open, func(p *peer) bool { return p == from })
	if o.reserves.finish(c) {
		delete(o.reserves.closing, m.ID)
	}
	if l := o.leases[m.ID]; l != nil {
		o.resume(l)
	}
}
