package gossip

import (
	"fmt"
	"strings"
	"time"

	"github.com/hashicorp/memberlist"
)

const (
	defaultLeave = 2 * time.Second
	watchEvery   = time.Second
	// announceWait is a minimal timeout for memberlist broadcasts whose completion the caller need
	// not wait for. A broadcast that times out stays queued and is still sent.
	announceWait = time.Millisecond
)

// membership announces this node's arrival, metadata and leave, and refuses and expires peers.
type membership struct {
	*sharedState
	joiner     *joiner
	sender     *sender
	conflicts  conflictTable
	announcing chan struct{} // a lock, held while metadata is announced
}

// SetFingerprint sets and announces the node's lineage (cluster identity). While the node had no
// fingerprint, it accepted members of any cluster. From now on, it refuses those whose fingerprint
// differs from fp.
func (m *membership) SetFingerprint(fp uint64) {
	foreignPeers, changed := m.peers.setOwn(fp)
	if !changed {
		return
	}
	m.metrics.refused.WithLabelValues(reasonFingerprint).Add(float64(len(foreignPeers)))
	if len(foreignPeers) > 0 {
		m.log.Warn("members refused: they were bootstrapped with a different configuration", "peers", strings.Join(foreignPeers, ","), "ours", fmt.Sprintf("%016x", fp))
	}
	if m.ctx.Err() == nil && !m.offline.Load() { // a concurrent Close does no harm, so it need not wait
		m.announce()
		// The broadcast may miss some foreign peers, and the others do not relay what they refuse.
		for _, name := range foreignPeers {
			m.joiner.requestReconnect(name)
		}
	}
}

// announce broadcasts the current metadata. The only possible error is the expected timeout. Calls
// are serialized, or older metadata could overtake newer.
func (m *membership) announce() {
	m.announcing <- struct{}{}
	_ = m.ml.Load().UpdateNode(announceWait)
	<-m.announcing
}

// memberlist announces a new node to a few random members, which pass the announcement on in the
// same way. In a small cluster, some member is missed in about one start out of fifty. That member
// sends no gossip rows to the new node until its next push/pull, up to a minute later. So the new
// node repeats the announcement, and each repetition takes a different random path.
const (
	arrivalRepeats = 3
	arrivalEvery   = 600 * time.Millisecond
)

// repeatArrival announces this node a few more times once it has a live peer.
func (m *membership) repeatArrival() {
	for left := arrivalRepeats; left > 0 && m.pause(arrivalEvery); {
		if len(*m.peers.reach.Load()) == 0 {
			continue
		}
		left--
		if !m.leaving.Load() && !m.offline.Load() {
			m.announce()
		}
	}
}

// Leave announces to the peers that this node is leaving, and stops rejoining. It returns when the
// message has been sent, or with an error after timeout (zero or less means 2 s). It does not wait
// if no peer responds to a ping. The node still sends and receives until Close.
func (m *membership) Leave(timeout time.Duration) error {
	if timeout <= 0 {
		timeout = defaultLeave
	}
	m.shutdownMu.RLock() // memberlist panics on a leave after its shutdown
	defer m.shutdownMu.RUnlock()
	m.leaveMu.Lock()
	defer m.leaveMu.Unlock()
	if m.closed || m.offline.Load() {
		return ErrClosed
	}
	m.leaving.Store(true)
	m.sender.sendAll(m.encodeFrame(kindLeave, nil), *m.peers.reach.Load(), viaUnicastOut)
	var peers []*memberlist.Node
	for _, t := range *m.peers.reach.Load() {
		peers = append(peers, t.node)
	}
	start := time.Now()
	if timeout > pingGrace && !m.anyResponds(pingGrace, 1, peers...) {
		_ = m.ml.Load().Leave(announceWait) // the timeout is expected: no peer is listening
		return nil
	}
	if err := m.ml.Load().Leave(max(timeout-time.Since(start), announceWait)); err != nil {
		return fmt.Errorf("gossip leave: %w", err)
	}
	return nil
}

// refuse counts and records the refusal of a peer, and logs it the first time.
func (m *membership) refuse(name string, n *memberlist.Node, fp uint64, reason string) {
	m.metrics.refused.WithLabelValues(reason).Inc()
	text := "peer refused: it was bootstrapped with a different configuration"
	switch m.peers.refuse(name, n, fp, reason, time.Now()) {
	case refusedKnown:
		return
	case refusedClash:
		if ok, _ := m.limit.allow("clash "+name, refuseEvery); !ok {
			return
		}
		text = "unknown node refused: it uses a member's name but was bootstrapped with a different configuration"
	}
	addr := ""
	if n != nil {
		addr = n.Address()
	}
	m.log.Warn(text, "peer", name, "addr", addr, "reason", reason,
		"fingerprint", fmt.Sprintf("%016x", fp), "ours", fmt.Sprintf("%016x", m.Fingerprint()))
}

// watchLoop logs changes of the join state and expires old peers.
func (m *membership) watchLoop() {
	was := NeverJoined
	var logged time.Time
	for m.pause(watchEvery) {
		now := time.Now()
		for _, name := range m.peers.expire(now) {
			m.coords.ForgetNode(name)
		}
		j := m.Joined()
		if j.State != was {
			m.log.Info("membership state", "was", was.String(), "now", j.State.String(), "live", j.Live)
			was, logged = j.State, now
		}
		if j.Isolated && !m.isStarting() && now.Sub(logged) >= isolatedEvery {
			logged = now
			m.log.Warn("isolated: no peer can be reached", "state", j.State.String(), "seeds", strings.Join(m.currentSeeds(), ","))
		}
	}
}
