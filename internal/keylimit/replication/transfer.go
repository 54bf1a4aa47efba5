package replication

import (
	"slices"

	"github.com/subak-io/subak/internal/keylimit/count"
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
	// firstRound is the voting round from which on the peer's link has every proposal of this node, or 0.
	firstRound uint64
}

// noteProposal records whether the peer's link takes the proposal of a round.
func (t *transfer) noteProposal(round uint64, queued bool) {
	switch {
	case !queued:
		t.firstRound = 0
	case t.firstRound == 0:
		t.firstRound = round
	}
}

// repeatsProposal reports whether an unsolicited transfer should omit a shard, because the proposal of
// a round in progress already carries it to the peer. If the copy overtook the proposal at the other voters,
// the round would fail, and its requests would count twice (rule "outvote-conflict"). A requested transfer
// omits nothing, since the peer's right to vote depends on it.
func (pr *proposer) repeatsProposal(p *peer, shard count.Copy) bool {
	t, d := &p.transfer, pr.keys[shard.ID]
	if t.roster != 0 || t.firstRound == 0 || d == nil || d.number < t.firstRound {
		return false
	}
	//mutant:outvote-conflict/own set false
	return shard.Tag == d.taken.Tag && shard.Used == d.taken.Used
}

// wantsTransfer reports whether this node requests its peers' strict counts, which it needs before
// it can vote. After a restart it first waits for roundTimeout, so that every round in which its
// previous process voted has ended. Otherwise the peers might send counts that lack such a round.
// With three members no wait is needed, because the round's proposer is always one of the peers
// that send their counts.
func (vt *voter) wantsTransfer() bool {
	if vt.caughtUp || !vt.self.member {
		return false
	}
	earlierRoundsEnded := vt.now-vt.began > roundTimeout
	return earlierRoundsEnded || len(vt.members) <= 3
}

func (vt *voter) requestsTransfer(p *peer) bool {
	return p.hello.WantsTransfer && p.hello.Roster == vt.roster
}

// sendTransfers continues the transfers of strict counts, as far as the links have capacity.
//
// A member that has just started sends only requested transfers (rule "outvote-conflict"). A transfer
// includes the claims of rounds in progress, and can reach a voter before the proposal does. The
// round then needs this node's vote instead, which does not count until this node has caught up.
func (vt *voter) sendTransfers(skip func(*peer, count.Copy) bool) {
	//mutant:outvote-conflict/start set false
	starting := vt.self.member && vt.now-vt.began < roundTimeout
	for _, p := range vt.peers {
		//mutant:voter-returns set false
		unsolicited := p.member && !starting
		if p == vt.self || !p.live {
			continue
		}
		if !unsolicited && !vt.requestsTransfer(p) {
			continue
		}
		t := &p.transfer
		if vt.requestsTransfer(p) && (t.roster != vt.roster || t.weight != vt.weight()) {
			*t = transfer{roster: vt.roster, caughtUpIn: vt.caughtUpIn.hash, weight: vt.weight()}
		}
		for at := &t.cursor; at.slot < len(vt.slots); *at = (cursor{slot: at.slot + 1}) {
			if vt.counts.LenOf(at.slot) == 0 {
				continue
			}
			if !vt.streamSlot(p, wire.KindStrictCopy, vt.counts, at, skip) {
				break
			}
			t.mark = p.link.Mark()
		}
	}
}

// broadcast queues the encoded item for the given voters. A voter whose queue is full misses the
// item, so it is scheduled to receive all strict counts again. That step is skipped if the voter
// has already requested such a transfer, which might never finish if it were restarted.
func (vt *voter) broadcast(voters []*peer) {
	for _, p := range voters {
		if p.link.Backlog() >= backlogMax && !p.hello.WantsTransfer {
			p.transfer = transfer{}
		}
	}
	vt.enqueue(voters...)
}

func (vt *voter) describe(to *peer, h *wire.Hello) {
	h.Roster = vt.roster
	h.Weight = vt.weight()
	h.WasCaughtUp = vt.wasCaughtUp()
	h.WantsTransfer = vt.wantsTransfer()
	if t := &to.transfer; t.roster == vt.roster && t.cursor.slot == len(vt.slots) && to.link.Delivered(t.mark) {
		h.TransferDone = true
		h.TransferWeight = t.weight
		h.TransferRoster = t.caughtUpIn
		if t.doneAt == 0 {
			t.doneAt = vt.now
		}
	}
}

// transferPending reports whether another voter still needs this node's strict counts, or will need
// them once it adopts the membership roster from which this node was removed. If this node stopped
// at this point, that voter might be unable to vote until an operator intervenes.
func (vt *voter) transferPending() bool {
	justRemoved := !vt.self.member && vt.now-vt.since < vt.heartbeat()*deadHeartbeats
	//mutant:catch-up-first/leaver set false
	return slices.ContainsFunc(vt.peers, func(p *peer) bool {
		if p == vt.self || !p.member || !p.live || p.silent {
			return false
		}
		if p.hello.Roster != vt.roster {
			return justRemoved
		}
		done := p.transfer.roster == vt.roster && p.transfer.doneAt != 0
		// The end of a transfer is announced in heartbeats, which are not acknowledged, so wait
		// until three of them have been sent.
		announced := done && vt.now-p.transfer.doneAt > 2*vt.heartbeat()
		return p.hello.WantsTransfer && !announced
	})
}
