package gossip

import (
	"slices"
	"time"

	"github.com/hashicorp/serf/coordinate"
)

// rowArrived updates the loss estimate for a row that came directly from a peer. It returns true,
// at most once per reconnectEvery, if the sender is marked dead and should be contacted.
func (t *peerTable) rowArrived(name string, counter uint16, copied bool, now time.Time) (reconnect bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.byName[name]
	if p == nil {
		return false
	}
	p.route.silentRounds.Store(0)
	// The peer's metadata has no cluster fingerprint yet. But rows are accepted only from this
	// node's own cluster, so the peer must have this node's fingerprint by now.
	if p.member && p.fingerprint == 0 {
		p.fingerprint = t.own.Load()
		t.publishLocked()
	}
	if !copied {
		p.rows.add(counter)
		t.updateLossLocked(p)
	}
	if p.member || p.node == nil || now.Sub(p.reconnectedAt) < reconnectEvery {
		return false
	}
	p.reconnectedAt = now
	return true
}

// reconnectFailed shortens the wait before the next attempt to reconnect to the peer, to
// reconnectRetry. The last row of a stopping peer often triggers an attempt that fails. That
// failure must not delay the reconnection when the peer has restarted.
func (t *peerTable) reconnectFailed(name string, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if p := t.byName[name]; p != nil {
		p.reconnectedAt = now.Add(reconnectRetry - reconnectEvery)
	}
}

// pinged notes the result of a direct ping.
func (t *peerTable) pinged(name string, rtt time.Duration, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.byName[name]
	if p == nil {
		return
	}
	p.pings.add(ok)
	t.updateLossLocked(p)
	if ok && rtt >= 0 && rtt <= maxRTT {
		p.rtts[p.rttCount%rttSamples] = rtt
		p.rttCount++
		p.route.rtt.Store(int64(p.medianRTT()))
	}
}

func (t *peerTable) updateLossLocked(p *peer) {
	was := p.isLossy
	p.lossPPM, p.isLossy = lossy(was, &p.rows, &p.pings)
	if was != p.isLossy {
		t.publishLocked()
	}
}

// setCoord keeps a peer's validated coordinate.
func (t *peerTable) setCoord(name string, c *coordinate.Coordinate) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if p := t.byName[name]; p != nil {
		p.coord = c
	}
}

// duePings takes up to n members whose ping is due, those that have waited longest first. In a large cluster
// more are due than can be taken, and each must get its turn.
func (t *peerTable) duePings(now time.Time, every time.Duration, n int) (due []target) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, tg := range *t.targets.Load() {
		if p := t.byName[tg.name]; p != nil && !now.Before(p.nextPing) {
			due = append(due, tg)
		}
	}
	slices.SortStableFunc(due, func(a, b target) int { return t.byName[a.name].nextPing.Compare(t.byName[b.name].nextPing) })
	due = due[:min(n, len(due))]
	for _, tg := range due {
		p := t.byName[tg.name]
		p.nextPing = now.Add(every)
		if p.rttCount < rttSamples { // a new peer: measure its round trip soon
			p.nextPing = now.Add(min(every, 2*time.Second))
		}
	}
	return due
}

// roundTrip returns the median of the direct pings, or else the estimate from the network
// coordinates.
func (t *peerTable) roundTrip(name string, distance func(*coordinate.Coordinate) time.Duration) (time.Duration, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.byName[name]
	switch {
	case p == nil:
		return 0, false
	case p.rttCount > 0:
		return p.medianRTT(), true
	case p.coord != nil:
		return distance(p.coord), true
	}
	return 0, false
}

// medianRTT is the median of the last five direct pings, 0 if there was none.
func (p *peer) medianRTT() time.Duration {
	n := min(p.rttCount, rttSamples)
	if n == 0 {
		return 0
	}
	sorted := p.rtts
	slices.Sort(sorted[:n])
	return sorted[n/2]
}
