package node

import (
	"context"
	"time"

	"github.com/subak-io/subak/gossip"
	"github.com/subak-io/subak/internal/core/loop"
)

const (
	batchMax    = 256                    // maximum packets to receive before running the core again
	stateEvery  = time.Second            // interval for updating the state that gossip's push/pull sync sends
	statusEvery = 250 * time.Millisecond // minimum interval between background refreshes of the status
)

// runLoop is the node's main loop. It owns the core: all reads and changes of the core happen on
// this goroutine.
func (n *Node) runLoop(ctx context.Context) error {
	timer := time.NewTimer(0)
	defer timer.Stop()
	var at schedule
	n.watchdog.last.Store(n.clock.Now()) // startup time is not a stall
	for {
		hasInput := false
		select {
		case <-ctx.Done():
			return nil
		case <-n.gossip.Arrivals():
			hasInput = true
		case call := <-n.calls:
			call(n.turn())
			hasInput = true
		case <-n.wake:
		case <-timer.C:
		}
		// Routine rows do not wake the loop. They wait for its next turn, which is at most a tick away.
		hasInput = n.drain() || hasInput
		timer.Reset(n.runDueWork(&at, hasInput))
	}
}

// wakeLoop makes the main loop run its due work at once. Any goroutine may call it.
func (n *Node) wakeLoop() {
	select {
	case n.wake <- struct{}{}:
	default:
	}
}

// schedule holds the times, on the lease clock, at which the main loop's periodic tasks are next
// due.
type schedule struct{ state, status int64 }

// turn returns the current time and core, for passing to components. Call it only on the main loop,
// or before the loop starts.
func (n *Node) turn() loop.Turn {
	return loop.Turn{Now: n.clock.Now(), Core: n.owned.core, Provisional: n.joining.Provisional()}
}

// runDueWork runs the tasks that are due, and returns the time until the next one. Some tasks can
// replace the core, so the tasks after them call n.turn again.
func (n *Node) runDueWork(at *schedule, hasInput bool) time.Duration {
	now := n.clock.Now()
	if stall := n.watchdog.beat(now); stall > 0 {
		n.noteStall(now, stall)
	}
	n.frontends.FeedQuotas()
	next := now + int64(n.cfg.Gossip.Tick)
	if n.opts.Replica == nil {
		next = n.joining.Turn(now)
	}
	if !n.joining.Provisional() {
		next = min(next, n.owned.core.Turn(n.clock.Now(), loop.WallMillis(), hasInput))
	}
	t := n.turn()
	if !n.leaving.Load() {
		n.changes.KeepPins(t)
		n.rollout.Turn(t)
	}
	n.followKeys(t)
	n.keys.Isolate(n.isOutnumbered())
	n.checkMergedSettings(t)
	n.epochs.observe(t.Core)
	n.changes.LogEpoch(t)
	n.changes.WatchTrial(t)
	if now >= at.state {
		at.state = now + stateEvery.Nanoseconds()
		n.joining.BootstrapIfRequested()
		n.markAlive(n.turn())
		n.announceHang(n.turn())
		if n.opts.Replica == nil {
			n.gossip.SetState(n.owned.core.State())
		}
		n.accounts.Observe(n.turn())
		n.owned.board.Watch(n.facts(n.turn()))
		n.reloader.FollowUp(n.turn())
		n.compactNames(n.turn())
	}
	if now >= at.status && n.statusWanted.Swap(false) {
		at.status = now + statusEvery.Nanoseconds()
		n.refreshStatus(n.turn())
	}
	return time.Duration(max(next-n.clock.Now(), 0))
}

func (n *Node) noteStall(now int64, stall time.Duration) {
	if n.volume.SlowSince(time.Now().Add(-stall)) {
		n.log.Error("the decision loop stalled: the disk of cluster.data_dir is slow or hangs", "for", stall)
		return
	}
	n.watchdog.starved, n.watchdog.starvedUntil = stall, now
	n.log.Error("the decision loop stalled: too little CPU, or the process was paused", "for", stall)
}

// announceHang lets the core learn of a hang that another writer has met. The core then raises the
// alarm, informs the peers, and makes no commitment that it would have to save.
func (n *Node) announceHang(t loop.Turn) {
	if n.volume.Hangs() {
		t.Core.TryDisk() // fails at once
	}
}

// drain receives up to batchMax messages, and reports whether more may be waiting. An urgent message
// that it takes has signalled Arrivals, which causes another turn.
func (n *Node) drain() (more bool) {
	for range batchMax {
		select {
		case m := <-n.gossip.Inbox():
			n.receive(m)
		default:
			return false
		}
	}
	n.wakeLoop()
	return true
}

func (n *Node) receive(m gossip.Message) {
	defer n.recoverPacketPanic()
	switch now := n.clock.Now(); {
	case n.joining.Receive(now, m):
	case m.Via == gossip.Sync:
		n.owned.core.ReceiveState(now, m.From, m.Packet)
	default:
		n.receivePacket(now, m)
	}
}

// recoverPacketPanic turns a panic while handling a peer's packet into a counted drop, so that one
// bad message cannot crash all nodes at once. Continuing is safe because the codec and the ledger
// validate input before they change any state.
func (n *Node) recoverPacketPanic() {
	if r := recover(); r != nil {
		n.drops.Count("panic")
		n.log.Error("a packet made the decoder panic; it was dropped", "panic", r)
	}
}
