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

// transfer is how far a peer has been sent the strict counts, and what this node was at the start.
// The zero value begins a transfer that the peer has not asked for.
type transfer struct {
	roster, caughtUpIn uint64
	weight             wire.Weight
	cursor             cursor
	mark               uint64
	doneAt             int64 // when a hello first said that it is complete, or 0
}

// wantsTransfer reports whether this node waits to be told. A round in which its last life voted must end
// first, or the others might tell before they have that count. Among three, the proposer tells too.
func (c *voter) wantsTransfer() bool {
	return !c.caughtUp && c.self.member && (len(c.members) <= 3 || c.now-c.began > roundTimeout)
}

func (c *voter) requestsTransfer(p *peer) bool {
	return p.hello.WantsTransfer && p.hello.Roster == c.roster
}

// sendTransfers goes on with the transfers, as far as the links have room.
func (c *voter) sendTransfers() {
	for _, p := range c.peers {
		//mutant:voter-returns set false
		unsolicited := p.member
		if p == c.self || !p.live || !unsolicited && !c.requestsTransfer(p) {
			continue
		}
		t := &p.transfer
		if c.requestsTransfer(p) && (t.roster != c.roster || t.weight != c.weight()) {
			*t = transfer{roster: c.roster, caughtUpIn: c.caughtUpIn.hash, weight: c.weight()}
		}
		for at := &t.cursor; at.slot < len(c.slots); *at = (cursor{slot: at.slot + 1}) {
			if c.counts.LenOf(at.slot) == 0 {
				continue
			}
			if !c.streamSlot(p, wire.KindStrictCopy, c.counts, at) {
				break
			}
			t.mark = p.link.Mark()
		}
	}
}

// broadcast queues the item that has been written for these voters. One whose queue is full loses
// it, and gets the whole table later. A transfer that it waits for is not begun again, or it might
// never end.
func (c *voter) broadcast(voters []*peer) {
	for _, p := range voters {
		if p.link.Backlog() >= backlogMax && !p.hello.WantsTransfer {
			p.transfer = transfer{}
		}
	}
	c.enqueue(voters...)
}

func (c *voter) describe(to *peer, h *wire.Hello) {
	h.Roster, h.Weight, h.WasCaughtUp, h.WantsTransfer = c.roster, c.weight(), c.wasCaughtUp(), c.wantsTransfer()
	if t := &to.transfer; t.roster == c.roster && t.cursor.slot == len(c.slots) && to.link.Delivered(t.mark) {
		if h.TransferDone, h.TransferWeight, h.TransferRoster = true, t.weight, t.caughtUpIn; t.doneAt == 0 {
			t.doneAt = c.now
		}
	}
}

// transferPending reports whether a voter needs this node's counts in order to catch up, or is about to
// because it has yet to see the roster without this node. If this node stopped now, that voter
// might have to wait for an operator.
func (c *voter) transferPending() bool {
	justRemoved := !c.self.member && c.now-c.since < c.heartbeat()*deadHeartbeats
	//mutant:whole-vote/leaver set false
	return slices.ContainsFunc(c.peers, func(p *peer) bool {
		if p == c.self || !p.member || !p.live || p.silent {
			return false
		}
		if p.hello.Roster != c.roster {
			return justRemoved
		}
		// The hello that ends a transfer is not acknowledged, so it is sent three times.
		return p.hello.WantsTransfer && (p.transfer.roster != c.roster || p.transfer.doneAt == 0 || c.now-p.transfer.doneAt <= 2*c.heartbeat())
	})
}
