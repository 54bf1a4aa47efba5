package quota

import (
	"math/bits"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/base/wide"
)

// meter estimates one bucket's demand from the usage reports of an Envoy or proxy. It also passes
// the reported counts to the limiter in small, even portions, so that the node's demand estimator
// sees a steady rate instead of one spike per report.
//
// Reports are increments. Each is counted once, and lost ones are not recovered.
type meter struct {
	started  bool
	measured bool           // some report has covered a non-zero interval, so demand is known
	last     int64          // lease clock time of the latest report that ended an interval
	gap      int64          // nanoseconds between the two latest reports
	busy     int64          // time of the last non-zero report
	carry    int64          // units reported since the last demand update
	demand   allocator.Rate // units/s
	// used is the demand by which the class's rate is divided. To keep assignments stable, it is
	// set to the field demand only when the two differ by more than an eighth.
	used allocator.Rate
	backlog
}

// backlog holds reported counts that have not yet been passed to the limiter. They are passed on at
// an even rate until the time fedBy.
type backlog struct {
	admitted, refused int64
	fedAt, fedBy      int64
	fractions         [2]int64 // fractional micro-units of the admitted and refused counts, carried over to the next feed
}

// ReportInterval is how often Envoy reports. It ignores reporting_interval.
const ReportInterval = 5 * time.Second

const (
	gapMin   = int64(50 * time.Millisecond)
	gapMax   = int64(time.Minute)
	countMax = int64(1) << 40 // units in one report
)

// units converts an untrusted request count to budget units, capped at countMax.
func units(n uint64, cost int64) int64 {
	if n > uint64(countMax/cost) {
		return countMax
	}
	return int64(n) * cost
}

// report records one usage report from an Envoy. elapsed is the interval that the report claims to
// cover. It is used only for the first report, and is clamped.
func (m *meter) report(now int64, admitted, refused, elapsed, cost int64) {
	m.count(now, admitted, refused)
	gap := now - m.last
	if !m.started {
		m.started = true
		m.busy = now // a new bucket is not idle
		m.measured, m.fedAt = elapsed > 0, now
		m.last, m.gap = now, min(max(elapsed, int64(ReportInterval)), gapMax)
		m.spread(now, m.gap)
		m.updateDemand(min(max(elapsed, int64(time.Second)), gapMax), cost, 0)
		return
	}
	if gap < gapMin {
		return // the time since the last report is too short to compute a rate; these counts join the next interval
	}
	// Spread the counts over at least the previous interval. A new bucket's first interval is
	// unusually short, because it ends with Envoy's next periodic report of all buckets.
	gap = min(gap, gapMax)
	m.spread(now, max(gap, m.gap))
	m.last = now
	m.gap = gap
	m.measured = true
	m.updateDemand(gap, cost, 0)
}

// poll records the counts from a poll request of nginx or HAProxy.
func (m *meter) poll(now, admitted, refused, cost int64) {
	m.count(now, admitted, refused)
	if !m.started {
		m.started = true
		m.fedAt = now
		m.last = now - int64(pollInterval)
	}
	gap := now - m.last
	if admitted+refused > 0 { // only new counts extend the feed deadline, or empty polls would postpone the last unit forever
		m.spread(now, max(gap, int64(pollInterval+fastPollInterval)))
	}
	if gap >= int64(pollInterval/2) {
		m.last = now
		// Polls are so frequent that a proxy with little traffic often reports zero requests by
		// chance. Pass the expected count too, so that the zero is treated as noise and not as a
		// drop in demand.
		m.updateDemand(gap, cost, earned(m.demand, gap)/unit)
	}
}

func (m *meter) count(now, admitted, refused int64) {
	n := admitted + refused
	if n > 0 {
		m.busy = now
	}
	m.admitted = min(m.admitted+admitted, countMax)
	m.refused = min(m.refused+refused, countMax)
	m.carry = min(m.carry+n, countMax)
}

// spread schedules the pending counts to be passed to the limiter evenly until the next report. It
// adds 5% to gap, the expected time until that report, in case the report is late.
func (m *backlog) spread(now, gap int64) { m.fedBy = now + min(gap+gap/20, gapMax) }

// updateDemand updates the demand estimate: immediately for a statistically significant change, and
// slowly otherwise. The noise is estimated from the units counted, or from expected if that is
// larger.
func (m *meter) updateDemand(gap, cost, expected int64) {
	n := m.carry
	m.carry = 0
	fresh := perSecond(n*unit, gap)
	// The noise threshold is three standard deviations of a Poisson count of n units, arriving in
	// requests of this cost, plus one request.
	square := mulDiv(max(n, expected), 9*cost, 1)
	noise := perSecond(min(isqrt(square)+cost, countMax)*unit, gap)
	if diff := fresh - m.demand; max(diff, -diff) > noise {
		m.demand = fresh
	} else {
		m.demand += diff / 8
	}
	if diff := m.demand - m.used; max(diff, -diff) > m.used/8 {
		m.used = m.demand
	}
}

// feed removes from the backlog, and returns, the portion of the counts that is due to be passed to
// the limiter by now.
func (m *backlog) feed(now int64) (admitted, refused int64) {
	if now >= m.fedBy {
		admitted = m.admitted
		refused = m.refused
		m.fractions = [2]int64{}
	} else if part := now - m.fedAt; part > 0 {
		portion := func(count int64, fraction *int64) int64 {
			micro := *fraction + mulDiv(count*unit-*fraction, part, m.fedBy-m.fedAt)
			*fraction = micro % unit
			return micro / unit
		}
		admitted, refused = portion(m.admitted, &m.fractions[0]), portion(m.refused, &m.fractions[1])
	}
	m.admitted -= admitted
	m.refused -= refused
	m.fedAt = now
	return admitted, refused
}

// add merges in the backlog of a removed bucket.
func (m *backlog) add(o backlog) {
	m.admitted, m.refused = min(m.admitted+o.admitted, countMax), min(m.refused+o.refused, countMax)
	m.fedAt, m.fedBy = max(m.fedAt, o.fedAt), max(m.fedBy, o.fedBy)
}

// silent reports whether reports have stopped: two in a row are missing.
func (m *meter) silent(now int64) bool {
	return now-m.last > 2*max(m.gap, int64(ReportInterval))+int64(time.Second)
}

// mulDiv returns a*b/c rounded down, or 2^62 if the result is larger or c is 0.
func mulDiv(a, b, c int64) int64 { return wide.MulDiv(a, b, c, 1<<62) }

func isqrt(n int64) int64 {
	if n <= 0 {
		return 0
	}
	x := int64(1) << ((bits.Len64(uint64(n)) + 1) / 2)
	for {
		y := (x + n/x) / 2
		if y >= x {
			return x
		}
		x = y
	}
}
