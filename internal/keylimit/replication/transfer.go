package replication

import (
	"slices"

	"github.com/subak-io/subak/internal/keylimit/wire"
)

// This file transfers the strict counts to voters that may lack some.
//
// A voter is sent the entire table whenever its link has lost items: after it restarted, after it
// was considered dead, and after its queue overflowed. Such unsolicited transfers only add
// redundancy. A voter that must catch up requests a transfer in its hello, and the sender's hello
// announces when that transfer is complete.

// transfer is the progress of sending the strict counts to one peer, together with this node's
// voting state when the transfer began. The zero value starts an unsolicited transfer.
type transfer struct {
	roster, caughtUpIn uint64
	weight             wire.Weight
	cursor             cursor
	mark               uint64
	doneAt             int64 // when a hello first announced completion, or 0
}

// wantsTransfer reports whether this node requests its peers' strict counts, which it needs before
// it can vote. After a restart it first waits for roundTimeout, so that every round in which its
// previous process voted has ended. Otherwise the peers might send counts that lack such a round.
// With three members no wait is needed, because the round's proposer is always one of the peers
// that send their counts.
func (c *voter) wantsTransfer() bool {
	return !c.caughtUp && c.self.member && (len(c.members) <= 3 || c.now-c.began > roundTimeout)
}

func (c *voter) requestsTransfer(p *peer) bool {
	return p.hello.WantsTransfer && p.hello.Roster == c.roster
}

// sendTransfers continues the transfers of strict counts, as far as the links have capacity.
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

// broadcast queues the encoded item for the given voters. A voter whose queue is full misses the
// item, so it is scheduled to receive all strict counts again. That step is skipped if the voter
// has already requested such a transfer, which might never finish if it were restarted.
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

// transferPending reports whether another voter still needs this node's strict counts, or will need
// them once it adopts the membership roster from which this node was removed. If this node stopped
// at this point, that voter might be unable to vote until an operator intervenes.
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
		// The end of a transfer is announced in heartbeats, which are not acknowledged, so wait
		// until three of them have been sent.
		return p.hello.WantsTransfer && (p.transfer.roster != c.roster || p.transfer.doneAt == 0 || c.now-p.transfer.doneAt <= 2*c.heartbeat())
	})
}
