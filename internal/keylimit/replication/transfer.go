package replication

import (
	"slices"

	"github.com/subak-io/subak/internal/keylimit/wire"
)

// This file sends the strict counts to voters that may lack some.
//
// Each voter is sent the whole table whenever its link has lost items: after its restart, after it
// was taken for dead, and after its queue overflowed. That only adds copies. A voter that has to
// catch up asks for a transfer, and is told in a hello when that is complete.

// telling is how far a peer has been sent the strict counts, and what this node was at the start.
// The zero value begins a transfer that the peer has not asked for.
type telling struct {
	roster, wholeIn uint64
	weight          wire.Weight
	cursor          cursor
	mark            uint64
	doneAt          int64 // when a hello first said that it is complete, or 0
}

// wants reports whether this node waits to be told. A round in which its last life voted must end
// first, or the others might tell before they have that count. Among three, the proposer tells too.
func (c *council) wants() bool {
	return !c.whole && c.self.member && (len(c.members) <= 3 || c.now-c.began > roundLife)
}

func (c *council) asksForCounts(p *peer) bool { return p.hello.Wants && p.hello.Roster == c.roster }

// tell goes on with the transfers, as far as the links have room.
func (c *council) tell() {
	for _, p := range c.peers {
		//mutant:voter-returns set false
		unasked := p.member
		if p == c.self || !p.live || !unasked && !c.asksForCounts(p) {
			continue
		}
		t := &p.told
		if c.asksForCounts(p) && (t.roster != c.roster || t.weight != c.weight()) {
			*t = telling{roster: c.roster, wholeIn: c.wholeIn.hash, weight: c.weight()}
		}
		for at := &t.cursor; at.slot < len(c.slots); *at = (cursor{slot: at.slot + 1}) {
			if c.counts.LenOf(at.slot) == 0 {
				continue
			}
			if !c.pour(p, wire.KindStrictCopy, c.counts, at) {
				break
			}
			t.mark = p.link.Mark()
		}
	}
}

// broadcast queues the item that has been written for these voters. One whose queue is full loses
// it, and gets the whole table later. A transfer that it waits for is not begun again, or it might
// never end.
func (c *council) broadcast(voters []*peer) {
	for _, p := range voters {
		if p.link.Backlog() >= backlogMost && !p.hello.Wants {
			p.told = telling{}
		}
	}
	c.to(voters...)
}

func (c *council) describe(to *peer, h *wire.Hello) {
	h.Roster, h.Weight, h.Remembers, h.Wants = c.roster, c.weight(), c.remembers(), c.wants()
	if t := &to.told; t.roster == c.roster && t.cursor.slot == len(c.slots) && to.link.Delivered(t.mark) {
		if h.Told, h.ToldWeight, h.ToldRoster = true, t.weight, t.wholeIn; t.doneAt == 0 {
			t.doneAt = c.now
		}
	}
}

// owesCounts reports whether a voter needs this node's counts in order to catch up, or is about to
// because it has yet to see the roster without this node. If this node stopped now, that voter
// might have to wait for an operator.
func (c *council) owesCounts() bool {
	justRemoved := !c.self.member && c.now-c.since < c.beat()*deadBeats
	//mutant:whole-vote/leaver set false
	return slices.ContainsFunc(c.peers, func(p *peer) bool {
		if p == c.self || !p.member || !p.live || p.silent {
			return false
		}
		if p.hello.Roster != c.roster {
			return justRemoved
		}
		// The hello that ends a transfer is not acknowledged, so it is sent three times.
		return p.hello.Wants && (p.told.roster != c.roster || p.told.doneAt == 0 || c.now-p.told.doneAt <= 2*c.beat())
	})
}
