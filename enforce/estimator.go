package enforce

import (
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/meter"
)

// EstimatorConfig tunes a demand estimate. The zero value means the defaults.
type EstimatorConfig struct {
	// Tick is the length of the allocation cycle; 0 means 200 ms. Update is normally called several
	// times per tick. The durations below are multiples of Tick.
	Tick time.Duration
	// SmoothTicks is the time constant of the moving average, in ticks. 0 means 10. A higher value
	// gives a steadier estimate that follows small changes more slowly.
	SmoothTicks int64
	// JumpPPM is the minimum relative change, in parts per million, that is adopted immediately
	// instead of being smoothed, provided that it also exceeds 4 sigma of the noise. 0 means
	// 50,000.
	JumpPPM int64
	// BandPPM is how far, in parts per million, the estimate must move from the published value
	// before that value changes. 0 means 20,000. A higher value saves messages and reduces
	// accuracy.
	BandPPM int64
	// StaleTicks is how many ticks the published demand stays valid without an Update. After that,
	// the demand halves every HalfTicks ticks. The defaults, for 0, are 5 and 10. With lower
	// values, a source that has stopped reporting loses its share sooner.
	StaleTicks, HalfTicks int64
}

// Report says how current a demand figure is. A missing report does not mean zero demand.
type Report uint8

// The kinds of report.
const (
	NoReport     Report = iota // nothing was ever reported
	Fresh                      // a report arrived recently
	ReportedZero               // a recent report showed no demand
	Stale                      // reports have stopped; the value halves periodically
)

// String returns the report's name.
func (r Report) String() string {
	return [...]string{"none", "fresh", "zero", "stale"}[r&3]
}

// Estimator turns counts of offered work into a demand to publish to peers: a moving average that
// follows large changes immediately and is otherwise stable. It is deterministic. It is not safe
// for concurrent use.
type Estimator struct{ meter meter.Meter }

// NewEstimator returns an estimator that has received no report.
func NewEstimator(cfg EstimatorConfig) *Estimator { return &Estimator{meter.New(meter.Config(cfg))} }

// Update takes the units offered since the last call. It returns the demand to publish, and whether
// the demand jumped and should be sent to peers at once. A jump is published one Update after it
// first appears, when its full size is known, so a spike within a single interval is never
// published as a jump. The first call only starts the clock. Negative counts are treated as 0.
func (e *Estimator) Update(now, offered int64) (demand allocator.Rate, jumped bool) {
	return e.meter.Update(now, offered)
}

// Demand returns the demand to act on at now, and how current it is. Missing reports do not imply
// zero demand: the last value stays valid for StaleTicks and then halves every HalfTicks.
func (e *Estimator) Demand(now int64) (allocator.Rate, Report) {
	if !e.meter.Started() {
		return 0, NoReport
	}
	demand, stale := e.meter.Demand(now)
	switch {
	case stale:
		return demand, Stale
	case demand == 0:
		return 0, ReportedZero
	}
	return demand, Fresh
}
