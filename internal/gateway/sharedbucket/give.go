package sharedbucket

import (
	"slices"
	"time"
)

// pressedFor is how long a peer counts as short after it said so.
const pressedFor = int64(3 * time.Second)

// loan is the answer to a peer's newest ask.
type loan struct {
	gift  Note
	room  int64 // withheld for it
	until int64
	since uint64 // of the ask
}

func (l *loan) withheld(now int64) int64 {
	//mutant:room-first set true
	if now >= l.until {
		return 0
	}
	return l.room
}

// lentRoom is withheld without the tokens on their way.
func (a *Account) lentRoom(now int64) (sum int64) {
	for _, d := range a.dealers {
		sum += min(d.lent.withheld(now), d.lent.gift.Room)
	}
	return sum
}

// senior reports whether no call has lacked room for longer than that of a node. Only that one gets
// more, or several would each hold a part and wait for the rest.
func (a *Account) senior(now int64, since uint64, name string) bool {
	before := func(other uint64, otherName string) bool {
		return other != 0 && otherName != name && (since == 0 || other < since || other == since && otherName < name)
	}
	return !before(a.since, a.Self) &&
		!slices.ContainsFunc(a.dealers, func(d *dealer) bool { return now < d.lent.until && before(d.lent.since, d.name) })
}

// answer gives a peer what it may have. The tokens and the room are out of use before the gift leaves.
func (a *Account) answer(now int64, d *dealer, class int, ask *Note, send func(to string, n Note)) {
	switch order := ask.ID.compare(d.lent.gift.ID); {
	case order == 0 && now < d.lent.until:
		send(d.name, d.lent.gift)
		return
	case order <= 0:
		return
	}
	if d.silent {
		d.silent, d.due = false, 0
	}
	if ask.Mood == Lasting {
		a.pressedUntil = now + pressedFor
	}
	d.lent = loan{room: ask.Holds, until: now + withheldFor, since: ask.Since}
	a.resize(now)

	lendable := a.own - a.own/keptRoomParts - a.lentRoom(now)
	renewed, more := min(ask.Holds, max(lendable, 0)), int64(0)
	senior := ask.Since != 0 && a.senior(now, ask.Since, d.name)
	if senior {
		more = min(ask.Room, lendable-renewed)
	}
	wanted := ask.Tokens + max(more, 0)
	spilled := a.pocket.take(now, class, wanted)
	most, floor := a.spare(now, class, ask, senior)
	saved := a.Buckets.Withdraw(now, class, min(wanted-spilled, most), floor)
	tokens, _ := a.Buckets.Level(now, -1)
	if c := &a.classes[class]; senior { // a claim here begins anew, or small calls would leave what is gone
		c.earmark = min(c.earmark, max(tokens-a.keep(), 0))
	}
	more = max(min(more, a.size(now)-max(tokens, 0)), 0)

	d.lent.room += max(more, saved)
	d.lent.gift = Note{Kind: Gift, Budget: a.Budget, Class: ask.Class, ID: ask.ID, Tokens: spilled + saved, Room: renewed + more}
	a.resize(now)
	send(d.name, d.lent.gift)
}

// spare returns how many tokens an ask may have at most, and how many must stay.
func (a *Account) spare(now int64, class int, ask *Note, senior bool) (most, floor int64) {
	c := &a.classes[class]
	// The last step may be too old: requests that were just refused here must not lose their tokens.
	w := a.Buckets.Want(now, class)
	goal, brief := max(w.Short, w.Claim), ask.Mood == Brief
	switch {
	case ask.Mood == Spare:
		return 0, 0
	case goal == 0 && brief && ask.Since == 0 && (a.usedAt == 0 || now-a.usedAt > int64(a.Period)):
		return amountMax, 0
	case goal == 0, senior && a.since != 0 && (w.Short == 0 || !a.small(w.Short)):
		return amountMax, a.keep()
	case brief && a.small(ask.Goal) && (a.strain.lasting() || 4*ask.Goal <= goal):
		// A few small calls elsewhere go before a flood here, or before a call that must wait anyway.
		return 2 * ask.Goal, c.earmark
	}
	return 0, 0
}

// pocket keeps tokens for a moment that fit in no bucket here: refunds, and those of room that has
// gone to another node.
type pocket struct {
	lots    []lot // the oldest first
	offerAt int64
}

type lot struct {
	class         int
	tokens, until int64
}

func (p *pocket) add(now int64, class int, tokens int64) {
	if tokens > 0 {
		p.lots = append(p.lots, lot{class, tokens, now + PocketLife})
	}
}

// take removes at most some tokens of a class.
func (p *pocket) take(now int64, class int, most int64) (taken int64) {
	for i := range p.lots {
		if l := &p.lots[i]; l.class == class && now < l.until {
			n := min(l.tokens, most-taken)
			l.tokens, taken = l.tokens-n, taken+n
		}
	}
	p.lots = slices.DeleteFunc(p.lots, func(l lot) bool { return l.tokens == 0 || now >= l.until })
	return taken
}

// emptyPocket puts what fits back into the buckets, and offers the rest to peers.
func (a *Account) emptyPocket(now int64, send func(to string, n Note)) {
	p := &a.pocket
	for k := range a.classes {
		if p.add(now, k, a.Buckets.Spilled(k)); len(p.lots) > 0 {
			a.Buckets.Deposit(now, k, p.take(now, k, a.freeRoom(now, k)))
		}
	}
	if len(p.lots) == 0 || now < p.offerAt {
		return
	}
	p.offerAt = now + pollAfter
	for i := range min(len(a.Peers), askedMost) {
		send(a.Peers[(a.next*askedMost+i)%len(a.Peers)].Name, Note{Kind: Offer, Budget: a.Budget, Class: a.Classes[p.lots[0].class]})
	}
	a.next++
}
