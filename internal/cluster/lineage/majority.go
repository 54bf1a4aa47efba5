package lineage

// majority tracks whether the process's lineage has a majority.
type majority struct {
	// since is the wall time from which the lineage has continuously had a majority: the earliest
	// such time that any of its processes reports. It is 0 while this process sees no majority.
	since uint64
	// before is the last nonzero value of since. It survives a short loss of the majority.
	before uint64
	lastAt uint64 // the wall time at which this process last saw a majority
	lostAt int64  // since when this process has known of no majority in any lineage
	seenAt int64  // when this process last saw a majority in its own lineage
}

func (a *Agent) followMajority(now int64) {
	m, c := &a.majority, a.process.Core()
	for _, n := range a.neighbours.byName {
		if n.Since != 0 && n.Welcome {
			m.lostAt = max(m.lostAt, n.RequestedAt)
		}
	}
	if c == nil || !c.Majority(now) {
		m.since = 0
		if c == nil || now-m.seenAt > int64(a.cfg.RemoveAfter) {
			m.before = 0
		}
		if now < m.lostAt && a.pledgeBroken() { // an invited peer runs another lineage, so regroup again without the usual wait
			m.lostAt = now - int64(a.cfg.RemoveAfter)
		}
		return
	}
	m.since = earliest(earliest(m.before, max(a.env.WallMillis, 1)), a.neighbours.since(c.Epoch().Root))
	m.before = m.since
	m.lastAt = a.env.WallMillis
	m.seenAt = now
	m.lostAt = max(m.lostAt, now)
}

// without returns how long the process has known of no lineage with a majority.
func (m *majority) without(now int64) int64 { return max(now-m.lostAt, 0) }

// earliest returns the smaller time, where 0 means none.
func earliest(a, b uint64) uint64 {
	if a == 0 || b == 0 {
		return max(a, b)
	}
	return min(a, b)
}
