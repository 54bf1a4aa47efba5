package replication

// A large cluster would spend most of its idle time on heartbeats that say nothing new. So a hello that has had no
// news for a while is sent at a third of the rate (rule "heartbeats-rest"). The timeouts stay the same, because a
// loss is repaired: a node that misses a hello sends its own, whose echo shows the peer that it must repeat it.

// restInterval is the time between two hellos without news. Beyond 100 members, it stops growing until heartbeat
// has caught up, because a link needs a recent echo for some items. A small cluster has little to save, and does not rest.
func (n *network) restInterval() int64 {
	resting := heartbeatPerPeer * int64(len(n.members)) * deadHeartbeats / 2
	return max(n.heartbeat(), min(resting, maxEchoAge/2))
}

func (n *network) rests() bool { return n.restInterval() > n.heartbeat() }

// scheduleHello records that a hello is being sent. One that matters is repeated without a rest.
func (n *network) scheduleHello(p *peer, matters bool) {
	p.helloSentAt, p.helloDue = n.now, n.now+n.restInterval()
	if matters {
		p.helloDue = n.now + n.heartbeat()
	}
}

// polls reports whether a peer's hello is overdue, so that this node should prompt it. A hello that is merely late must
// not count, or the polls would add to the load that delays it.
func (n *network) polls(p *peer) bool {
	overdue := n.now-p.helloArrivedAt > n.restInterval()+n.heartbeat()
	//mutant:heartbeats-rest set false at 1
	return overdue && p.live && n.rests() && n.now-p.helloSentAt >= n.heartbeat()/2
}

// repeatIfMissed must be called when a hello has arrived. It makes one due if the peer should have echoed the last.
func (n *network) repeatIfMissed(p *peer) {
	hadTime := n.now-p.helloSentAt > p.link.RTT()+idleTick
	if n.rests() && hadTime && !p.link.ContactSince(p.helloSentAt-1) {
		p.helloDue = n.now
	}
}
