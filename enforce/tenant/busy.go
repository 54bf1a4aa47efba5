package tenant

import "github.com/subak-io/subak/enforce/bucket"

// A fair queue that has run empty owes no tenant anything: all tenants begin its next busy period
// as equals. The same holds here. Otherwise a new flood would start a whole window behind the front,
// and leave no reserve for a dozen requests, which is more than a small bucket holds. A small tenant
// that was alone until then would even be the most-served one, and would have to yield to the flood.

// maxLag returns the furthest that a tag may be behind the front at: the window, but no more than
// the front's progress in the current busy period. bonus is that of [position].
func (f *Fair) maxLag(at uint64, window, bonus int64) int64 {
	if !f.hasBusyPeriods() {
		return window
	}
	return min(window, int64(min(at-f.front.busyFrom.Load(), scaleMax))+bonus)
}

// hasBusyPeriods is false for deep and shared buckets, which have their own rules (run.go and shared.go). It is also
// false if the bucket takes longer to refill than a request may wait, because a burst that is held back is then lost.
func (f *Fair) hasBusyPeriods() bool {
	return f.buckets.Burst() <= bucket.FetchWaitMax && !f.buckets.Deep() && !f.buckets.HoldsPeriod()
}

// extendBusyPeriod adds a request that has just been paid for to the class's busy period, or begins
// a new period with it.
//
// A busy period lasts until the node has earned back the tokens that were spent in it. On a single
// node, that is until the bucket is full. In a cluster, the level is no such measure, because tokens
// arrive from peers, and a bucket that lives on loans is never refilled completely.
func (f *Fair) extendBusyPeriod(st *position, now, cost int64) {
	// A request that leaves the bucket nearly full competes with nobody, and may take the fast path.
	if !f.hasBusyPeriods() || f.buckets.NearlyFull(now, f.class, 0) {
		return
	}
	v, burst := f.front, int64(f.buckets.Burst())
	until := v.busyUntil.Load()
	// A bucket also fills up while refused clients wait for their Retry-After. They are still owed their lag.
	if now >= until && now >= f.contendedUntil() {
		f.beginBusyPeriod(st)
	}
	spent := min(f.buckets.At(now).TimeToEarn(f.class, cost*bucket.Unit), burst)
	v.busyUntil.Store(min(max(until, now)+spent, now+burst))
}

// beginBusyPeriod makes all tenants equal, and updates st, whose request is not charged yet.
//
// The most-served tenants are ahead of the front by their last request. So the front first moves up
// to them. That move is no service, and does not count for the round's estimates. A tenant that
// leads moves the front by its admission.
func (f *Fair) beginBusyPeriod(st *position) {
	v := f.front
	if lagOf(st.tag.Value.Load(), st.front, 0) == 0 {
		step := uint64(max(v.stride.Load(), st.step))
		v.atRound.Add(step)
		st.front = v.at.Add(step)
	}
	v.busyFrom.Store(st.front)
	st.maxLag = f.maxLag(st.front, st.window, st.bonus)
}
