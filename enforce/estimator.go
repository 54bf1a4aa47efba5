package enforce

import (
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/internal/meter"
)

// EstimatorConfig tunes a demand estimate. The zero value means the defaults.
type EstimatorConfig struct {
	// Tick is the allocation cycle; 0 means 200 ms. Updates normally come
	// several times a tick. Everything below scales with it.
	Tick time.Duration
	// SmoothTicks is the memory of the moving average: a gain of 1/SmoothTicks per tick. 0
	// means 10. Raising it steadies the estimate, which then follows small changes more
	// slowly.
	SmoothTicks int64
	// JumpPPM is the least relative change that is followed at once rather
	// than smoothed, if it is also beyond 4 sigma of the noise. 0 means 50,000.
	JumpPPM int64
	// BandPPM is how far the estimate must leave the published value to
	// change it. 0 means 20,000. Raising it saves messages and costs accuracy.
	BandPPM int64
	// StaleTicks is how long the published value lasts without a report; it then halves
	// every HalfTicks. 0 means 5 and 10. Lowering them cuts a silent source's share sooner.
	StaleTicks, HalfTicks int64
}

// Report says how current a demand figure is. A missing report does not mean zero demand.
type Report uint8

// The kinds of report.
const (
	NoReport     Report = iota // nothing was ever reported
	Fresh                      // a report came lately
	ReportedZero               // a report came lately and said: no demand
	Stale                      // reports stopped; the value decays by halves
)

// String returns the report's name.
func (r Report) String() string {
	return [...]string{"none", "fresh", "zero", "stale"}[r&3]
}

// Estimator turns counts of offered work into a demand that is worth publishing: a moving
// average that follows a jump at once and is quiet otherwise. A replay gives the same bits.
// It is not safe for concurrent use.
type Estimator struct{ meter meter.Meter }

// NewEstimator returns an estimate without a report.
func NewEstimator(cfg EstimatorConfig) *Estimator { return &Estimator{meter.New(meter.Config(cfg))} }

// Update takes the units offered since the last call. It returns the demand to publish, and
// whether that jumped and should be sent at once. A jump is published one interval after it
// appears, when its full size is known, so a spike is never published. The first call only
// starts the clock. Negative counts are treated as 0.
func (e *Estimator) Update(now, offered int64) (demand allocator.Rate, jumped bool) {
	return e.meter.Update(now, offered)
}

// Demand returns the demand to act on at now, and what it rests on. Reports
// that stop do not mean that demand did: the last value stands for StaleTicks
// and then halves every HalfTicks.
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
