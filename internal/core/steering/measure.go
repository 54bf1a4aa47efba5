package steering

import (
	"errors"
	"math"
	"slices"
	"time"

	"github.com/subak-io/subak/enforce/orca"
	"github.com/subak-io/subak/enforce/route"
	"github.com/subak-io/subak/internal/adapt"
)

// meter holds a node's measurements of its route to one backend.
type meter struct {
	route.Health
	responses, probes latencyWindow
	unanswered        int   // requests since the last response
	stuckSince        int64 // when unanswered reached stuckAfter
	// drift is how much more traffic goes to the backend than the routing plan intends, for example
	// because a busy key is pinned to that backend.
	drift float64
	sent  uint64

	capacity *adapt.Tracker
	lowered  bool // the capacity that the nodes estimate is below the fraction lowCapacity of the configured one
	queue    queueFit
	errors   errorRate

	// utilization is from the backend's last load report. gap is how far the reported utilization
	// is, on average, above the utilization that the nodes' traffic explains.
	utilization, gap   float64
	reported           timedFlag
	badReport          timedFlag
	reportError        string
	unreported         int // successful responses since the last report
	noReport, strained timedFlag
	looped, erring     timedFlag
	overloaded         float64 // for how many seconds the backend has been overloaded
}

// timedFlag is a flag that clears itself at a deadline.
type timedFlag struct{ until int64 }

func (n *timedFlag) raise(now int64, d time.Duration) { n.until = now + int64(d) }
func (n timedFlag) active(now int64) bool             { return now < n.until }

const (
	// After stuckAfter requests without any response, the time spent waiting counts as the route's
	// latency.
	stuckAfter = 8
	// reportLasts is how long a load report stays valid.
	reportLasts = 10 * time.Second
	// After unreportedMax responses without a load report, a backend is assumed to send none.
	unreportedMax = 10
	// reportSmoothing is the averaging time for load reports. It is longer than the one second over
	// which servers usually average their utilization.
	reportSmoothing = 2 * time.Second
	// problemLasts is how long a backend's problem stays in the status after it was last seen.
	problemLasts = 30 * time.Second
)

func (m *meter) observe(now int64, elapsed float64, s *route.Sample) {
	m.Health = s.Health
	m.sent += uint64(s.Sent)
	if s.Timed > 0 {
		m.responses.add(now, s.Last)
	}
	if s.Probe > 0 {
		m.probes.add(now, s.Probe)
	}
	m.errors.observe(elapsed, s)
	if m.errors > manyErrors {
		m.erring.raise(now, problemLasts)
	}
	if s.Looped {
		m.looped.raise(now, problemLasts)
	}
	if m.unanswered < stuckAfter {
		m.stuckSince = now
	}
	m.unanswered += s.Sent
	if s.Answered > 0 || !s.Usable() {
		m.unanswered, m.stuckSince = 0, now
	}
}

// latency returns the route's latency without load. If only probes have measured the route, service
// is added as an estimate of the backend's processing time.
func (m *meter) latency(now int64, service float64) float64 {
	minimum := m.responses.minimum()
	if m.responses.count == 0 {
		minimum = m.probes.minimum() + service
	}
	return max(minimum, time.Duration(now-m.stuckSince).Seconds())
}

// readReport processes a backend's load report. It compares the reported utilization with modelled,
// the utilization that the nodes' own traffic explains.
func (m *meter) readReport(now int64, metric orca.Metric, s *route.Sample, modelled float64) {
	if s.Report == (orca.Report{}) {
		m.unreported += s.Timed
		if asked := metric != orca.Auto && metric != orca.Off && metric != ""; asked && s.Timed > 0 && m.unreported >= unreportedMax && !m.reported.active(now) {
			m.noReport.raise(now, problemLasts)
		}
		return
	}
	m.unreported, m.noReport = 0, timedFlag{}
	switch u, err := metric.Utilization(s.Report); {
	case errors.Is(err, orca.ErrAbsent):
	case err != nil:
		m.reportError = err.Error()
		m.badReport.raise(now, problemLasts)
	default:
		since := time.Duration(now-m.reported.until) + reportLasts
		m.utilization = u
		m.gap += (u - modelled - m.gap) * fade(since.Seconds(), reportSmoothing)
		m.reported.raise(now, reportLasts)
	}
}

// fade returns the weight of a new value in an exponential average over the given time.
func fade(elapsed float64, over time.Duration) float64 { return elapsed / (elapsed + over.Seconds()) }

// latencyWindow keeps a route's most recent latency samples. Every route keeps the same number of
// samples. A minimum over all responses would favor the busiest route, because more samples give a
// lower minimum.
type latencyWindow struct {
	values [16]float64
	count  int
	paused timedFlag
}

// sampleGap spreads the samples over about five seconds, which is longer than a transient queue
// lasts.
const sampleGap = 300 * time.Millisecond

func (r *latencyWindow) add(now int64, latency time.Duration) {
	if !r.paused.active(now) {
		r.values[r.count%len(r.values)] = latency.Seconds()
		r.count++
		r.paused.raise(now, sampleGap)
	}
}

func (r *latencyWindow) minimum() float64 {
	return slices.Min(r.values[:min(max(r.count, 1), len(r.values))])
}

// smoothRate updates a moving average of a rate over about 200 requests. It adopts the new rate at
// once if the difference is too large to be random.
func smoothRate(rate, count, elapsed float64) float64 {
	const requests, deviations, longest, minimum = 200, 3.5, 2 * time.Second, 0.01
	expected := rate * elapsed
	weight := clamp(expected/requests, fade(elapsed, longest), 1)
	if math.Abs(count-expected) > deviations*math.Sqrt(expected+1) {
		weight = 1
	}
	if rate += weight * (count/elapsed - rate); rate < minimum {
		return 0
	}
	return rate
}
