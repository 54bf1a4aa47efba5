package replication

import (
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/wire"
)

// New keys can come faster than a link carries asks for them, and a node that is far from their homes
// waits for no answer. These bounds keep its memory in such a flood.
const (
	// From this many packets on a link, changes wait to be copied, unless too many keys have one. So a
	// burst of copies congests no link.
	backlogBusy, changedMost = 128, 1 << 18
	// From this many on, a link is congested. It gets no copies of changes, whose slots are
	// sent whole later, and no asks for keys that may be invented.
	backlogHigh = 384
	// Beyond this many, items are lost. That is eight round trips, and half a megabyte.
	backlogMost = 512
	// Beyond holdersMost, keys that have used half of their limit are remembered up to the first of
	// these numbers. Keys that only ask make up the rest, to the second.
	holdersSpent = holdersMost + holdersMost/4
	holdersFull  = 2 * holdersMost
)

func (p *peer) congested() bool { return p.link.Backlog() >= backlogHigh }

func (c *copier) holdsBack() bool {
	return c.counts.Waiting() < changedMost &&
		slices.ContainsFunc(c.peers, func(p *peer) bool { return !p.silent && p.link.Backlog() >= backlogBusy })
}

// flooded reports whether a key is new here, and there is no room to ask its home.
func (a *asker) flooded(id uint64, home *peer) bool {
	//mutant:flood-counts-here set false
	return (len(a.holders) >= holdersFull-holdersMost/4 || home != nil && home.congested()) && a.holders[id] == nil
}

// takeInFlood counts a new key in this node's own table, from where a copy takes it to the home. It
// gets the part of its limit that could be advanced. A key that needs more is not an invented one,
// and may ask while there is any room.
func (c *Core) takeInFlood(r *Request) (v Verdict, decided bool) {
	if r.Rule.Strict {
		return Verdict{Cause: wire.Unreachable, Retry: time.Second}, true
	}
	part := Request{r.ID, r.Rule.Part(1, max(1, c.cluster.serving)), r.Cost}
	v, decided = c.home.take(&part, true)
	if full := len(c.asker.holders) >= holdersFull; full && !decided {
		return Verdict{Retry: time.Second}, true
	} else if !full && !v.OK {
		return v, false
	}
	return v, true
}

// pass ends a holder for which there was no room. One that is nearly spent stays, or every request
// of its key would be advanced anew.
func (a *asker) pass(h *holder) {
	a.giveBack(h)
	if h.rule.HalfSpent(h.rest) && a.kept.len() < holdersSpent {
		h.passing = false
		a.kept.push(h)
	} else {
		a.forget(h)
	}
}
