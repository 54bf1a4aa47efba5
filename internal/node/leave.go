package node

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/enforce/httpserver"
	"github.com/subak-io/subak/gossip"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/core/membership"
	"github.com/subak-io/subak/internal/model/epoch"
)

// leaveMax is the timeout for announcing this node's departure by gossip.
const leaveMax = 1500 * time.Millisecond

const (
	// lastRequests is how long a closing frontend may still receive requests: its shutdown grace
	// period, plus time to read a request that arrives at the end of that period.
	lastRequests = httpserver.Grace + 100*time.Millisecond
	// shareMax is the maximum time for which a stopping node delays its removal from the roster
	// because it still needs its share of the budget, either for quotas assigned to Envoys or for
	// rate-limited response bodies.
	shareMax = config.DefaultDrain / 2
	// blockedMax is how long a stopping node waits for a failing disk that blocks its removal. That covers
	// a brief stall. With shareMax it equals the default drain, so that the node hands over its counts
	// before its supervisor kills it.
	blockedMax = config.DefaultDrain - shareMax
	// savingMax is the time allowed for the shutdown steps that follow the drain.
	savingMax = 15 * time.Second
	// progressEvery is how often a stopping node reports the requests that it is waiting for.
	progressEvery = 10 * time.Second
)

// leave shuts the node down in this order:
//
//   - First, the node reports that it is not ready, and closes its frontends, so that no request
//     arrives after it has given up its share. The counters of its keys start moving to new owner
//     nodes.
//   - It returns borrowed capacity, hands over its base rate, and leaves the roster. It does not
//     wait for slow requests first, because a process that is killed while still on the roster
//     counts as crashed. It does wait for response bodies that are charged as they stream, if the
//     configured drain time is longer than the default.
//   - It waits for the requests in flight, whose costs are still counted.
//   - Finally, it hands its counts to its peers, and announces its departure by gossip.
func (n *Node) leave() {
	drain := n.frontends.DrainMax()
	deadline := time.Now().Add(drain + time.Second)
	n.leaving.Store(true)
	if n.opts.Stopping != nil {
		n.opts.Stopping(drain + n.removalMax() + savingMax)
	}
	n.frontends.RecallQuotas()
	n.keyAdmin.Leave()
	n.durable.Leave()
	n.keys.Leave()
	n.frontends.SuspendQuotas()
	drained := make(chan struct{})
	go func() {
		defer close(drained)
		n.log.Info("leaving: draining requests", "at_most", drain)
		n.frontends.Drain()
	}()
	go n.reportDrain(drained, time.Now().Add(drain))
	await(drained, lastRequests)
	n.durable.StopAdmitting()
	if longer := drain - config.DefaultDrain; longer > lastRequests && n.pacesBodies() {
		await(drained, longer-lastRequests)
	}
	n.saveTokens()
	n.returnCapacity()
	last := n.withdraw(drained)
	if !n.accounts.InUse() && !n.keys.InUse() && !n.bills.InUse() && !n.durable.InUse() { // there is no state to hand over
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

// reportDrain shows that a long shutdown is waiting for requests, so that nobody kills the process
// as hung.
func (n *Node) reportDrain(drained <-chan struct{}, deadline time.Time) {
	for pause := time.Second; ; pause = progressEvery {
		select {
		case <-drained:
			return
		case <-time.After(pause):
		}
		if requests, left := n.frontends.InFlight(), time.Until(deadline).Round(time.Second); requests > 0 {
			n.log.Info("leaving: waiting for requests in flight", "requests", requests, "at_most", left)
			if n.opts.Draining != nil {
				n.opts.Draining(requests, left)
			}
		}
	}
}

func (n *Node) returnCapacity() {
	n.log.Info("leaving: returning borrowed capacity")
	var takeover atomic.Bool
	if !n.calls.Do(func(t loop.Turn) {
		takeover.Store(t.Core.Ledger().Tenure(t.Now).On)
		if takeover.Load() {
			n.beginHandover()
		}
		t.Core.Leave(t.Now, loop.WallMillis())
	}) {
		n.log.Warn("leaving: the loop did not answer; loans will expire instead")
	}
	if takeover.Load() {
		n.awaitHandover()
	}
}

// withdraw waits until the other members of an automatic roster have removed this node. It returns
// true if this node is the last member, and so cannot be removed. Stopping before the removal would
// count as a crash, and the cluster loses its majority if half of its nodes crash.
func (n *Node) withdraw(drained <-chan struct{}) (last bool) {
	timeout := n.removalMax()
	if timeout == 0 {
		return false
	}
	if n.frontends.AssignsQuotas() || n.pacesBodies() { // an Envoy frontend stays open until its quotas have expired
		await(drained, shareMax)
	}
	linger := n.cfg.Membership.WaitForSuccessor
	n.log.Info("leaving: waiting for the members to remove this node", "at_most", timeout)
	for start := time.Now(); time.Since(start) < timeout; time.Sleep(loop.PollEvery) {
		switch d, _ := loop.Query(n.calls, func(t loop.Turn) (membership.Departure, error) { return t.Core.Withdraw(t.Now), nil }); {
		case d == membership.Released:
			return false
		case d == membership.Blocked && time.Since(start) >= blockedMax:
			n.log.Warn("leaving: a failing disk keeps the members from removing this node, so they will treat it as crashed")
			return false
		case d == membership.Last && time.Since(start) >= linger:
			n.log.Warn("leaving: this is the last member; the cluster continues only if it starts again with its data directory")
			return true
		}
	}
	n.log.Warn("leaving: the members did not remove this node in time, and will treat it as crashed")
	return false
}

// removalMax returns how long withdraw waits for this node's removal from the roster, or 0 if the
// roster is a fixed list in the configuration. The duration allows for a crashed member, which
// would have to be removed before this node.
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

// pacesBodies reports whether any budget limits bytes per second, in which case a response in
// flight may still need the limiters.
func (n *Node) pacesBodies() bool {
	return n.calls.Is(func(t loop.Turn) bool {
		return slices.ContainsFunc(t.Core.Document().Budgets, func(b epoch.Budget) bool { return b.Unit == "B/s" })
	})
}

// awaitLeavers keeps the last member running until the removed members have handed over their
// counts.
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

// awaitHandover keeps a stopping node running until its peers have taken over its base rate. The
// handover takes two round trips, or a full loan term if a peer that borrowed capacity from this
// node is unreachable.
func (n *Node) awaitHandover() {
	limit := n.clock.Now() + int64(n.cfg.Gossip.Term+leaveMax)
	for n.calls.Is(func(t loop.Turn) bool { return t.Now < limit && t.Core.Ledger().HandingOver(t.Now) }) {
		time.Sleep(loop.HandoverPoll)
	}
	if n.calls.Is(n.endHandover) {
		n.log.Info("leaving: the base is handed over")
	} else {
		n.log.Warn("leaving: the base is not handed over; a majority can still take over the part that takeover allows after a term")
	}
}
