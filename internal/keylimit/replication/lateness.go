package replication

import (
	"time"

	"github.com/subak-io/subak/internal/keylimit/wire"
)

// This file decides whether the link to one peer is reliable. demotion.go combines the links of all members.

const (
	// reportFor is how long a link counts as failed after it was last late. It is short, so that an event
	// that hit all links does not hide a sick node for long.
	reportFor = int64(10 * time.Second)
	// lateRoundTrip is longer than any path between two data centres needs.
	lateRoundTrip = 2 * slowestRoundTrip
	// longLapse is the time after which a peer that stays late without being dead is reported to have another lapse.
	longLapse = int64(3 * time.Second)
)

// lateness is a series of times at which a peer was late, each less than quietFor after the one before. It
// outlasts the peer's restarts.
type lateness struct {
	first, last int64 // 0 if there is none
	// lost is set if the peer has been dead during the series, or has owned keys without parts.
	lost bool

	// For operators: the number of separate lapses, when the latest began, and since when the peer has been both live and late.
	lapses              int
	lapsedAt, slowSince int64
	// inLapse holds until the peer is seen to be on time. A gap between two checks only shows that this node was busy.
	inLapse bool
}

func (l *lateness) add(now int64) {
	if quietSince(l.last, now) {
		*l = lateness{first: now}
	}
	if !l.inLapse || now-l.slowSince > longLapse {
		l.lapses++
		l.lapsedAt, l.slowSince = now, now
	}
	l.last, l.inLapse = now, true
}

// isLate reports whether a request that needed the peer would now have to wait. One lost heartbeat does not count,
// since every network loses some.
func (n *network) isLate(p *peer) bool {
	missesHeartbeats := n.now-p.helloArrivedAt > n.restInterval()+n.heartbeat()+silenceTimeout
	return p.silent || missesHeartbeats || p.link.LatestRTT() > lateRoundTrip
}

// checkLate records it if a peer is late or lost. A peer that has stopped gracefully, or has not been met, is neither.
func (n *network) checkLate(p *peer) {
	if p == n.self || !p.hasHello || p.hello.State == wire.Guest {
		return
	}
	lost := p.wasLost() || p.reliability.LacksParts && p.serves()
	if !lost && !n.isLate(p) {
		p.lateness.inLapse = false
		return
	}
	if lost {
		p.lateness.slowSince = n.now
	}
	p.lateness.add(n.now)
	p.lateness.lost = p.lateness.lost || lost
}

// wasLost reports whether a peer is dead now, as opposed to a new process whose handshake is not complete.
func (p *peer) wasLost() bool { return !p.live && p.lostAt != 0 }

// noteRestart lets a single crash count as one short delay, so that only a node that keeps crashing is demoted.
// Call it before the hello of the previous process is discarded.
func (n *network) noteRestart(p *peer) {
	if !p.hasHello || p.hello.State == wire.Guest {
		return
	}
	if beganWithThisCrash := p.lateness.first > p.helloArrivedAt; beganWithThisCrash {
		p.lateness = lateness{}
	}
	p.lateness.add(n.now)
}

// hasFailed reports whether the link to a peer has recently failed: the peer was lost, or it has been late again
// after the time in which it would have been declared dead. A single short delay is thus no failure.
func (n *network) hasFailed(p *peer) bool {
	l := &p.lateness
	repeated := l.last-l.first > n.heartbeat()*deadHeartbeats
	return (l.lost || repeated) && n.now-l.last < reportFor
}

// PeerLapses describes a peer that was lost or demoted, and has been late within the last minute.
type PeerLapses struct {
	Name string
	// Count is the number of its lapses in a row, or 0 if the latest began over a minute ago.
	Count int
	// RecentlyLost is set if it was lost, and has been out of reach or late within the last seconds.
	RecentlyLost, Demoted bool
}

// Lapses returns the peers that an operator should know about.
func (c *Core) Lapses() (list []PeerLapses) {
	cl := c.cluster
	for _, p := range cl.peers {
		l, demoted := &p.lateness, p.hello.State == wire.Demoted
		matters := l.lost || demoted
		if !matters || quietSince(l.last, cl.now) {
			continue
		}
		peer := PeerLapses{Name: p.name, RecentlyLost: l.lost && cl.hasFailed(p), Demoted: demoted}
		if !quietSince(l.lapsedAt, cl.now) {
			peer.Count = l.lapses
		}
		list = append(list, peer)
	}
	return list
}
