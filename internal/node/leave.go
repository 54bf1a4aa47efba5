package node

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/gossip"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/core/membership"
	"github.com/subak-io/subak/internal/model/epoch"
)

// leaveMax bounds how long the announcement of a leave may take.
const leaveMax = 1500 * time.Millisecond

const (
	// lastRequests is how long a door that closes may still get a request: its grace, and a moment
	// to read what came at the end of it.
	lastRequests = gate.ShutdownGrace + 100*time.Millisecond
	// shareMax bounds how long quotas and paced bodies delay the removal from the roster.
	shareMax = config.DefaultDrain / 2
	// savingMax allows for the steps after the drain.
	savingMax = 15 * time.Second
)

// leave stops the node in this order:
//
//  1. It is not ready, and closes its doors, so that no request is refused for lack of a share.
//     Its keys begin to move to their next homes.
//  2. It returns its loans, hands over its base, and leaves the roster. None of that waits for
//     slow requests: a process that is killed before it is removed has crashed. Only bodies that
//     are paid for piece by piece keep the share through a longer drain than the default.
//  3. It waits for the requests under way, whose costs are still counted.
//  4. It hands over its counts, and tells gossip that it has left.
func (n *Node) leave() {
	drain := n.frontends.DrainMax()
	deadline := time.Now().Add(drain + time.Second)
	n.leaving.Store(true)
	if n.opts.Stopping != nil {
		n.opts.Stopping(drain + n.removalMax() + savingMax)
	}
	n.durable.Leave()
	n.keys.Leave()
	n.frontends.SuspendQuotas()
	drained := make(chan struct{})
	go func() {
		defer close(drained)
		n.log.Info("leaving: draining requests", "at_most", drain)
		n.frontends.Drain()
	}()
	if longer := drain - config.DefaultDrain; longer > lastRequests && n.pacesBodies() {
		await(drained, longer)
	} else {
		await(drained, lastRequests)
	}
	n.saveTokens()
	n.returnCapacity()
	last := n.withdraw(drained)
	if !n.accounts.InUse() && !n.keys.InUse() && !n.bills.InUse() && !n.durable.InUse() { // nothing more to tell the peers
		n.announceLeave()
		<-drained
		return
	}
	<-drained
	if last {
		n.awaitLeavers(deadline)
	}
	n.durable.HandOver()
	n.announceLeave()
}

func (n *Node) returnCapacity() {
	n.log.Info("leaving: returning borrowed capacity")
	var takeover atomic.Bool
	if !n.calls.Do(func(t loop.Turn) {
		t.Core.Leave(t.Now, loop.WallMillis())
		takeover.Store(t.Core.Ledger().Tenure(t.Now).On)
	}) {
		n.log.Warn("leaving: the loop did not answer; loans will expire instead")
	}
	if takeover.Load() {
		n.awaitHandover()
	}
}

// withdraw waits until the members of an automatic roster have removed this node, and reports
// whether it is the last one instead. Stopping earlier would count as a crash, and the crash
// of half of the nodes ends the cluster.
func (n *Node) withdraw(drained <-chan struct{}) (last bool) {
	timeout := n.removalMax()
	if timeout == 0 {
		return false
	}
	if n.frontends.AssignsQuotas() || n.pacesBodies() { // a door for Envoys stays open until its quotas have ended
		await(drained, shareMax)
	}
	linger := n.cfg.Membership.WaitForSuccessor
	n.log.Info("leaving: waiting for the members to remove this node", "at_most", timeout)
	for start := time.Now(); time.Since(start) < timeout; time.Sleep(loop.PollEvery) {
		switch d, _ := loop.Query(n.calls, func(t loop.Turn) (membership.Departure, error) { return t.Core.Withdraw(t.Now), nil }); {
		case d == membership.Released:
			return false
		case d == membership.Last && time.Since(start) >= linger:
			n.log.Warn("leaving: this is the last member; the cluster continues only if it starts again with its data directory")
			return true
		}
	}
	n.log.Warn("leaving: the members did not remove this node in time, and will treat it as crashed")
	return false
}

// removalMax bounds the wait in withdraw, and is 0 with a listed roster. It allows for the removal
// of a crashed member, which must come first.
func (n *Node) removalMax() time.Duration {
	auto := n.inForce.Load().auto
	if auto == nil {
		return 0
	}
	return n.cfg.Membership.WaitForSuccessor + auto.RemoveAfter + max(4*n.cfg.Gossip.Term, 12*time.Second)
}

func await(done <-chan struct{}, atMost time.Duration) {
	select {
	case <-done:
	case <-time.After(atMost):
	}
}

// pacesBodies reports whether an answer under way may still ask the limiters.
func (n *Node) pacesBodies() bool {
	return n.calls.Is(func(t loop.Turn) bool {
		return slices.ContainsFunc(t.Core.Document().Budgets, func(b epoch.Budget) bool { return b.Unit == "B/s" })
	})
}

// awaitLeavers keeps the last member running until the former ones have handed over their counts.
func (n *Node) awaitLeavers(deadline time.Time) {
	for time.Now().Before(deadline) && n.calls.Is(func(t loop.Turn) bool {
		leavers := t.Core.Membership(t.Now).Removed
		return slices.ContainsFunc(n.gossip.Members(), func(m gossip.Member) bool {
			return m.State == gossip.Alive && slices.Contains(leavers, m.Name)
		})
	}) {
		time.Sleep(loop.PollEvery)
	}
}

func (n *Node) announceLeave() {
	if err := n.gossip.Leave(leaveMax); err != nil {
		n.log.Warn("leaving: the announcement may not have reached all peers", "err", err)
	}
	n.outbox.muted.Store(true)
}

// awaitHandover keeps the node running until its peers have taken over its base. That
// takes two round trips, or a term if a borrower is unreachable.
func (n *Node) awaitHandover() {
	limit := n.clock.Now() + int64(n.cfg.Gossip.Term+leaveMax)
	for n.calls.Is(func(t loop.Turn) bool { return t.Now < limit && t.Core.Ledger().HandingOver(t.Now) }) {
		time.Sleep(loop.HandoverPoll)
	}
	if n.calls.Is(func(t loop.Turn) bool { return t.Core.Ledger().Tenure(t.Now).HandedOver }) {
		n.log.Info("leaving: the base is handed over")
	} else {
		n.log.Warn("leaving: the base is not handed over; a majority can still take over its soft part after a term")
	}
}
