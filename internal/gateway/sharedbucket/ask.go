package sharedbucket

import (
	"slices"
	"time"
)

const (
	// askedMost is how many peers are asked for tokens at once.
	askedMost = 8
	// An open ask is sent again after repeatAfter.
	repeatAfter = int64(150 * time.Millisecond)
	// A peer that had too little is asked again after pollAfter, and counts as dry for dryFor.
	pollAfter, dryFor = int64(200 * time.Millisecond), int64(time.Second)
	// Borrowed room is renewed after renewAfter, so two renewals may be lost.
	renewAfter = Term / 4
	// A peer that does not answer may run an older release. It is left alone for silentFor.
	silentFor = int64(5 * time.Second)
)

// dealer is all that is open between this node and one peer.
type dealer struct {
	name string

	// This node asks.
	asking           bool
	ask              Note
	repeatAt, due    int64
	held             Held
	owes             bool // the peer withholds room for the last gift, until it hears another ask
	silent, offered  bool
	offeredClass     int
	dryUntil, asksAt int64 // asksAt is when the last ask was made

	// The peer asks.
	lent loan
}

func (a *Account) find(name string) *dealer {
	if i := slices.IndexFunc(a.dealers, func(d *dealer) bool { return d.name == name }); i >= 0 {
		return a.dealers[i]
	}
	return nil
}

func (a *Account) dealer(name string) *dealer {
	d := a.find(name)
	if d == nil {
		d = &dealer{name: name}
		a.dealers = append(a.dealers, d)
	}
	return d
}

func (d *dealer) holds(now int64) int64 {
	if now >= d.held.Until {
		return 0
	}
	return d.held.Room
}

// expire gives up an ask that is too old, and reports whether nothing is open.
func (d *dealer) expire(now int64) (closed bool) {
	if d.asking && now >= d.ask.ID.At+Term {
		d.asking, d.owes, d.silent, d.due = false, false, true, now+silentFor
	}
	return !d.asking && d.holds(now) == 0 && now >= d.lent.until
}

// order is what one round of asks is to get.
type order struct {
	class        int // -1 if none lacks tokens
	tokens, room int64
}

// ask sends the asks that are due. Room that they give back is out of use before they leave.
func (a *Account) ask(now int64, send func(to string, n Note)) {
	o := a.order(now)
	var chosen []*dealer
	for i := 0; o.tokens+o.room > 0 && i < len(a.Peers) && len(chosen) < askedMost; i++ {
		if d := a.dealer(a.Peers[(a.next*askedMost+i)%len(a.Peers)].Name); !d.asking && now >= d.due {
			chosen = append(chosen, d)
		}
	}
	if len(chosen) > 0 {
		a.next++
	}
	surplus := a.surplusRoom(now)
	for _, d := range a.dealers {
		n, parts := Note{Class: a.Classes[0], Mood: Spare}, int64(len(chosen))
		switch {
		case d.asking:
			continue
		case slices.Contains(chosen, d):
			n = a.wanting(o.class)
			n.Tokens, n.Room = (o.tokens+parts-1)/parts, (o.room+parts-1)/parts
		case d.offered && o.class < 0 && d.offeredClass < len(a.Classes):
			n.Class, n.Tokens = a.Classes[d.offeredClass], a.freeRoom(now, d.offeredClass)
		case d.owes && o.class < 0, d.holds(now) > 0 && (surplus > 0 || now >= d.asksAt+renewAfter):
		default:
			continue
		}
		back := min(surplus, d.holds(now))
		surplus, d.held.Room = surplus-back, d.holds(now)-back
		a.askedAt = max(now, a.askedAt+1)
		n.Kind, n.Budget, n.ID, n.Holds, n.Since = Ask, a.Budget, ID{a.Life, a.askedAt}, d.held.Room, a.since
		d.ask, d.asking, d.offered, d.repeatAt, d.asksAt = n, true, false, now, now
	}
	a.resize(now)
	for _, d := range a.dealers {
		if d.asking && now >= d.repeatAt {
			d.repeatAt = now + repeatAfter
			send(d.name, d.ask)
		}
	}
}

// order chooses a class that lacks tokens, and how much to ask for: all that fits, since more
// calls are likely to follow.
func (a *Account) order(now int64) order {
	for i := range a.classes {
		k := (a.next + i) % len(a.classes)
		_, size := a.Buckets.Level(now, k)
		if size == 0 || !a.lacks(now, k) {
			continue
		}
		o := order{class: k, tokens: a.freeRoom(now, k)}
		if goal := a.classes[k].goal(); goal > size && a.senior(now, a.since, a.Self) {
			a.since = max(a.since, 1) // a class may lack room although the node does not
			o.room = goal - size
			for _, d := range a.dealers {
				if d.asking {
					o.room = max(o.room-d.ask.Room, 0)
				}
			}
		}
		return o
	}
	return order{class: -1}
}

// freeRoom returns the tokens that fit into a class's bucket, besides those that were asked for.
func (a *Account) freeRoom(now int64, class int) int64 {
	tokens, size := a.Buckets.Level(now, class)
	free := size - tokens
	for _, d := range a.dealers {
		if d.asking {
			free -= d.ask.Tokens
		}
	}
	return min(max(free, 0), amountMax)
}

// surplusRoom returns the borrowed room that neither holds tokens nor is about to.
func (a *Account) surplusRoom(now int64) int64 {
	tokens, size := a.Buckets.Level(now, -1)
	for _, d := range a.dealers {
		if d.asking {
			tokens += d.ask.Tokens
		}
	}
	if a.since != 0 && a.senior(now, a.since, a.Self) {
		return 0
	}
	return max(size-max(tokens, 0), 0)
}

// wanting returns an ask for a class that lacks tokens, without its amounts.
func (a *Account) wanting(class int) Note {
	c := &a.classes[class]
	n := Note{Class: a.Classes[class], Goal: min(c.goal(), amountMax), Mood: Brief}
	if c.Short > 0 {
		n.Goal = min(c.Short, amountMax)
	}
	if a.small(n.Goal) && a.smallStrain.lasting() || !a.small(n.Goal) && a.strain.lasting() {
		n.Mood = Lasting
	}
	return n
}

// accept takes the gift for the open ask.
func (a *Account) accept(now int64, from string, class int, gift *Note) {
	d := a.find(from)
	//mutant:gift-once set false at 2
	if d == nil || !d.asking || gift.ID != d.ask.ID || now >= d.ask.ID.At+Term {
		return
	}
	ask := &d.ask
	d.asking, d.silent, d.owes = false, false, gift.Tokens > 0 || gift.Room > ask.Holds
	d.held = Held{Room: min(gift.Room, ask.Holds+ask.Room), Until: ask.ID.At + Term}
	a.resize(now)
	a.Buckets.Deposit(now, class, min(gift.Tokens, ask.Tokens+ask.Room))
	if ask.Mood != Spare && gift.Tokens < ask.Tokens+ask.Room {
		d.due, d.dryUntil = now+pollAfter, now+dryFor
	}
}
