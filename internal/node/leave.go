package node

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/gossip"
	"github.com/subak-io/subak/internal/core/member"
	"github.com/subak-io/subak/internal/epoch"
)

// leaveMax bounds how long the announcement of a leave may take.
const leaveMax = 1500 * time.Millisecond

const handoverPoll = 10 * time.Millisecond

// DefaultDrain bounds how long requests under way may delay shutdown. It leaves time to hand
// over and save the counts before Docker kills the process, after 10 s.
const DefaultDrain = 8 * time.Second

// countsMax bounds one handover of the counts.
const countsMax = time.Second

// leave stops the node in this order:
//
//  1. It is not ready, and closes its doors, so that no request is refused for lack of a share.
//  2. It returns its loans, hands over its base, and leaves the roster. None of that waits for
//     slow requests: a process that is killed before it is removed has crashed.
//  3. It waits for the requests under way, whose costs are still counted.
//  4. It hands over its counts, and tells gossip that it has left.
func (n *Node) leave() {
	deadline := time.Now().Add(n.drainMax + countsMax)
	n.leaving.Store(true)
	n.suspendQuotas()
	drained := make(chan struct{})
	go func() {
		defer close(drained)
		n.drainDoors()
	}()
	n.returnCapacity()
	last := n.withdraw(drained)
	if !n.accounts.on.Load() { // nothing more to tell the peers
		n.accounts.courier.finish()
		n.announceLeave()
		<-drained
		return
	}
	select {
	case <-drained:
	default:
		n.accounts.courier.passAll()
		n.handOverCounts() // in case the process is killed before its last request ends
		<-drained
	}
	n.handOverCounts()
	if last {
		n.awaitLeavers(deadline)
	}
	n.accounts.courier.finish()
	n.announceLeave()
}

// handOverCounts gives the counts so far to the nodes that stay, within countsMax.
func (n *Node) handOverCounts() {
	n.handOverAllowances(time.Now().Add(countsMax))
}

func (n *Node) returnCapacity() {
	n.log.Info("leaving: returning borrowed capacity")
	var takeover atomic.Bool
	if !n.ask(func() {
		n.core.Leave(n.clock.Now(), wallMillis())
		takeover.Store(n.core.Ledger().Tenure(n.clock.Now()).On)
	}) {
		n.log.Warn("leaving: the loop did not answer; loans will expire instead")
	}
	if takeover.Load() {
		n.awaitHandover()
	}
}

// withdraw waits until the members of an automatic roster have removed this node, and reports
// whether it is the last one instead. Stopping earlier would count as a crash, and the crash
// of half of the nodes ends the cluster. The wait allows for the removal of a crashed member,
// which must come first.
func (n *Node) withdraw(drained <-chan struct{}) (last bool) {
	auto := n.force.Load().auto
	if auto == nil {
		return false
	}
	if n.drainNeedsShare() {
		select {
		case <-drained:
		case <-time.After(n.drainMax / 2):
		}
	}
	linger := n.cfg.Membership.WaitForSuccessor
	most := linger + auto.RemoveAfter + max(4*n.cfg.Gossip.Term, 12*time.Second)
	n.log.Info("leaving: waiting for the members to remove this node", "at_most", most)
	for start := time.Now(); time.Since(start) < most; time.Sleep(pollEvery) {
		switch d, _ := answered(n, func(now int64) (member.Departure, error) { return n.core.Withdraw(now), nil }); {
		case d == member.Released:
			return false
		case d == member.Last && time.Since(start) >= linger:
			n.log.Warn("leaving: this is the last member; the cluster continues only if it starts again with its data directory")
			return true
		}
	}
	n.log.Warn("leaving: the members did not remove this node in time, and will treat it as crashed")
	return false
}

// drainNeedsShare reports whether work under way may still ask the limiters: a body is paid for
// piece by piece, and a door for Envoys stays open until its quotas have ended.
func (n *Node) drainNeedsShare() bool {
	return len(n.quotaServices()) > 0 || n.askCore(func(int64) bool {
		return slices.ContainsFunc(n.core.Document().Budgets, func(b epoch.Budget) bool { return b.Unit == "B/s" })
	})
}

// awaitLeavers keeps the last member running until the former ones have handed over their counts.
func (n *Node) awaitLeavers(deadline time.Time) {
	for time.Now().Before(deadline) && n.askCore(func(now int64) bool {
		leavers := n.core.Membership(now).Removed
		return slices.ContainsFunc(n.gossip.Members(), func(m gossip.Member) bool {
			return m.State == gossip.Alive && slices.Contains(leavers, m.Name)
		})
	}) {
		time.Sleep(pollEvery)
	}
}

func (n *Node) announceLeave() {
	if err := n.gossip.Leave(leaveMax); err != nil {
		n.log.Warn("leaving: the announcement may not have reached all peers", "err", err)
	}
	n.muted.Store(true)
}

// askCore returns the answer of the decision loop, or false if there is none.
func (n *Node) askCore(question func(now int64) bool) bool {
	var yes atomic.Bool
	return n.ask(func() { yes.Store(question(n.clock.Now())) }) && yes.Load()
}

// awaitHandover keeps the node running until its peers have taken over its base. That
// takes two round trips, or a term if a borrower is unreachable.
func (n *Node) awaitHandover() {
	limit := n.clock.Now() + int64(n.cfg.Gossip.Term+leaveMax)
	for n.askCore(func(now int64) bool { return now < limit && n.core.HandingOver(now) }) {
		time.Sleep(handoverPoll)
	}
	if n.askCore(func(now int64) bool { return n.core.Ledger().Tenure(now).HandedOver }) {
		n.log.Info("leaving: the base is handed over")
	} else {
		n.log.Warn("leaving: the base is not handed over; a majority can still take over its soft part after a term")
	}
}

func (n *Node) drainDoors() {
	n.log.Info("leaving: draining requests", "at_most", n.drainMax)
	ctx, cancel := context.WithTimeout(context.Background(), n.drainMax)
	defer cancel()
	var doors sync.WaitGroup
	for _, d := range n.doors.end() {
		doors.Go(func() {
			if d.drain(ctx) {
				n.log.Warn("leaving: requests still under way were cut off", "listener", d.name)
			}
		})
	}
	doors.Wait()
	n.doors.retiring.Wait() // each within its own drainMax, begun earlier
	n.noteNoQuotas()
}
